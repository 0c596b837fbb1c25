package grpc

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

// start is what a consumer starts with.
type start struct {
	grpclistener.Server
	group, topic, filter string
}

// try starts a listener, and closes it again.
func (s start) try(f *brokertest.Fixture) error {
	l, err := grpclistener.New(s.group, f.Store, grpclistener.Options{Key: f.Options.Key, Guard: f.Options.Guard})
	if err != nil {
		return err
	}
	if err := l.Subscribe(s.topic, s.filter, succeed); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(f.Context(), wait.Limit)
	defer cancel()
	if err := l.Start(ctx, s.Server); err != nil {
		return err
	}
	return l.Close()
}

func succeed(context.Context, *grpclistener.Message) error { return nil }

func TestStartErrorIncludesRemedyButNoKey(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	ordered := d.otherGroup(rmqcluster.GroupSettings{"consumeMessageOrderly": true})
	disabled := d.otherGroup(rmqcluster.GroupSettings{"consumeEnable": false})
	endless := d.otherGroup(rmqcluster.GroupSettings{"retryMaxTimes": 1<<31 - 1})
	good := start{Server: d.server, group: d.Group, topic: d.Group}
	groups := []string{"*", "missing", ordered, disabled, endless}
	good.AccessKey = d.Account("wide", "*,missing", strings.Join(groups, ",")).AccessKey
	withoutTopic := d.Account("no-topic", "other", "*").AccessKey
	withoutGroup := d.Account("no-group", "*", "other").AccessKey
	anonymous := grpclistener.Server{Endpoint: d.server.Endpoint, NoTLS: true}
	closed := testserver.NewProxy(t, d.server.Endpoint)
	closed.Refuse(true)
	silent := testserver.NewProxy(t, d.server.Endpoint)
	silent.BlackHole(true)
	const (
		checkAccount  = "check Server.AccessKey and Server.SecretKey"
		checkEndpoint = "Server.Endpoint is its gRPC port"
		reserved      = "cannot be consumed over gRPC"
	)
	for name, c := range map[string]struct {
		change func(*start)
		want   string
	}{
		"a missing group":             {func(s *start) { s.group = "missing" }, "create the consumer group"},
		"a missing topic":             {func(s *start) { s.topic = "missing" }, "create the topic"},
		"an ordered group":            {func(s *start) { s.group = ordered }, "NewDedupOrderlyListener"},
		"a disabled group":            {func(s *start) { s.group = disabled }, "consumeEnable"},
		"too many retries":            {func(s *start) { s.group = endless }, "retryMaxTimes"},
		"no permission for the topic": {func(s *start) { s.AccessKey = withoutTopic }, checkAccount},
		"no permission for the group": {func(s *start) { s.AccessKey = withoutGroup }, checkAccount},
		"an unknown account":          {func(s *start) { s.AccessKey = "no-such-account" }, checkAccount},
		"a wrong secret":              {func(s *start) { s.SecretKey = "a-wrong-secret" }, checkAccount},
		"no account":                  {func(s *start) { s.Server = anonymous }, checkAccount},
		"a closed port":               {func(s *start) { s.Endpoint = closed.Addr() }, checkEndpoint},
		"a silent port":               {func(s *start) { s.Endpoint = silent.Addr() }, checkEndpoint},
		"the name server's port":      {func(s *start) { s.Endpoint = d.NameServer }, checkEndpoint},
		"a broker's port":             {func(s *start) { s.Endpoint = d.Masters[d.Broker] }, checkEndpoint},
		"the retry topic":             {func(s *start) { s.topic = d.Name(brokertest.Retries) }, reserved},
		"the dead-letter queue":       {func(s *start) { s.topic = d.Name(brokertest.DeadLetters) }, reserved},
		"a bad filter":                {func(s *start) { s.filter = grpclistener.SQL92("a >> (") }, "correct the subscription's filter"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := good
			c.change(&s)
			err := s.try(f)
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want an error with %q", err, c.want)
			}
			if strings.Contains(f.Logged(), "can receive all its messages again") {
				t.Error("the log says that the problem is solved")
			}
			for _, secret := range []string{s.AccessKey, s.SecretKey} {
				if secret != "" && strings.Contains(err.Error()+f.Logged(), secret) {
					t.Errorf("%s is in the log or in the error %v", secret, err)
				}
			}
		})
	}
}

// otherGroup creates one more group, and returns its name.
func (d *driver) otherGroup(settings rmqcluster.GroupSettings) string {
	other := rmqcluster.New(d.T, rmqcluster.Options{NameServer: d.NameServer, Endpoint: d.Endpoint})
	other.UpdateGroup(settings)
	return other.Group
}

func TestTLSVerifiesTheCertificate(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	d.server.NoTLS = false
	wantRejection := func() {
		t.Helper()
		_, err := f.TryConsume()
		pushtest.WantError(t, err, "add the proxy's CA certificate to Server.TLS")
	}
	wantRejection() // The proxy generated its own certificate.
	unverified := start{Server: d.server, group: d.Group, topic: d.Group}
	unverified.TLS = &tls.Config{InsecureSkipVerify: true}
	f.Must(unverified.try(f))
	ca := testserver.NewCA(t)
	files := ca.Issue(t, "127.0.0.1", time.Now().Add(time.Hour))
	serverTLS, err := credentials.NewServerTLSFromFile(files.CertFile, files.KeyFile)
	f.Must(err)
	r := d.useRelay(grpc.Creds(serverTLS))
	wantRejection()
	d.server.TLS = &tls.Config{RootCAs: ca.Pool()}
	d.server.Endpoint = strings.Replace(r.Addr(), "127.0.0.1", "localhost", 1)
	wantRejection()
	d.server.Endpoint = r.Addr()
	f.Consume()
	f.AwaitRuns(1, f.SendOrders("order", 1)...)
}

func TestAListenerStartsAfterAFailedStart(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	r := d.useRelay()
	l, err := d.listener(f.Store, f.Options)
	f.Must(err)
	ran := subscribeAndWatch(f, l)
	r.Refuse(true)
	pushtest.WantError(t, l.Run(t.Context(), d.server), "check that the proxy is running")
	pushtest.WantError(t, l.Start(t.Context(), d.server), "check that the proxy is running")
	r.Heal()
	f.Must(l.Start(t.Context(), d.server))
	f.SendOrders("order", 1)
	f.Await("the run", ran.Load)
	f.Must(l.Close())
}

// subscribeAndWatch subscribes to the orders. Its result becomes true at the first run.
func subscribeAndWatch(f *brokertest.Fixture, l *grpclistener.Listener) (ran *atomic.Bool) {
	ran = new(atomic.Bool)
	f.Must(l.Subscribe(f.Driver.Name(orders), "*", func(context.Context, *grpclistener.Message) error {
		ran.Store(true)
		return nil
	}))
	return ran
}

// probe returns the status of a listener's response to a probe.
func probe(l *grpclistener.Listener, path string) int {
	resp := httptest.NewRecorder()
	l.Probes().ServeHTTP(resp, httptest.NewRequest(http.MethodGet, path, nil))
	return resp.Code
}

func TestStartCloseAndProbes(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	l, err := d.listener(f.Store, f.Options)
	f.Must(err)
	wantReadiness := func(when string, want int) {
		t.Helper()
		if ready, live := probe(l, "/readyz"), probe(l, "/healthz"); ready != want || live != http.StatusOK {
			t.Errorf("%s: got %d for readiness and %d for liveness, want %d and 200", when, ready, live, want)
		}
	}
	pushtest.WantError(t, l.Start(t.Context(), d.server), "call Subscribe first")
	ran := subscribeAndWatch(f, l)
	wantReadiness("before the start", http.StatusServiceUnavailable)
	starting, cancel := context.WithCancel(t.Context())
	f.Must(l.Start(starting, d.server))
	cancel()
	f.SendOrders("order", 1)
	f.Await("the run", ran.Load)
	wantReadiness("after the start", http.StatusOK)
	pushtest.WantError(t, l.Subscribe("other", "*", succeed), "subscribe before Run or Start")
	pushtest.WantError(t, l.Run(t.Context(), d.server), "create a new one")
	f.Must(l.Close())
	f.Must(l.Close())
	wantReadiness("after Close", http.StatusServiceUnavailable)
	if err := l.Start(t.Context(), d.server); err == nil {
		t.Error("a closed listener has started, want an error")
	}
}

// TestNoGoroutineIsLeft finds the listener's goroutines by a label, which each inherits from the one that starts it.
func TestNoGoroutineIsLeft(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 1)
	f.Handle = brokertest.FailByKey
	var c brokertest.Consumer
	pprof.Do(t.Context(), pprof.Labels("group", d.Group), func(context.Context) {
		pushtest.WantError(t, start{Server: d.server, group: d.Group, topic: "forbidden"}.try(f), "forbidden")
		c = f.Consume()
	})
	labeled := func() bool {
		var profile strings.Builder
		f.Must(pprof.Lookup("goroutine").WriteTo(&profile, 1))
		return strings.Contains(profile.String(), d.Group)
	}
	f.AwaitRuns(2, f.SendOrders("retry", 3)...)
	if !labeled() {
		t.Fatal("no goroutine has the label")
	}
	f.Must(c.Stop())
	f.Await("the end of the goroutines", func() bool { return !labeled() })
}

func TestAStopCancelsHandlersAfterDrainTimeout(t *testing.T) {
	t.Parallel()
	f, d := newFixture(t, 2) // The open poll may get the message again, and RocketMQ 5.3 counts both returns.
	d.change = func(o *grpclistener.Options) { o.DrainTimeout = time.Second }
	var started atomic.Bool
	c, err := d.Start(f.Store, f.Options, func(ctx context.Context, _ brokertest.Message) error {
		started.Store(true)
		<-ctx.Done()
		pushtest.WantError(t, context.Cause(ctx), dedup.ErrDraining.Error())
		return ctx.Err()
	})
	f.Must(err)
	ids := f.SendOrders("slow", 1)
	f.Await("the run", started.Load)
	pushtest.WantError(t, c.Stop(), "(1 left)")
	if !d.countsReturns() {
		f.Handle = wantFirstDelivery(f)
	}
	f.Consume()
	f.AwaitRuns(1, ids...)
}

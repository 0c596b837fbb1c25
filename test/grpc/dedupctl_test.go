package grpc

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin/console"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/grpclistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/firstchecks"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/rmqcluster"
)

func TestDedupctl(t *testing.T) {
	t.Parallel()
	address := testserver.Shared(t, "DEDUP_TEST_REDIS")
	testserver.Shared(t, "DEDUP_TEST_ROCKETMQ5_GRPC")
	directory := t.TempDir()
	build := exec.Command("go", "build", "-C", "../../cmd/dedupctl", "-ldflags=-s -w", "-o", directory)
	build.Env = append(os.Environ(), "GOWORK=") // The tool belongs to the other workspace.
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, test := range map[string]func(*onCall){
		"a healthy group raises no alarm":              healthyGroup,
		"a stopped group raises no alarm":              stoppedGroup,
		"messages wait for a stopped group":            messagesWithoutConsumer,
		"every kind of dead letter is replayed":        everyKindOfDeadLetter,
		"a replay has all attempts":                    replayHasAllAttempts,
		"a rejected replay changes nothing":            rejectedReplays,
		"the proxy created the dead letter":            deadLetterOfTheProxy,
		"the group has moved from remoting":            movedGroup,
		"a service with a key function has a web page": keyFunction,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newOnCall(t, directory, address))
		})
	}
}

// onCall runs dedupctl for a group that allows one retry. The group's handler fails until fixed is set: permanently if
// the order's name starts with "permanent".
type onCall struct {
	*brokertest.Fixture
	d       *driver
	fixed   atomic.Bool
	account primitive.Credentials // has the permissions listed in the manual
	env     []string
	flags   string
	metrics []*firstchecks.Metrics // of every consumer so far
}

func newOnCall(t *testing.T, directory, redisAddress string) *onCall {
	o := new(onCall)
	o.Fixture, o.d = newFixture(t, 1)
	client := redis.NewClient(&redis.Options{Addr: redisAddress})
	t.Cleanup(func() { _ = client.Close() }) // Nothing is left to write.
	records, err := redisstore.New(client, redisstore.Options{Prefix: o.d.Group + ":"})
	o.Must(err)
	o.Store = records
	o.Handle = func(_ context.Context, m brokertest.Message, _ int) error { return o.outcome(m.Headers) }
	o.env = append(os.Environ(), "PATH="+directory+string(filepath.ListSeparator)+os.Getenv("PATH"))
	o.flags = fmt.Sprintf("--group %s --prefix %[1]s: --redis %s --name-server %s",
		o.d.Group, redisAddress, o.d.NameServer)
	o.useAccount(o.d.Account("on-call", "*,%DLQ%*", "*,TOOLS_CONSUMER"))
	return o
}

func (o *onCall) useAccount(c primitive.Credentials) {
	o.account = c
	o.env = append(o.env, "DEDUP_ROCKETMQ_ACCESS_KEY="+c.AccessKey, "DEDUP_ROCKETMQ_SECRET_KEY="+c.SecretKey)
}

func (o *onCall) outcome(properties map[string]string) error {
	switch {
	case o.fixed.Load():
		return nil
	case strings.HasPrefix(properties[brokertest.IDHeader], "permanent"):
		return dedup.Permanent(brokertest.ErrHandler)
	}
	return brokertest.ErrHandler
}

// shell runs a command line, and returns its output and its exit code.
func (o *onCall) shell(line string) (string, int) {
	command := exec.Command("sh", "-c", line)
	command.Env = o.env
	out, _ := command.CombinedOutput() // The exit code reports the error.
	return string(out), command.ProcessState.ExitCode()
}

// says runs dedupctl, and checks its exit code and that its output matches each pattern.
func (o *onCall) says(arguments string, code int, patterns ...string) string {
	o.Helper()
	out, got := o.shell("dedupctl " + arguments + " " + o.flags)
	o.Logf("dedupctl %s\n%s", arguments, out)
	if got != code {
		o.Fatalf("got the exit code %d, want %d", got, code)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(out) {
			o.Fatalf("the output lacks %q", pattern)
		}
	}
	return out
}

// served starts dedupctl serve, and returns one of its pages.
func (o *onCall) served(path string) string {
	o.Helper()
	command := exec.CommandContext(o.Context(), "sh", "-c", "exec dedupctl serve --listen 127.0.0.1:0 "+o.flags)
	command.Env = o.env
	stderr, err := command.StderrPipe()
	o.Must(err)
	o.Must(command.Start())
	o.Cleanup(func() { _ = command.Wait() }) // It has been killed.
	var password, address string
	_, err = fmt.Fscanf(stderr, "dedupctl: log in with any name and the password %s\ndedupctl: the page is at http://%s\n",
		&password, &address)
	o.Must(err)
	response, err := http.Get("http://ann:" + password + "@" + address + path)
	o.Must(err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	o.Must(err)
	return string(page)
}

// awaitDeadLetters waits until the dead-letter queue has n messages, and the store lists that many of them.
func (o *onCall) awaitDeadLetters(n, listed int) {
	o.Helper()
	a, err := admin.New(o.Store, admin.Options{})
	o.Must(err)
	o.Await("the dead letters", func() bool {
		deadLetters, err := a.DeadLetters(o.Context(), admin.Selection{})
		o.Must(err)
		return len(deadLetters.Open) == listed && len(o.Read(brokertest.DeadLetters)) == n
	})
}

const replayAll = "replay --status dead --yes --reason fixed"

// consumeWithMetrics starts a consumer whose handler succeeds, and whose metrics firstChecks gives to the alert rules.
func (o *onCall) consumeWithMetrics() brokertest.Consumer {
	metrics := firstchecks.NewMetrics(o.T, o.d.Group, o.d.Group)
	o.Options.Guard.Observer = metrics
	o.fixed.Store(true)
	running := o.Consume()
	o.Must(metrics.Gauges(o.d.latest))
	o.metrics = append(o.metrics, metrics)
	o.Await("a report", func() bool {
		out, _ := o.shell("dedupctl stats " + o.flags)
		return strings.Contains(out, "reporting consumers: 1")
	})
	return running
}

// firstChecks runs the runbook's first checks and the alert rules. The runbook does not send this group to the audit.
func (o *onCall) firstChecks(want firstchecks.Want) {
	want.Audit = firstchecks.Result{Code: 4, Pattern: "cannot check a group that consumes over gRPC"}
	tool := func(line string) (string, int) { return o.shell("dedupctl " + line + " " + o.flags) }
	firstchecks.Run(o.T, tool, want, o.metrics...)
}

func healthyGroup(o *onCall) {
	// The remoting listener would reject this policy and add the namespace to the topic and group names.
	o.Options.Policy = dedup.Policy{Retention: 30 * time.Minute, MaxConsumeTime: 20 * time.Minute}
	o.d.change = func(options *grpclistener.Options) { options.Namespace = "shop" }
	o.flags += " --namespace shop"
	o.consumeWithMetrics()
	o.AwaitRuns(1, o.SendOrders("paid", 4)...)
	o.SendOrders("paid", 1)
	o.Await("the duplicate", func() bool { return o.d.latest.Stats().Duplicates > 0 })
	o.d.AwaitCommit()
	servers := []string{o.d.NameServer}
	if !o.d.inLocalMode() { // In local mode, the proxy sends remoting clients to its gRPC port.
		servers = append(servers, o.d.Endpoint)
	}
	for _, server := range servers {
		o.flags = strings.Replace(o.flags, o.d.NameServer, server, 1)
		o.says("get paid-0", 0, `status: +done`, `MESSAGE ID`)
		var want firstchecks.Want
		if server == o.d.Endpoint {
			want.Findings = []string{"warning replay"} // The operator should give the address of a name server.
		}
		o.firstChecks(want)
		o.says("doctor --verbose", 0, "note +earlier runs", "note +group: .* consumes over gRPC, so .* were not checked",
			"excluding those that are running or waiting for a retry")
	}
	o.says("replay --lost --from - --reason failover", 1, "cannot check a group that consumes over gRPC")
}

func stoppedGroup(o *onCall) {
	running := o.consumeWithMetrics()
	o.firstChecks(firstchecks.Want{}) // It has not had a message yet.
	o.AwaitRuns(1, o.SendOrders("paid", 1)...)
	o.d.AwaitCommit()
	o.Must(running.Stop())
	o.firstChecks(firstchecks.Want{})
	o.consumeWithMetrics()
	o.firstChecks(firstchecks.Want{})
}

func messagesWithoutConsumer(o *onCall) {
	o.Must(o.consumeWithMetrics().Stop())
	o.SendOrders("waiting", 3)
	o.Await("the lag", func() bool {
		_, code := o.shell("dedupctl stuck " + o.flags)
		return code != 0
	})
	o.firstChecks(firstchecks.Want{
		Stuck: firstchecks.Result{Code: 1, Pattern: "Stuck: waiting without a consumer: \\d\n"}, Findings: []string{"problem lag"},
	})
}

func everyKindOfDeadLetter(o *onCall) {
	o.Options.Key = key.JSON("no")
	o.Options.MissingKey = key.MissingRun
	o.Consume()
	other := newOtherGroup(o)
	send := func(name string, pack func(io.Writer) io.WriteCloser, properties rmqcluster.Fields) {
		body := fmt.Appendf(nil, `{"no":%q}`, name)
		sysFlag := 0
		if pack != nil {
			sysFlag = primitive.FlagCompressed
			var packed bytes.Buffer
			w := pack(&packed)
			_, _ = w.Write(body) // A buffer takes everything.
			o.Must(w.Close())
			body = packed.Bytes()
		}
		properties[brokertest.IDHeader] = name
		o.d.SendRaw(o.d.Group, 0, sysFlag, body, properties)
	}
	send("retried", nil, rmqcluster.Fields{"TAGS": "paid"})
	send("permanent", nil, rmqcluster.Fields{})
	send("delayed", nil, rmqcluster.Fields{"TIMER_DELAY_SEC": "1"})
	send("zlib", func(w io.Writer) io.WriteCloser { return zlib.NewWriter(w) }, rmqcluster.Fields{})
	send("gzip", func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) }, rmqcluster.Fields{})
	send("dismissed", nil, rmqcluster.Fields{})
	o.Send(orders, brokertest.Message{
		Kind: brokertest.Transactional, Body: []byte(`{"no":"transactional"}`),
		Headers: brokertest.Order("transactional").Headers,
	})
	o.Send(orders, brokertest.Message{Body: []byte("{}"), Headers: brokertest.Order("keyless").Headers})
	const sent = 8
	o.awaitDeadLetters(sent, sent)
	o.says("get gzip --body", 0, `status: +dead`, `1 +yes`, `"no": ?"gzip"`)
	o.says("dismiss dismissed --yes --reason canceled", 0)
	out := o.says("stuck", 1, "open dead letters: 7\n")

	o.fixed.Store(true)
	suggested := regexp.MustCompile(`dedupctl replay .*`).FindString(out)
	suggested = strings.Replace(suggested, "--reason WHY", "--reason fixed", 1)
	if out, code := o.shell(suggested + " --yes"); code != 0 {
		o.Fatalf("%s: exit code %d: %s", suggested, code, out)
	}
	o.AwaitRuns(3, "retried", "delayed", "zlib", "gzip", "transactional", "keyless")
	o.AwaitRuns(2, "permanent", "dismissed")
	o.says("stuck", 0, "Nothing is stuck")
	send("last", nil, rmqcluster.Fields{})
	o.Await("the other group", func() bool { return other.Load() >= sent+1 })
	if got := other.Load(); got != sent+1 {
		o.Errorf("the other group got %d deliveries, want %d", got, sent+1)
	}
}

// newOtherGroup starts a second group on the topic, and returns the number of its deliveries.
func newOtherGroup(o *onCall) *atomic.Int64 {
	d := newDriver(o.T)
	account := d.Account("other", o.d.Group, "*")
	d.server.AccessKey = account.AccessKey
	deliveries := new(atomic.Int64)
	eachDelivery := key.Func(func(*key.Message) (string, error) { return strconv.FormatInt(deliveries.Add(1), 10), nil })
	l, err := grpclistener.New(d.Group, brokertest.NewFixture(o.T, d).Store, grpclistener.Options{
		Key: eachDelivery, Logger: slog.New(slog.DiscardHandler),
	})
	o.Must(err)
	o.Must(l.Subscribe(o.d.Group, "*", func(context.Context, *grpclistener.Message) error { return nil }))
	o.Must(l.Start(o.Context(), d.server))
	o.Cleanup(func() { o.Must(l.Close()) })
	return deliveries
}

func replayHasAllAttempts(o *onCall) {
	o.d.requireFreeReturns()
	o.Consume()
	o.SendOrders("failing", 1)
	o.awaitDeadLetters(1, 1)
	o.says(replayAll, 1, "its run failed")
	o.awaitDeadLetters(2, 1)
	o.AwaitRuns(4, "failing-0")
	o.says("stuck", 1, "open dead letters: 1\n")
	o.fixed.Store(true)
	o.says("replay failing-0 --yes --reason fixed", 0)
	o.says("replay failing-0 --force --yes --reason again", 0)
	o.AwaitRuns(6, "failing-0")
}

func rejectedReplays(o *onCall) {
	running := o.Consume()
	o.SendOrders("permanent", 1)
	o.awaitDeadLetters(1, 1)
	o.fixed.Store(true)
	rejects := func(why string) {
		o.Helper()
		if out := o.says(replayAll, 1, why); strings.Contains(out, "dedup: change") {
			o.Error("the key was changed")
		}
		if out, _ := o.shell("dedupctl get permanent-0 " + o.flags); !strings.Contains(out, "dead since") {
			o.Errorf("the key is no longer dead: %s", out)
		}
	}
	direct := o.flags
	o.flags = strings.Replace(direct, o.d.NameServer, o.d.Endpoint, 1)
	if o.d.inLocalMode() {
		rejects("could not be searched") // The proxy sends remoting clients to its gRPC port.
	} else {
		rejects("a proxy cannot replay .* use the address of a name server")
	}
	o.flags = direct

	allowed := o.account
	o.useAccount(o.d.Account("reader", "*,%DLQ%*", "TOOLS_CONSUMER"))
	rejects("grant the account permission to consume")
	o.useAccount(allowed)

	o.d.Delete(orders) // The broker's index keeps the message, and another one gets its offset.
	o.Create(orders, 1)
	o.SendOrders("another", 1)
	rejects("needs the original message, .* have the producer send it again")

	o.Must(running.Stop())
	rejects("no running consumer in .*: start one")
	o.AwaitRuns(1, "permanent-0")
}

// deadLetterOfTheProxy has a message use up its deliveries before any consumer sees it, as crashes do.
func deadLetterOfTheProxy(o *onCall) {
	o.fixed.Store(true)
	o.SendOrders("crashed", 1)
	o.d.abandon(1)
	o.d.abandon(1)
	o.Consume()
	o.awaitDeadLetters(1, 0)
	o.says("stuck", 1, "open dead letters: 1\n", "crashed-0", "not listed by a consumer")
	if page := o.served("letters"); !strings.Contains(page, "crashed-0") {
		o.Errorf("the web page lacks the dead letter: %s", page)
	}
	o.says(replayAll, 1, "--force")
	o.says(replayAll+" --force", 0)
	o.AwaitRuns(1, "crashed-0")
}

func movedGroup(o *onCall) {
	l, err := listener.NewDedupConcurrentListener(o.d.Group, o.Store, listener.Options{
		Key: o.Options.Key, Guard: o.Options.Guard,
	})
	o.Must(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{o.d.NameServer}), consumer.WithCredentials(o.account))
	o.Must(err)
	handle := func(_ context.Context, m *primitive.MessageExt) error { return o.outcome(m.GetProperties()) }
	o.Must(c.Subscribe(o.d.Group, consumer.MessageSelector{}, l.Each(handle)))
	o.Must(l.Start(o.Context()))
	o.Cleanup(func() { _ = l.Close() }) // The error is checked below.
	o.SendOrders("permanent-before", 2)
	o.awaitDeadLetters(2, 2)
	o.says("dismiss permanent-before-1 --yes --reason canceled", 0)
	o.d.AwaitCommit()
	o.Must(l.Close())

	o.Consume()
	o.SendOrders("permanent-after", 1)
	o.awaitDeadLetters(3, 2)
	o.says("stuck", 1, "open dead letters: 2\n")
	o.fixed.Store(true)
	o.says(replayAll, 0)
	o.AwaitRuns(1, "permanent-before-0") // The fixture has not counted its first run.
	o.AwaitRuns(2, "permanent-after-0")
	if out := o.says("stuck", 0, "Nothing is stuck"); strings.Contains(out, "audit") {
		o.Error("stuck suggests an audit")
	}

	o.Send(brokertest.Retries, brokertest.Order("stranded"))
	o.says("doctor", 1, "pending retries left by the remoting listener: 1")
}

func keyFunction(o *onCall) {
	o.Options.Key = key.Func(func(m *key.Message) (string, error) {
		return m.Source.(*grpclistener.Message).Properties[brokertest.IDHeader], nil
	})
	o.Consume()
	o.SendOrders("failing", 2)
	o.awaitDeadLetters(2, 2)
	o.fixed.Store(true)
	o.says("replay failing-0 --yes --reason fixed", 0)

	l, err := o.d.listener(o.Store, o.Options)
	o.Must(err)
	a, err := admin.New(o.Store, admin.Options{
		Application: o.d.Group, Topics: []string{o.d.Group}, ChangeLog: o.Options.Guard.Logger,
		Broker: rmqadmin.NewGRPCBroker(l, []string{o.d.NameServer}, rmqadmin.Options{Credentials: o.account}),
	})
	o.Must(err)
	_, err = a.Audit(o.Context(), admin.AuditOptions{Since: time.Now().Add(-time.Hour)})
	if !errors.Is(err, admin.ErrNoAudit) {
		o.Errorf("got %v, want ErrNoAudit", err)
	}
	page := console.New(a, console.Options{Authorize: func(*http.Request) string { return "ann" }})
	visit := func(method, path, form, want string) string {
		o.Helper()
		r := httptest.NewRequest(method, path, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		page.ServeHTTP(w, r)
		if !strings.Contains(w.Body.String(), want) {
			o.Fatalf("%s lacks %q: %s", path, want, w.Body)
		}
		return w.Body.String()
	}
	visit(http.MethodGet, "/letters", "", "failing-1")
	const form = "action=replay&message=all&reason=fixed"
	confirmation := visit(http.MethodPost, "/confirm", form, "failing-1")
	seen := regexp.MustCompile(`name="seen" value="(.*?)"`).FindStringSubmatch(confirmation)[1]
	visit(http.MethodPost, "/change", form+"&seen="+seen, "") // The response is only a redirect.
	o.AwaitRuns(3, "failing-0", "failing-1")
}

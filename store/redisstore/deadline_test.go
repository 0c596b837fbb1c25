package redisstore_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// patient is a default client that waits so long for a reply that a test hangs if the Store leaves it to the client.
func patient(o *redis.Options) { *o = redis.Options{Addr: o.Addr, ReadTimeout: time.Hour} }

func openWithLease(t *testing.T, client redis.UniversalClient, lease time.Duration) opened {
	t.Helper()
	s, err := redisstore.New(client, redisstore.Options{Prefix: prefix, MinLease: lease})
	if err != nil {
		t.Fatal(err)
	}
	return singleOf(s)
}

// everyOperation has one call for each way in which a Store uses its client.
var everyOperation = map[string]func(context.Context, opened) error{
	"claim": func(ctx context.Context, s opened) error {
		_, err := s.Claim(ctx, request(newKey(), store.NewOwner()))
		return err
	},
	"renew two": func(ctx context.Context, s opened) error {
		two := []store.Renewal{{Key: newKey(), Owner: store.NewOwner()}, {Key: newKey(), Owner: store.NewOwner()}}
		return renewAll(ctx, s, two)[1]
	},
	"look up": func(ctx context.Context, s opened) error {
		queries := []store.DoneQuery{{Key: newKey()}}
		s.Store.LookUp(ctx, queries)
		return queries[0].Err
	},
	"scan": func(ctx context.Context, s opened) error {
		_, err := s.Store.Scan(ctx, store.Query{Application: "app", Limit: 10})
		return err
	},
	"heartbeat": func(ctx context.Context, s opened) error {
		_, err := s.Store.Heartbeat(ctx, store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 1})
		return err
	},
	"get metadata": func(ctx context.Context, s opened) error {
		_, err := s.Store.GetMetadata(ctx, []string{"group"})
		return err
	},
	"check": func(ctx context.Context, s opened) error { return s.Store.Check(ctx) },
}

func TestCallsEndAtTheirDeadlineThoughTheClientIgnoresIt(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]func(addr string) *redis.UniversalOptions{
		"one server": func(a string) *redis.UniversalOptions { return &redis.UniversalOptions{Addrs: []string{a}} },
		"cluster":    func(a string) *redis.UniversalOptions { return &redis.UniversalOptions{Addrs: []string{a, a}} },
		"sentinels": func(a string) *redis.UniversalOptions {
			return &redis.UniversalOptions{Addrs: []string{a}, MasterName: "records"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hole := testserver.NewProxy(t, "127.0.0.1:1")
			hole.BlackHole(true)
			o := options(hole.Addr())
			o.ReadTimeout = time.Hour
			client := redis.NewUniversalClient(o)
			s := openWithLease(t, client, 24*time.Hour)
			var wg sync.WaitGroup
			for name, call := range everyOperation {
				wg.Go(func() {
					if err := call(within(t, 100*time.Millisecond), s); !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("%s: got %v, want the missed deadline", name, err)
					}
				})
			}
			wg.Wait()
			hole.Refuse(true)
			hole.Cut()
			if err := errors.Join(s.Wait(within(t, ample)), client.Close()); err != nil {
				t.Errorf("the round trips that were given up have not ended with their connections: %v", err)
			}
		})
	}
}

// Run this test with the race detector: go-redis writes the late replies while the Store serves other calls.
func TestLateResponseIsDiscarded(t *testing.T) {
	t.Parallel()
	proxy := testserver.NewProxy(t, testserver.Shared(t, "DEDUP_TEST_REDIS"))
	s := openWithLease(t, connect(t, proxy.Addr(), func(o *redis.Options) { patient(o); o.PoolSize = 32 }), time.Hour)
	done := newKey()
	completes(t, s, done, store.NewOwner(), store.Recreated)
	for _, call := range everyOperation {
		proxy.Delay(30 * time.Millisecond)
		_ = call(within(t, 10*time.Millisecond), s) // On a busy machine the reply may arrive in time.
		proxy.Delay(0)
		wantState(t, s, done, store.Done)
		claims(t, s, request(newKey(), store.NewOwner()), 1)
	}
	if err := s.Wait(within(t, ample)); err != nil {
		t.Error(err)
	}
}

func TestACallThatWasGivenUpDuringTheHandshakeIsNeverSent(t *testing.T) {
	t.Parallel()
	proceed := make(chan struct{})
	s := open(t, connect(t, testserver.Shared(t, "DEDUP_TEST_REDIS"), func(o *redis.Options) {
		defaults(o)
		o.OnConnect = func(context.Context, *redis.Conn) error { <-proceed; return nil }
	}))
	group := store.NewOwner().String()
	err := s.Store.PutMetadata(within(t, 200*time.Millisecond),
		[]store.Metadata{{Group: group, Name: "late", Text: "late", Retention: time.Minute}})
	close(proceed)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v, want the missed deadline", err)
	}
	if err := s.Wait(within(t, ample)); err != nil {
		t.Fatal(err)
	}
	reader := open(t, shared(t))
	if items, err := reader.GetMetadata(within(t, ample), []string{group}); err != nil || len(items) != 0 {
		t.Errorf("got %v, %v, want nothing written after the deadline", items, err)
	}
}

func TestADeadConnectionOfAPatientClientDoesNotCostTheLease(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*redis.Options){
		"it ignores deadlines":   patient,
		"it has no read timeout": func(o *redis.Options) { o.ReadTimeout = -1 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			proxy := testserver.NewProxy(t, testserver.Shared(t, "DEDUP_TEST_REDIS"))
			s := openWithLease(t, connect(t, proxy.Addr(), change), 15*time.Second)
			r := request(newKey(), store.NewOwner())
			claims(t, s, r, 1)
			proxy.SwallowReplies(1)
			if err := s.Renew(within(t, ample), r.Key, r.Owner); err != nil {
				t.Errorf("got %v, want a renewal over another connection", err)
			}
		})
	}
}

// go-redis reports its own timeouts as a missed deadline: those of a TLS handshake, of a sentinel, and since 9.24 also
// those of a reply.
func TestATimeoutOfTheClientIsRetried(t *testing.T) {
	t.Parallel()
	var timesOut atomic.Bool
	proxy := testserver.NewProxy(t, testserver.Shared(t, "DEDUP_TEST_REDIS"))
	s := open(t, connect(t, proxy.Addr(), func(o *redis.Options) {
		dialOnce(o)
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if timesOut.Swap(false) {
				return nil, context.DeadlineExceeded
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	}))
	r := request(newKey(), store.NewOwner())
	claims(t, s, r, 1)
	timesOut.Store(true)
	proxy.Cut()
	if err := s.Renew(within(t, ample), r.Key, r.Owner); err != nil || timesOut.Load() {
		t.Errorf("got %v, want a renewal after one timeout", err)
	}
}

func TestASilentMasterOfADefaultClusterClientFailsOnlyItsOwnKeys(t *testing.T) {
	t.Parallel()
	tuned, masters := cluster(t)
	client := connectCluster(t, masters[0].Addr(), func(o *redis.ClusterOptions) {
		*o = redis.ClusterOptions{Addrs: o.Addrs, ReadTimeout: time.Hour}
	})
	s := open(t, client)
	renewals := make([]store.Renewal, 40)
	for i := range renewals {
		renewals[i] = store.Renewal{Key: newKey(), Owner: store.NewOwner()}
		claims(t, s, request(renewals[i].Key, renewals[i].Owner), 1)
	}
	if err := errors.Join(renewAll(within(t, ample), s, renewals)...); err != nil { // The masters get the script.
		t.Fatal(err)
	}
	masters[1].Pause()
	defer masters[1].Resume()
	for i, err := range renewAll(within(t, 1500*time.Millisecond), s, renewals) {
		master, errMaster := tuned.MasterForKey(t.Context(), recordName(renewals[i].Key))
		if errMaster != nil {
			t.Fatal(errMaster)
		}
		if silent := master.Options().Addr == masters[1].Addr(); silent != (err != nil) {
			t.Errorf("renewal %d: got %v, and its master is silent: %v", i, err, silent)
		}
	}
}

func TestClientOptionsAreAcceptedAndExplainUnreachableServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := redisstore.ClientOptions("127.0.0.1:1")
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
		}
		client := redis.NewClient(o)
		t.Cleanup(func() {
			client.Close()
			time.Sleep(time.Minute) // go-redis dials in the background until it notices the end.
		})
		records, err := redisstore.New(client, redisstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := records.Check(ctx); err == nil || !strings.Contains(err.Error(), "connection refused") {
			t.Errorf("got %v, want the refused connection", err)
		}
	})
}

func TestAProxyThatHangsUpAtHelloIsReported(t *testing.T) {
	// Like twemproxy, this server replies to PING and closes the connection on an unknown command.
	twemproxy := func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			request := make([]byte, 4096)
			for n, _ := server.Read(request); bytes.Contains(request[:n], []byte("PING")); n, _ = server.Read(request) {
				_, _ = io.WriteString(server, "+PONG\r\n") // After an error the next read fails, too.
			}
		}()
		return noDeadlinePipe{client}, nil
	}
	synctest.Test(t, func(t *testing.T) {
		err := open(t, connect(t, "127.0.0.1:1", func(o *redis.Options) { o.Dialer = twemproxy })).Check(within(t, ample))
		if err == nil || !strings.HasPrefix(err.Error(), "redisstore: HELLO on 127.0.0.1:1: ") {
			t.Errorf("got %v, want only the problem with HELLO", err)
		}
	})
}

// noDeadlinePipe accepts a deadline after the other end has closed, as a TCP connection does.
type noDeadlinePipe struct{ net.Conn }

func (noDeadlinePipe) SetReadDeadline(time.Time) error { return nil }

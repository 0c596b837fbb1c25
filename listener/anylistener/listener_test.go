package anylistener_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var errTry = errors.New("try again")

// fixture is a listener with a store that can fail. It keeps the log, the dead letters and the number of runs.
type fixture struct {
	*testing.T
	*anylistener.Listener
	options    anylistener.Options
	deadLetter anylistener.DeadLetterFunc
	store      *faultyStore
	runs       atomic.Int64

	mu       sync.Mutex // guards the fields below
	log      strings.Builder
	dead     []error
	lastDead anylistener.Message
}

type faultyStore struct {
	*memstore.Store
	settleFails, renewFails atomic.Bool
	checkErr                error
	withJava                bool
}

func (s *faultyStore) Traits() store.Traits {
	traits := s.Store.Traits()
	traits.SharesWithJava = s.withJava
	return traits
}

func (s *faultyStore) Check(context.Context) error { return s.checkErr }

func (s *faultyStore) Settle(ctx context.Context, all []store.Settlement) {
	if !s.settleFails.Load() {
		s.Store.Settle(ctx, all)
		return
	}
	for i := range all {
		all[i].Err = errTry
	}
}

func (s *faultyStore) Renew(ctx context.Context, all []store.Renewal) {
	if !s.renewFails.Load() {
		s.Store.Renew(ctx, all)
		return
	}
	for i := range all {
		all[i].Err = errTry
	}
}

func newFixture(t *testing.T) *fixture {
	records, err := memstore.New(memstore.Options{})
	f := &fixture{T: t, store: &faultyStore{Store: records}}
	f.want(err, nil)
	f.options = anylistener.Options{
		Key: key.Keys(), Retries: []time.Duration{time.Second, time.Minute},
		Logger: slog.New(slog.NewTextHandler(f, nil)),
	}
	f.deadLetter = func(_ context.Context, m anylistener.Message, cause error) error {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.lastDead = m
		f.dead = append(f.dead, cause)
		return nil
	}
	return f
}

func (f *fixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

// wantOutcomes checks the outcomes of the logged deliveries, with "dead-letter" for the line of a new dead letter.
// Successes and busy keys are not logged.
func (f *fixture) wantOutcomes(want string) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	logged := regexp.MustCompile(`outcome=\w+|dead-letter`).FindAllString(f.log.String(), -1)
	if got := strings.ReplaceAll(strings.Join(logged, " "), "outcome=", ""); got != want {
		f.Errorf("got the outcomes %q, want %q", got, want)
	}
}

func (f *fixture) want(got, want error) {
	f.Helper()
	if !errors.Is(got, want) {
		f.Fatalf("got %v, want %v", got, want)
	}
}

func (f *fixture) wantCounts(runs, dead int) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if int(f.runs.Load()) != runs || len(f.dead) != dead {
		f.Fatalf("got %d runs and the dead letters %v, want %d and %d\n%s", f.runs.Load(), f.dead, runs, dead, &f.log)
	}
}

func (f *fixture) wantLog(text string) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !strings.Contains(f.log.String(), text) {
		f.Errorf("got the log %s, want %q", &f.log, text)
	}
}

func (f *fixture) create() {
	var err error
	f.Listener, err = anylistener.New("billing", f.store, f.deadLetter, f.options)
	f.want(err, nil)
}

// run starts Run. The result stops it and returns its error.
func (f *fixture) run() (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	l := f.Listener
	ended := background(func() error { return l.Run(ctx, nil) })
	stop = sync.OnceValue(func() error { cancel(); return <-ended })
	f.Cleanup(func() { _ = stop() }) // A test that expects an error asks for it.
	return stop
}

func (f *fixture) start() (stop func() error) {
	f.create()
	return f.run()
}

// handle calls Handle in the background with a handler that counts its runs.
func (f *fixture) handle(ctx context.Context, m anylistener.Message, h func(context.Context) error) <-chan error {
	return background(func() error {
		return f.Handle(ctx, m, func(ctx context.Context) error { f.runs.Add(1); return h(ctx) })
	})
}

func background(f func() error) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- f() }()
	return ended
}

func order(id string) anylistener.Message { return anylistener.Message{Topic: "orders", Key: id} }

func kafkaRecord(offset int64, body string) anylistener.Message {
	id := anylistener.KafkaID(0, offset, time.Unix(1, 0))
	return anylistener.Message{Topic: "orders", ID: id, Key: "A", Body: []byte(body), Headers: map[string]string{}}
}

// reuseKafkaID handles a record twice, and then another one with its ID.
func (f *fixture) reuseKafkaID(isKafka bool) {
	f.start()
	for _, body := range []string{"old", "old", "new"} {
		m := kafkaRecord(0, body)
		if !isKafka {
			m.ID = "message-1"
		}
		f.want(<-f.handle(f.Context(), m, returns(nil)), nil)
	}
}

// resent returns the last dead letter as a new record, headers included.
func (f *fixture) resent(offset int64) anylistener.Message {
	type header struct{ Key, Value []byte }
	m := kafkaRecord(offset, string(f.lastDead.Body))
	for _, h := range anylistener.KafkaDeadLetterHeaders[header](f.lastDead, f.dead[len(f.dead)-1]) {
		m.Headers[string(h.Key)] = string(h.Value)
	}
	return m
}

func (f *fixture) wantOpen(want int) {
	f.Helper()
	list, err := status.ReadInventory(f.Context(), f.store, "billing")
	f.want(err, nil)
	open := slices.DeleteFunc(list.Entries, func(e status.Failure) bool { return e.State != status.Open })
	if len(open) != want {
		f.Errorf("got the open dead letters %v, want %d", open, want)
	}
}

func returns(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

// takes returns a handler that succeeds after d, unless its context ends first.
func takes(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return context.Cause(ctx)
	}
}

func TestHandle(t *testing.T) {
	for name, test := range map[string]func(*fixture){
		"a failure runs again after each delay and then becomes a dead letter": func(f *fixture) {
			f.start()
			start := time.Now()
			f.want(<-f.handle(f.Context(), order("A"), returns(errTry)), nil)
			f.wantCounts(3, 1)
			f.want(f.dead[0], errTry)
			if got := time.Since(start).Round(time.Second); got != 61*time.Second {
				f.Errorf("it took %v, want 61 s", got)
			}
		},
		"another record with the same KafkaID is a dead letter, and runs when it is sent again": func(f *fixture) {
			f.options.Key = key.MessageID()
			f.reuseKafkaID(true)
			f.wantCounts(1, 1)
			f.want(f.dead[0], dedup.ErrConflict)
			f.wantOpen(1)
			f.want(<-f.handle(f.Context(), f.resent(7), returns(nil)), nil)
			f.wantCounts(2, 1)
			f.wantOpen(0)
		},
		"so is one that runs without its business key": func(f *fixture) {
			f.options.MissingKey = key.MissingRun
			f.options.Key = key.Property("absent")
			f.reuseKafkaID(true)
			f.wantCounts(1, 1)
		},
		"the user's fingerprint is not replaced": func(f *fixture) {
			f.options.Key = key.MessageID()
			f.options.Fingerprint = key.Keys()
			f.reuseKafkaID(true)
			f.wantCounts(1, 0)
		},
		"a fingerprint can be added and removed": func(f *fixture) {
			f.options.Key = key.MessageID()
			for i, fingerprint := range []*key.Extractor{nil, key.Body(), nil} {
				f.options.Fingerprint = fingerprint
				stop := f.start()
				for offset := range int64(i + 1) {
					f.want(<-f.handle(f.Context(), kafkaRecord(offset, "paid"), returns(nil)), nil)
				}
				f.want(stop(), nil)
			}
			f.wantCounts(3, 0)
		},
		"a business key gets no fingerprint": func(f *fixture) {
			f.reuseKafkaID(true)
			f.wantCounts(1, 0)
		},
		"records that are shared with Java get no fingerprint": func(f *fixture) {
			f.options.Key = key.MessageID()
			f.store.withJava = true
			f.reuseKafkaID(true)
			f.wantCounts(1, 0)
		},
		"the ID of another broker gets no fingerprint": func(f *fixture) {
			f.options.Key = key.MessageID()
			f.reuseKafkaID(false)
			f.wantCounts(1, 0)
		},
		"only a copy with the same key and body closes a dead letter": func(f *fixture) {
			f.options.Key = key.MessageID()
			f.options.Guard.NoErrorText = true
			f.start()
			m := kafkaRecord(1, "old")
			f.want(<-f.handle(f.Context(), m, func(context.Context) error {
				clear(m.Body)
				return dedup.Permanent(errTry)
			}), nil)
			if got := f.resent(2).Headers["dedup-error"]; got != "error" {
				f.Errorf("got the header %q, want only the class", got)
			}
			other := f.resent(2)
			other.Body = []byte("new")
			f.want(<-f.handle(f.Context(), other, returns(nil)), nil)
			f.wantOpen(1)
			f.want(<-f.handle(f.Context(), f.resent(3), returns(nil)), nil)
			f.wantOpen(0)
		},
		"retries and dead letters have the message as it was passed": func(f *fixture) {
			checkAndOverwrite := func(who string, m *anylistener.Message) {
				if m.Topic != "orders" || string(m.Body) != "A" || fmt.Sprint(m.Headers) != "map[h:1]" {
					f.Errorf("%s got %+v, want the original message", who, m)
				}
				clear(m.Body)
				clear(m.Headers)
				m.Headers["other"] = "2"
			}
			f.options.Key = key.Func(func(m *key.Message) (string, error) {
				source := m.Source.(*anylistener.Message)
				checkAndOverwrite("the key function", source)
				source.Topic = "other"
				return "A", nil
			})
			results := []error{errTry, nil}
			f.deadLetter = func(_ context.Context, m anylistener.Message, _ error) error {
				checkAndOverwrite("the hook", &m)
				err := results[0]
				results = results[1:]
				return err
			}
			f.start()
			m := anylistener.Message{Topic: "orders", Body: []byte("A"), Headers: map[string]string{"h": "1"}}
			f.want(<-f.handle(f.Context(), m, func(context.Context) error {
				checkAndOverwrite("the handler", &m)
				return errTry
			}), nil)
			f.wantCounts(3, 0)
		},
		"dead letters of different topics are no duplicates": func(f *fixture) {
			f.options.Topics = []key.Topic{{Name: "%DLQ%shop", KeyWithoutTag: true}}
			f.start()
			for topic, header := range map[string]string{"shop-dead": "dedup-topic", "%DLQ%shop": "RETRY_TOPIC"} {
				for _, origin := range []string{"payments", "refunds", "payments"} {
					m := anylistener.Message{Topic: topic, Key: "A", Headers: map[string]string{header: origin}}
					f.want(<-f.handle(f.Context(), m, returns(nil)), nil)
				}
			}
			f.wantCounts(4, 0)
		},
		"a dead letter in its original topic has its original key": func(f *fixture) {
			f.start()
			m := order("A")
			f.want(<-f.handle(f.Context(), m, returns(nil)), nil)
			m.Headers = map[string]string{"dedup-topic": m.Topic, "RETRY_TOPIC": "namespace%orders"}
			f.want(<-f.handle(f.Context(), m, returns(nil)), nil)
			f.wantCounts(1, 0)
		},
		"RetryAfter lengthens the delays up to its cap, which lets no step expire": func(f *fixture) {
			delay := tier.Pick(10*time.Minute, time.Hour, time.Hour)
			f.options.Policy.Retention = 3 * delay
			f.start()
			start := time.Now()
			locks := 0
			f.want(<-f.handle(f.Context(), order("A"), func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "lock", func(context.Context) (int, error) { locks++; return 1, nil })
				return errors.Join(err, dedup.RetryAfter(errTry, 99*time.Hour))
			}), nil)
			f.wantCounts(3, 1)
			if got := time.Since(start).Round(time.Second); got != 2*delay || locks != 1 {
				f.Errorf("it took %v and ran its step %d times, want two delays of %v and once", got, locks, delay)
			}
		},
		"a permanent error is not retried, and a message without an ID can be sent again": func(f *fixture) {
			f.start()
			f.want(<-f.handle(f.Context(), order("A"), returns(dedup.Permanent(errTry))), nil)
			f.wantCounts(1, 1)
			f.want(<-f.handle(f.Context(), order("A"), returns(nil)), nil)
			f.wantCounts(2, 1)
		},
		"a redelivered dead letter does not run after later messages, but a resent one does": func(f *fixture) {
			f.start()
			m := anylistener.Message{Topic: "orders", Key: "A", ID: "0@7"}
			f.want(<-f.handle(f.Context(), m, returns(errTry)), nil)
			f.want(<-f.handle(f.Context(), m, returns(nil)), nil)
			f.wantCounts(3, 2)
			m.ID = "0@9"
			f.want(<-f.handle(f.Context(), m, returns(nil)), nil)
			f.wantCounts(4, 2)
		},
		"a dead letter does not run again after its duplicate has failed, too": func(f *fixture) {
			f.start()
			for _, handler := range []func(context.Context) error{returns(errTry), returns(nil)} {
				for _, id := range []string{"0@7", "0@9"} {
					f.want(<-f.handle(f.Context(), anylistener.Message{Topic: "orders", Key: "A", ID: id}, handler), nil)
				}
			}
			f.wantCounts(6, 4)
		},
		"MaxAttempts counts the runs of a message across restarts": func(f *fixture) {
			f.options.Policy.MaxAttempts = 3
			m := anylistener.Message{Topic: "orders", Key: "A", ID: "0@7"}
			stop := f.start()
			handled := f.handle(f.Context(), m, returns(errTry))
			time.Sleep(10 * time.Second)
			f.want(stop(), nil)
			f.want(<-handled, dedup.ErrDraining)
			f.start()
			f.want(<-f.handle(f.Context(), m, returns(errTry)), nil)
			f.wantCounts(3, 1)
		},
		"a duplicate waits for a long run without using a retry": func(f *fixture) {
			f.options.Retries = []time.Duration{}
			f.start()
			first := f.handle(f.Context(), order("A"), takes(5*time.Minute))
			second := f.handle(f.Context(), order("A"), takes(5*time.Minute))
			f.want(errors.Join(<-first, <-second), nil)
			f.wantCounts(1, 0)
		},
		"messages without a key and an ID are not taken for duplicates": func(f *fixture) {
			f.options.MissingKey = key.MissingRun
			f.start()
			f.want(errors.Join(<-f.handle(f.Context(), order(""), returns(nil)), <-f.handle(f.Context(), order(""), returns(nil))), nil)
			f.wantCounts(2, 0)
			f.wantLog("no business key")
		},
		"a success is acknowledged only after its record, however long that takes": func(f *fixture) {
			f.options.MissingKey = key.MissingRun
			f.start()
			f.store.settleFails.Store(true)
			withKey := f.handle(f.Context(), order("A"), returns(nil))
			without := f.handle(f.Context(), order(""), returns(nil))
			time.Sleep(10 * time.Minute)
			if len(withKey)+len(without) > 0 {
				f.Fatal("Handle has returned before the record was written")
			}
			f.store.settleFails.Store(false)
			f.want(errors.Join(<-withKey, <-without), nil)
			f.wantCounts(2, 0)
		},
		"a lost lease uses no retry": func(f *fixture) {
			f.options.Retries = []time.Duration{}
			f.start()
			f.store.renewFails.Store(true)
			time.AfterFunc(40*time.Second, func() { f.store.renewFails.Store(false) })
			f.want(<-f.handle(f.Context(), order("A"), takes(time.Minute)), nil)
			f.wantCounts(2, 0)
		},
		"a dead-letter hook that fails or panics is called again, and the handler is not": func(f *fixture) {
			hook := f.deadLetter
			calls := 0
			f.deadLetter = func(ctx context.Context, m anylistener.Message, cause error) error {
				switch calls++; calls {
				case 1:
					return (*dedup.PanicError)(nil)
				case 2:
					if !slices.ContainsFunc(f.Gauges(), func(g store.Gauge) bool { return g.Name == "send_refused_queues" && g.Value == 1 }) {
						f.Error("send_refused_queues is not 1")
					}
					panic(errTry)
				case 3:
					return errTry
				}
				return hook(ctx, m, cause)
			}
			f.start()
			f.want(<-f.handle(f.Context(), order("A"), returns(dedup.Permanent(errTry))), nil)
			f.wantCounts(1, 1)
			f.wantLog("DeadLetterFunc failed")
			f.wantOutcomes("dead-letter")
		},
		"a message that the hook has not taken is not acknowledged": func(f *fixture) {
			f.deadLetter = func(context.Context, anylistener.Message, error) error { return errTry }
			stop := f.start()
			handled := f.handle(f.Context(), order("A"), returns(errTry))
			time.Sleep(tier.Pick(10*time.Minute, time.Hour, time.Hour))
			f.want(stop(), nil)
			f.want(<-handled, dedup.ErrDraining)
			f.wantOutcomes("failed failed dead-letter failed")
		},
		"the end of the context stops delays and waits, but not a running handler": func(f *fixture) {
			f.options.Policy.BusyWait = 5 * time.Minute
			f.start()
			ctx, cancel := context.WithTimeout(f.Context(), 10*time.Second)
			defer cancel()
			running := f.handle(ctx, order("A"), takes(time.Minute))
			failing := f.handle(ctx, order("B"), returns(errTry))
			time.Sleep(time.Second)
			waiting := f.handle(ctx, order("A"), returns(nil))
			time.Sleep(10 * time.Second)
			if len(failing)+len(waiting) != 2 {
				f.Fatal("Handle is still waiting")
			}
			f.want(<-failing, context.DeadlineExceeded)
			f.want(<-waiting, context.DeadlineExceeded)
			f.want(<-running, nil)
			f.want(<-f.handle(ctx, order("C"), returns(nil)), context.DeadlineExceeded)
			f.wantCounts(3, 0)
		},
		"the handler sees the values of the context": func(f *fixture) {
			f.start()
			f.want(<-f.handle(context.WithValue(f.Context(), f, "trace"), order("A"), func(ctx context.Context) error {
				if ctx.Value(f) == nil {
					return errTry
				}
				return nil
			}), nil)
			f.wantCounts(1, 0)
		},
		"Run waits for handlers until DrainTimeout, and a canceled one is not dead-lettered": func(f *fixture) {
			f.options.Retries = []time.Duration{}
			stop := f.start()
			quick := f.handle(f.Context(), order("A"), takes(20*time.Second))
			slow := f.handle(f.Context(), order("B"), takes(time.Hour))
			time.Sleep(time.Second)
			f.want(stop(), dedup.ErrDraining)
			f.want(<-quick, nil)
			f.want(<-slow, dedup.ErrDraining)
			f.want(<-f.handle(f.Context(), order("C"), returns(nil)), dedup.ErrDraining)
			f.wantCounts(2, 0)
		},
		"it is ready only while Run accepts messages": func(f *fixture) {
			wantReadyz := func(want int) {
				synctest.Wait()
				resp := httptest.NewRecorder()
				f.Probes().ServeHTTP(resp, httptest.NewRequest("GET", "/readyz", nil))
				if resp.Code != want {
					f.Errorf("got %d, want %d", resp.Code, want)
				}
			}
			f.create()
			wantReadyz(503)
			stop := f.run()
			wantReadyz(200)
			f.want(stop(), nil)
			wantReadyz(503)
		},
		"Handle waits for Run and says so": func(f *fixture) {
			f.create()
			handled := f.handle(f.Context(), order("A"), returns(nil))
			time.Sleep(time.Minute)
			f.wantCounts(0, 0)
			f.wantLog("until you call the listener's Run")
			f.run()
			f.want(<-handled, nil)
		},
		"nothing runs on a store that fails its check": func(f *fixture) {
			f.store.checkErr = errTry
			f.create()
			handled := f.handle(f.Context(), order("A"), returns(nil))
			synctest.Wait()
			f.want(f.Listener.Run(f.Context(), nil), errTry)
			f.want(<-handled, errTry)
			f.wantCounts(0, 0)
			if strings.Contains(f.log.String(), "is running") {
				f.Errorf("got the log %s, want no start in it", &f.log)
			}
		},
		"the start is logged with the group, the topics, their keys and the store": func(f *fixture) {
			for want, topics := range map[string][]key.Topic{
				`topics=* key=keys`:   nil,
				`topics=a,b key=keys`: {{Name: "a"}, {Name: "b"}},
				`topics=a,c key="a: keys, c: json:no without tag"`: {{Name: "a"}, {Name: "c", Key: key.JSON("no"), KeyWithoutTag: true}},
			} {
				f.options.Topics = topics
				f.start()
				<-f.Ready()
				f.wantLog(`level=INFO msg="dedup: the consumer is running" consumerGroup=billing ` + want + " store=memory\n")
			}
		},
		"Run returns the error of the loop, and runs only once": func(f *fixture) {
			f.create()
			f.want(f.Listener.Run(f.Context(), returns(errTry)), errTry)
			if f.Listener.Run(f.Context(), returns(nil)) == nil {
				f.Error("the second Run has succeeded")
			}
		},
		"a wrong argument ends Run although the loop ignores it": func(f *fixture) {
			noTx := func(context.Context, *sql.Tx) error { return nil }
			for want, wrong := range map[string]func(context.Context) error{
				"Message.Topic is required":     func(ctx context.Context) error { return f.Handle(ctx, anylistener.Message{}, returns(nil)) },
				"the handler is nil":            func(ctx context.Context) error { return f.Handle(ctx, order("A"), nil) },
				"does not support transactions": func(ctx context.Context) error { return f.HandleTx(ctx, order("A"), noTx) },
			} {
				f.create()
				err := f.Listener.Run(f.Context(), func(ctx context.Context) error {
					if wrong(ctx) == nil {
						f.Error("the message was acknowledged")
					}
					<-ctx.Done()
					return nil
				})
				if !strings.Contains(fmt.Sprint(err), want) {
					f.Errorf("got %v, want %q", err, want)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newFixture(t)) }) })
	}
}

func TestNewReportsEveryBadOption(t *testing.T) {
	_, err := anylistener.New("", nil, nil, anylistener.Options{Retries: []time.Duration{-1, 48 * time.Hour}})
	for _, want := range []string{"group", "store is nil", "Options.Key", "saveDeadLetter", "Retries[0]", "Policy.Retention"} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}

func BenchmarkHandle(b *testing.B) {
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		b.Fatal(err)
	}
	saveDeadLetter := func(_ context.Context, _ anylistener.Message, cause error) error { panic(cause) }
	l, err := anylistener.New("billing", records, saveDeadLetter, anylistener.Options{
		Key: key.Keys(),
	})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	err = l.Run(b.Context(), func(ctx context.Context) (err error) {
		for i := 0; err == nil && b.Loop(); i++ {
			err = l.Handle(ctx, anylistener.Message{Topic: "orders", Key: fmt.Sprint(i % 500_000), ID: "0@1"}, returns(nil))
		}
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
}

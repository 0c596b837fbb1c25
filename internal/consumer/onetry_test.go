package consumer_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var errTry = errors.New("try again")

// delivery is one delivery by a broker that redelivers by itself. Its topic is "orders" unless it names another.
type delivery struct {
	id, topic, keys, body string
	redelivered, last     bool
	err                   error // why it cannot be decoded
	deliveries            int
}

func decodeDelivery(d delivery, to *consumer.Message) {
	to.Fields = key.Message{ID: d.id, Keys: d.keys, Body: []byte(d.body)}
	to.Topic = cmp.Or(d.topic, "orders")
	to.Number = uint64(dedup.FingerprintOf(d.id + "/" + d.keys + "/" + d.body))
	to.Redelivered = d.redelivered
	to.Deliveries = d.deliveries
	to.Last = d.last
	to.Err = d.err
}

// faultyStore is a store whose claims, settlements and renewals can fail, and whose claims can be slow. It runs transaction
// handlers without a transaction.
type faultyStore struct {
	transactor
	claimFails, settleFails, renewFails atomic.Bool
	claimTime                           time.Duration
	claimErr, commitErr                 error
	failsAfterDeadLetter                atomic.Bool // an outage starts after a dead letter is recorded, before the reply
}

func (s *faultyStore) Claim(ctx context.Context, claims []store.Claim) {
	time.Sleep(s.claimTime)
	if !s.claimFails.Load() {
		s.transactor.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = cmp.Or(s.claimErr, errTry)
	}
}

func (s *faultyStore) Settle(ctx context.Context, all []store.Settlement) {
	if !s.settleFails.Load() {
		s.transactor.Settle(ctx, all)
		if all[0].Key.ID == "A" || all[0].End != store.DeadLetter || !s.failsAfterDeadLetter.Swap(false) {
			return
		}
		s.claimFails.Store(true)
	}
	for i := range all {
		all[i].Err = errTry
	}
}

func (s *faultyStore) Renew(ctx context.Context, all []store.Renewal) {
	if !s.renewFails.Load() {
		s.transactor.Renew(ctx, all)
		return
	}
	for i := range all {
		all[i].Err = errTry
	}
}

func (s *faultyStore) Transact(
	ctx context.Context, _ store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, cmp.Or(do(ctx, nil, 1), s.commitErr)
}

// tryFixture plays a listener that uses a OneTry. Its messages get three attempts, with delays of 2 and 3 seconds.
type tryFixture struct {
	*testing.T
	options  consumer.Options
	delays   []time.Duration
	inTx     bool
	store    *faultyStore
	consumer *consumer.Consumer[delivery]
	ctx      context.Context // of the handlers
	runs     atomic.Int64

	mu  sync.Mutex // guards log
	log strings.Builder
}

func newTryFixture(t *testing.T) *tryFixture {
	f := &tryFixture{T: t, delays: []time.Duration{2 * time.Second, 3 * time.Second}}
	f.store = &faultyStore{transactor: transactor{must(memstore.New(memstore.Options{}))}}
	f.options = consumer.Options{Group: "billing", Key: key.Keys(), Logger: slog.New(slog.NewTextHandler(f, nil))}
	return f
}

func (f *tryFixture) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.Write(line)
}

// start creates a new consumer on the same store. The returned function cancels its handlers, as at the end of a drain.
func (f *tryFixture) start() (stop func()) {
	var keyless atomic.Int64
	c := must(consumer.New(consumer.Broker[delivery]{
		Name: "test", OneTry: true, Decode: decodeDelivery, MaxRetryAfter: f.options.MaxDelay(f.delays),
		DefaultKey: key.Func(func(m *key.Message) (string, error) { return cmp.Or(m.ID, fmt.Sprint(keyless.Add(1))), nil }),
		FitPolicy: func(p dedup.Policy) dedup.Policy {
			p.MaxAttempts = cmp.Or(p.MaxAttempts, len(f.delays)+1)
			p.BusyWait = time.Second
			return p.WithDefaults()
		},
	}, f.store, f.options))
	ctx, cancel := context.WithCancelCause(f.Context())
	f.consumer = c
	f.ctx = ctx
	f.Cleanup(func() { _ = c.Guard.Flush(ctx) }) // It only ends the retries of unrecorded successes.
	return func() { cancel(dedup.ErrDraining) }
}

// try delivers d once.
func (f *tryFixture) try(d delivery, h func(context.Context) error) (consumer.Action, time.Duration, error) {
	run := func(ctx context.Context, _ delivery) error {
		f.runs.Add(1)
		return h(ctx)
	}
	handler := &consumer.Handler[delivery]{One: run}
	if f.inTx {
		handler.Tx = func(ctx context.Context, _ *sql.Tx, d delivery) error { return run(ctx, d) }
	}
	route := consumer.Route[delivery]{Topic: cmp.Or(d.topic, "orders"), Handler: handler}
	batch := f.consumer.NewRoutedBatch(route, []delivery{d})
	defer f.consumer.Release(batch)
	it := batch.Items[0]
	action, delay := consumer.NewOneTry(f.consumer, f.delays).Try(f.ctx, it)
	return action, delay, it.Result.Err
}

// tries delivers d once for each word of want, and returns the last error. A word is "ack", "dead", the delay before a
// retry, or "wait" for a delivery that used no attempt and is retried after the shortest delay.
func (f *tryFixture) tries(d delivery, h func(context.Context) error, want string) (cause error) {
	f.Helper()
	var results []string
	for range strings.FieldsSeq(want) {
		action, delay, err := f.try(d, h)
		switch {
		case action == consumer.Acknowledge:
			results = append(results, "ack")
		case action == consumer.DeadLetter:
			results = append(results, "dead")
		case action == consumer.Retry:
			results = append(results, delay.String())
		case action == consumer.Wait && delay == consumer.RedeliveryDelay:
			results = append(results, "wait")
		default:
			results = append(results, fmt.Sprint(action, delay))
		}
		if (action == consumer.Acknowledge) != (err == nil) {
			f.Errorf("got the action %v with the error %v, want an error unless it acknowledges", action, err)
		}
		cause = err
		time.Sleep(max(delay, time.Second))
	}
	if got := strings.Join(results, " "); got != want {
		f.Errorf("got %q and %v, want %q", got, cause, want)
	}
	return cause
}

// triesInBackground calls tries in another goroutine, and returns when the handler is blocked.
func (f *tryFixture) triesInBackground(d delivery, h func(context.Context) error, want string) <-chan error {
	ended := make(chan error, 1)
	go func() { ended <- f.tries(d, h, want) }()
	synctest.Wait()
	return ended
}

// failsInOutage checks that the broker's count of deliveries chooses the delays while the store is down.
func (f *tryFixture) failsInOutage() {
	f.start()
	f.store.claimFails.Store(true)
	for i, want := range []string{"2s", "3s", "3s", "dead"} {
		f.want(f.tries(delivery{keys: "A", id: "1", deliveries: i + 1, last: want == "dead"}, returns(errTry), want), errTry)
	}
}

func (f *tryFixture) want(got, want error) {
	f.Helper()
	if !errors.Is(got, want) {
		f.Fatalf("got %v, want %v", got, want)
	}
}

func (f *tryFixture) wantText(err error, text string) {
	f.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.Errorf("got %v, want an error with %q", err, text)
	}
}

func (f *tryFixture) wantRuns(want int64) {
	f.Helper()
	if got := f.runs.Load(); got != want {
		f.Errorf("got %d runs, want %d", got, want)
	}
}

// wantOutcomes checks the outcomes of the logged deliveries, with "dead-letter" for the line of a new dead letter.
// Successes and busy keys are not logged.
func (f *tryFixture) wantOutcomes(want string) {
	f.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	logged := regexp.MustCompile(`outcome=\w+|dead-letter`).FindAllString(f.log.String(), -1)
	if got := strings.ReplaceAll(strings.Join(logged, " "), "outcome=", ""); got != want {
		f.Errorf("got the outcomes %q, want %q", got, want)
	}
}

func returns(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

// untilCanceled is a handler that fails when its context ends.
func untilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

func TestTry(t *testing.T) {
	fails := returns(errTry)
	order := delivery{keys: "A"}
	redelivered := delivery{keys: "A", redelivered: true}
	for name, test := range map[string]func(*tryFixture){
		"the count survives restarts": func(f *tryFixture) {
			for _, want := range []string{"2s", "3s", "dead"} {
				stop := f.start()
				f.want(f.tries(order, fails, want), errTry)
				stop()
			}
			f.wantOutcomes("failed failed dead-letter")
		},
		"MaxAttempts repeats the last delay, and RetryAfter raises one": func(f *tryFixture) {
			f.options.Policy.MaxAttempts = 5
			f.start()
			f.want(f.tries(order, returns(dedup.RetryAfter(errTry, 9*time.Second)), "9s"), errTry)
			f.want(f.tries(order, func(context.Context) error { panic(errTry) }, "3s 3s 3s dead"), errTry)
		},
		"without delays, a retry comes after the shortest delay": func(f *tryFixture) {
			f.delays = nil
			f.options.Policy.MaxAttempts = 2
			f.start()
			f.want(f.tries(order, fails, "1s dead"), errTry)
		},
		"a failure in the broker's last delivery is a dead letter, although attempts are left": func(f *tryFixture) {
			f.start()
			f.want(f.tries(delivery{keys: "A", last: true}, fails, "dead"), errTry)
			f.want(f.tries(redelivered, fails, "dead"), dedup.ErrDeadLettered)
			f.wantOutcomes("dead-letter dead")
		},
		"a rejected commit backs off like a failure": func(f *tryFixture) {
			f.inTx = true
			f.store.commitErr = &store.Error{Class: store.NotApplied, Err: errTry}
			f.start()
			f.want(f.tries(order, returns(nil), "2s 3s dead"), errTry)
		},
		"a dead letter is not revived by a further try of the same delivery": func(f *tryFixture) {
			f.start()
			handler := &consumer.Handler[delivery]{One: func(context.Context, delivery) error {
				f.runs.Add(1)
				return dedup.Permanent(errTry)
			}}
			it := f.consumer.NewRoutedBatch(consumer.Route[delivery]{Topic: "orders", Handler: handler}, []delivery{order}).Items[0]
			for _, want := range []consumer.Action{consumer.Wait, consumer.DeadLetter} {
				f.store.claimFails.Store(false)
				f.store.failsAfterDeadLetter.Store(want == consumer.Wait)
				if got, _ := consumer.NewOneTry(f.consumer, f.delays).Try(f.ctx, it); got != want {
					f.Errorf("got the action %v, want %v", got, want)
				}
			}
			f.wantRuns(1)
		},
		"a key that the store rejects permanently goes back to the broker": func(f *tryFixture) {
			f.start()
			f.store.claimErr = store.ErrInvalid
			f.store.claimFails.Store(true)
			f.want(f.tries(delivery{keys: "A", deliveries: 2}, fails, "3s"), store.ErrInvalid)
		},
		"a last delivery waits for a busy key": func(f *tryFixture) {
			f.start()
			slow := func(context.Context) error { time.Sleep(time.Minute); return errTry }
			first := f.triesInBackground(order, slow, "2s")
			last := delivery{keys: "A", id: "1", last: true}
			f.want(f.tries(last, fails, "wait wait"), dedup.ErrBusy)
			f.want(<-first, errTry)
			f.want(f.tries(last, returns(nil), "ack"), nil)
		},
		"a redelivered dead letter is listed once and does not run": func(f *tryFixture) {
			f.start()
			f.want(f.tries(order, returns(dedup.Permanent(errTry)), "dead"), errTry)
			f.want(f.tries(redelivered, fails, "dead dead"), dedup.ErrDeadLettered)
			f.wantRuns(1)
			if got := strings.Count(f.log.String(), "dedup: moving a message to the dead-letter queue"); got != 1 {
				f.Errorf("got %d dead letters in the log, want 1", got)
			}
			f.wantOutcomes("dead-letter dead dead")
		},
		"runs that never report a result end in a dead letter": func(f *tryFixture) {
			f.start()
			f.store.settleFails.Store(true)
			for range 10 {
				_, _, _ = f.try(redelivered, fails) // Only the number of runs matters.
				time.Sleep(time.Minute)
			}
			f.store.settleFails.Store(false)
			f.want(f.tries(redelivered, fails, "dead"), dedup.ErrDeadLettered)
			f.wantRuns(4)
			f.want(f.tries(order, returns(nil), "ack"), nil)
		},
		"two messages of one key have their own attempts": func(f *tryFixture) {
			f.start()
			for _, want := range []string{"2s", "3s", "dead", "dead"} {
				for _, id := range []string{"1", "2"} {
					_ = f.tries(delivery{keys: "A", id: id, redelivered: true}, fails, want)
				}
			}
			f.wantRuns(6)
		},
		"a dead letter that is moved back gets all attempts, and with a new ID also as a redelivery": func(f *tryFixture) {
			f.start()
			m := delivery{keys: "A", id: "1"}
			f.want(f.tries(m, fails, "2s 3s dead 2s 3s dead"), errTry)
			m.id = "2"
			m.redelivered = true
			f.want(f.tries(m, fails, "2s 3s dead"), errTry)
			f.wantRuns(9)
		},
		"no delay outlasts the count": func(f *tryFixture) {
			f.options.Policy.AttemptRetention = 10 * time.Minute
			f.options.Policy.Lease = time.Minute
			f.start()
			f.want(f.tries(order, returns(dedup.RetryAfter(errTry, time.Hour)), "9m0s 9m0s dead"), errTry)
		},
		"a failed transaction is counted if the store responds within CallTimeout": func(f *tryFixture) {
			f.options.Guard.CallTimeout = 10 * time.Second
			f.store.claimTime = 5 * time.Second
			f.inTx = true
			f.start()
			f.want(f.tries(order, fails, "2s 3s"), errTry)
		},
		"a dead letter that cannot be recorded is redelivered": func(f *tryFixture) {
			f.delays = nil
			f.start()
			f.store.settleFails.Store(true)
			f.wantText(f.tries(order, fails, "wait"), "update the attempt count")
		},
		"a busy key uses no attempt": func(f *tryFixture) {
			f.start()
			slow := func(context.Context) error { time.Sleep(time.Minute); return errTry }
			first := f.triesInBackground(order, slow, "2s")
			f.want(f.tries(redelivered, fails, "wait wait wait wait"), dedup.ErrBusy)
			f.want(<-first, errTry)
			f.want(f.tries(redelivered, fails, "3s dead"), errTry)
		},
		"a lost lease and a shutdown use no attempt": func(f *tryFixture) {
			stop := f.start()
			f.store.renewFails.Store(true)
			f.want(f.tries(order, untilCanceled, "wait wait wait wait"), dedup.ErrLeaseLost)
			f.store.renewFails.Store(false)
			running := f.triesInBackground(order, untilCanceled, "wait")
			stop()
			f.want(<-running, dedup.ErrDraining)
			f.start()
			f.want(f.tries(order, fails, "2s 3s dead"), errTry)
		},
		"a success is not acknowledged before it is recorded": func(f *tryFixture) {
			f.start()
			f.store.settleFails.Store(true)
			if action, _, err := f.try(order, returns(nil)); action != consumer.Wait {
				f.Errorf("got %v and %v, want another delivery", action, err)
			}
			f.store.settleFails.Store(false)
			time.Sleep(time.Minute)
			f.want(f.tries(redelivered, fails, "ack"), nil)
		},
		"messages without key and ID are counted but never skipped": func(f *tryFixture) {
			f.options.MissingKey = key.MissingRun
			f.start()
			f.want(f.tries(delivery{}, fails, "2s 3s dead 2s 3s dead"), errTry)
			f.want(f.tries(delivery{}, returns(nil), "ack ack"), nil)
			f.wantRuns(8)
		},
		"in shadow mode every failure is counted, and a duplicate runs": func(f *tryFixture) {
			f.options.Policy.Mode = dedup.Shadow
			f.start()
			m := delivery{keys: "A", id: "1"}
			f.want(f.tries(m, fails, "2s 3s dead 2s"), errTry)
			f.want(f.tries(m, returns(nil), "ack ack"), nil)
			f.wantRuns(6)
		},
		"a failure in shadow mode does not wait for the store": func(f *tryFixture) {
			f.options.Policy.Mode = dedup.Shadow
			f.failsInOutage()
		},
		"a failure of an unprotected run does not wait for the store": func(f *tryFixture) {
			f.options.Policy.OnStoreDown = dedup.RunUnprotected
			f.failsInOutage()
		},
		"a message that cannot be decoded uses up its attempts": func(f *tryFixture) {
			f.start()
			f.want(f.tries(delivery{id: "1", err: consumer.ErrCompressed}, fails, "2s 3s dead"), consumer.ErrCompressed)
			f.wantRuns(0)
		},
		"a body that cannot be parsed is a dead letter": func(f *tryFixture) {
			f.options.Key = key.JSON("no")
			f.options.Topics = []key.Topic{{Name: "retried", MissingKey: key.MissingRetry}}
			f.start()
			f.wantText(f.tries(delivery{body: "<"}, fails, "dead"), "no business key")
			f.wantText(f.tries(delivery{topic: "retried"}, fails, "2s 3s dead 2s"), "no business key")
			f.wantRuns(0)
		},
		"another message with another fingerprint does not resume the steps": func(f *tryFixture) {
			f.options.Topics = []key.Topic{{Name: "orders", Fingerprint: key.JSON("amount")}}
			f.start()
			m := delivery{keys: "A", body: `{"amount":1}`}
			f.want(f.tries(m, func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
				f.want(err, nil)
				return errTry
			}, "2s"), errTry)
			m.body = `{"amount":2}`
			f.want(f.tries(m, fails, "dead"), dedup.ErrConflict)
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newTryFixture(t)) }) })
	}
}

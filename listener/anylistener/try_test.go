//go:build go1.26

package anylistener_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// tryFixture is a fixture with a TryListener.
type tryFixture struct {
	*fixture
	*anylistener.TryListener
}

func (f *tryFixture) create() {
	var err error
	f.TryListener, err = anylistener.NewTryListener("billing", f.store, f.options)
	f.want(err, nil)
}

func (f *tryFixture) run() (stop func() error) { return f.runWith(f.TryListener.Run) }

func (f *tryFixture) start() (stop func() error) {
	f.create()
	return f.run()
}

// tries calls Try once for each word of want, which is "ack", "dead" or a delay, and returns the last error.
func (f *tryFixture) tries(m anylistener.Delivery, h func(context.Context) error, want string) (cause error) {
	f.Helper()
	var answers []string
	for range strings.Fields(want) {
		r := f.Try(f.Context(), m, func(ctx context.Context) error { f.runs.Add(1); return h(ctx) })
		switch {
		case r == anylistener.Result{Action: anylistener.Ack}:
			answers = append(answers, "ack")
		case r.Action == anylistener.Ack, r.Err == nil:
			answers = append(answers, fmt.Sprint(r))
		case r.Action == anylistener.DeadLetter:
			answers = append(answers, "dead")
		default:
			answers = append(answers, r.Delay.String())
		}
		cause = r.Err
		time.Sleep(max(r.Delay, time.Second))
	}
	if got := strings.Join(answers, " "); got != want {
		f.Errorf("got %q and %v, want %q", got, cause, want)
	}
	return cause
}

func (f *tryFixture) wantText(err error, text string) {
	f.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		f.Errorf("got %v, want an error with %q", err, text)
	}
}

// slowClaims is a store whose claims take 5 seconds. It runs transaction handlers without a transaction.
type slowClaims struct{ *faultyStore }

func (s slowClaims) Claim(ctx context.Context, claims []store.Claim) {
	time.Sleep(5 * time.Second)
	s.faultyStore.Claim(ctx, claims)
}

func (slowClaims) Transact(
	ctx context.Context, _ store.TxRequest, do func(context.Context, *sql.Tx, int) error,
) (store.ClaimResult, error) {
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, do(ctx, nil, 1)
}

func (slowClaims) TransactBatch(context.Context, []store.TxRequest, func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	return nil, errors.ErrUnsupported
}

func (slowClaims) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func delivery(id string) anylistener.Delivery { return anylistener.Delivery{Message: order(id)} }

func TestTheZeroResultAsksForAnotherDelivery(t *testing.T) {
	if got := (anylistener.Result{}).Action; got != anylistener.Redeliver {
		t.Errorf("got %v, want %v", got, anylistener.Redeliver)
	}
}

func TestTry(t *testing.T) {
	fails := returns(errTry)
	redelivered := anylistener.Delivery{Message: order("A"), Redelivered: true}
	for name, test := range map[string]func(*tryFixture){
		"the count survives restarts and new headers": func(f *tryFixture) {
			for _, want := range []string{"2s", "3s", "dead"} {
				stop := f.start()
				m := anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Key: "A", Headers: map[string]string{"x-death": want}}}
				f.want(f.tries(m, fails, want), errTry)
				f.want(stop(), nil)
			}
			f.wantOutcomes("failed failed dead")
		},
		"MaxAttempts repeats the last pause, and RetryAfter raises one": func(f *tryFixture) {
			f.options.Policy.MaxAttempts = 5
			f.start()
			f.want(f.tries(delivery("A"), returns(dedup.RetryAfter(errTry, 9*time.Second)), "9s"), errTry)
			f.want(f.tries(delivery("A"), func(context.Context) error { panic(errTry) }, "3s 3s 3s dead"), errTry)
		},
		"a redelivered dead letter is listed once and does not run": func(f *tryFixture) {
			stop := f.start()
			f.want(f.tries(delivery("A"), returns(dedup.Permanent(errTry)), "dead"), errTry)
			f.want(f.tries(redelivered, fails, "dead dead"), dedup.ErrDeadLettered)
			f.want(stop(), nil)
			f.wantCounts(1, 0)
			if got := strings.Count(f.log.String(), "dedup: a message goes to the dead-letter queue"); got != 1 {
				f.Errorf("got %d dead letters in the log, want 1", got)
			}
			f.wantOutcomes("dead dead dead")
		},
		"runs that never report a result end in a dead letter": func(f *tryFixture) {
			f.start()
			f.store.settleFails.Store(true)
			for range 10 {
				f.Try(f.Context(), redelivered, func(context.Context) error { f.runs.Add(1); return errTry })
				time.Sleep(time.Minute)
			}
			f.store.settleFails.Store(false)
			f.want(f.tries(redelivered, fails, "dead"), dedup.ErrDeadLettered)
			f.wantCounts(4, 0)
			f.want(f.tries(delivery("A"), returns(nil), "ack"), nil)
		},
		"two messages of one key have their own attempts": func(f *tryFixture) {
			f.start()
			for _, want := range []string{"2s", "3s", "dead", "dead"} {
				for _, id := range []string{"1", "2"} {
					_ = f.tries(anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Key: "A", ID: id}, Redelivered: true}, fails, want)
				}
			}
			f.wantCounts(6, 0)
		},
		"a dead letter that is moved back gets all attempts, and with a new ID also as a redelivery": func(f *tryFixture) {
			f.start()
			m := anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Key: "A", ID: "1"}}
			f.want(f.tries(m, fails, "2s 3s dead 2s 3s dead"), errTry)
			m.ID = "2"
			m.Redelivered = true
			f.want(f.tries(m, fails, "2s 3s dead"), errTry)
			f.wantCounts(9, 0)
		},
		"no delay outlasts the count": func(f *tryFixture) {
			f.options.Policy.AttemptRetention = 10 * time.Minute
			f.options.Policy.Lease = time.Minute
			f.start()
			f.want(f.tries(delivery("A"), returns(dedup.RetryAfter(errTry, time.Hour)), "9m0s 9m0s dead"), errTry)
			f.options.Retries = []time.Duration{time.Hour}
			_, err := anylistener.NewTryListener("billing", f.store, f.options)
			f.wantText(err, "AttemptRetention")
		},
		"the changes of a failed handler are undone": func(f *tryFixture) {
			f.start()
			m := anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Key: "A", Body: []byte("1")}}
			f.want(f.tries(m, func(context.Context) error { m.Body[0]++; return errTry }, "2s 3s dead"), errTry)
		},
		"a failed transaction is counted if the store answers within CallTimeout": func(f *tryFixture) {
			f.options.Guard.CallTimeout = 10 * time.Second
			l, err := anylistener.NewTryListener("billing", slowClaims{f.store}, f.options)
			f.want(err, nil)
			f.want(l.Start(f.Context(), nil), nil)
			for _, want := range f.options.Retries {
				r := l.TryTx(f.Context(), delivery("A"), func(context.Context, *sql.Tx) error { return errTry })
				if r.Delay != want {
					f.Errorf("got %+v, want a delay of %v", r, want)
				}
				time.Sleep(r.Delay)
			}
			f.want(l.Close(), nil)
		},
		"a dead letter that cannot be recorded comes again": func(f *tryFixture) {
			f.options.Retries = []time.Duration{}
			f.start()
			f.store.settleFails.Store(true)
			f.wantText(f.tries(delivery("A"), fails, "1s"), "update the attempts")
		},
		"a busy key uses no attempt": func(f *tryFixture) {
			f.start()
			first := background(func() error {
				return f.tries(delivery("A"), func(context.Context) error { time.Sleep(time.Minute); return errTry }, "2s")
			})
			synctest.Wait()
			f.want(f.tries(redelivered, fails, "1s 1s 1s 1s"), dedup.ErrBusy)
			f.want(<-first, errTry)
			f.want(f.tries(redelivered, fails, "3s dead"), errTry)
		},
		"a lost lease and a shutdown use no attempt": func(f *tryFixture) {
			stop := f.start()
			f.store.renewFails.Store(true)
			f.want(f.tries(delivery("A"), takes(time.Hour), "1s 1s 1s 1s"), dedup.ErrLeaseLost)
			f.store.renewFails.Store(false)
			running := background(func() error { return f.tries(delivery("A"), takes(time.Hour), "1s") })
			synctest.Wait()
			f.want(stop(), dedup.ErrDraining)
			f.want(<-running, dedup.ErrDraining)
			f.start()
			f.want(f.tries(delivery("A"), fails, "2s 3s dead"), errTry)
		},
		"a success is not acknowledged before it is recorded": func(f *tryFixture) {
			f.start()
			f.store.settleFails.Store(true)
			if r := f.Try(f.Context(), delivery("A"), returns(nil)); r.Action != anylistener.Redeliver {
				f.Errorf("got %+v, want another delivery", r)
			}
			f.store.settleFails.Store(false)
			time.Sleep(time.Minute)
			f.want(f.tries(redelivered, fails, "ack"), nil)
		},
		"messages without key and ID are counted but never skipped": func(f *tryFixture) {
			f.start()
			f.want(f.tries(delivery(""), fails, "2s 3s dead 2s 3s dead"), errTry)
			f.want(f.tries(delivery(""), returns(nil), "ack ack"), nil)
			f.wantCounts(8, 0)
		},
		"a body that cannot be parsed is a dead letter": func(f *tryFixture) {
			f.options.Key = key.JSON("no")
			f.options.Topics = []key.Topic{{Name: "retried", MissingKey: key.MissingRetry}}
			f.start()
			f.wantText(f.tries(anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Body: []byte("<")}}, fails, "dead"), "no business key")
			f.wantText(f.tries(anylistener.Delivery{Message: anylistener.Message{Topic: "retried"}}, fails, "2s 3s dead 2s"), "no business key")
			f.wantCounts(0, 0)
		},
		"an equal body with another fingerprint does not resume the steps": func(f *tryFixture) {
			f.options.Topics = []key.Topic{{Name: "orders", Fingerprint: key.Property("amount")}}
			f.start()
			m := anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Key: "A", Headers: map[string]string{"amount": "1"}}}
			f.want(f.tries(m, func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
				f.want(err, nil)
				return errTry
			}, "2s"), errTry)
			m.Headers["amount"] = "2"
			f.want(f.tries(m, fails, "dead"), dedup.ErrConflict)
		},
		"KeepAlive is called during a slow run, also after a panic, and never later": func(f *tryFixture) {
			f.start()
			var calls atomic.Int64
			m := delivery("A")
			m.KeepAlive = func() error { time.Sleep(2 * time.Second); calls.Add(1); panic(errTry) }
			f.want(f.Try(f.Context(), m, takes(13*time.Second)).Err, nil)
			atReturn := calls.Load()
			f.want(f.tries(m, fails, "ack"), nil)
			time.Sleep(time.Minute)
			if atReturn != 2 || calls.Load() != 2 {
				f.Errorf("got %d calls and later %d, want 2", atReturn, calls.Load())
			}
			f.wantLog("KeepAlive has failed")
		},
		"a handler that hangs gives up its message": func(f *tryFixture) {
			f.start()
			calls := 0
			m := delivery("A")
			m.KeepAlive = func() error { calls++; return nil }
			m.KeepAliveInterval = time.Minute
			f.want(f.tries(m, func(context.Context) error { time.Sleep(13 * time.Minute); return errTry }, "2s"), errTry)
			if calls != 11 {
				f.Errorf("got %d calls, want 11", calls)
			}
		},
		"nothing runs before or after Run": func(f *tryFixture) {
			f.create()
			early := background(func() error { return f.tries(delivery("A"), returns(nil), "ack") })
			synctest.Wait()
			f.wantCounts(0, 0)
			stop := f.run()
			f.want(<-early, nil)
			f.want(stop(), nil)
			f.want(f.tries(delivery("B"), fails, "1s"), dedup.ErrDraining)
		},
		"a wrong argument ends Run": func(f *tryFixture) {
			endsRun := func(text string, call func() error) {
				stop := f.start()
				<-f.Ready()
				f.wantText(call(), text)
				f.wantText(stop(), text)
			}
			endsRun("KeepAliveInterval", func() error {
				return f.tries(anylistener.Delivery{Message: anylistener.Message{Topic: "orders"}, KeepAliveInterval: 1}, fails, "1s")
			})
			endsRun("no transactions", func() error {
				return f.TryTx(f.Context(), delivery("A"), func(context.Context, *sql.Tx) error { return nil }).Err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &tryFixture{fixture: newFixture(t)}
				f.options.Retries = []time.Duration{2 * time.Second, 3 * time.Second}
				test(f)
			})
		})
	}
}

// BenchmarkTry measures a message that succeeds, with the store in memory.
func BenchmarkTry(b *testing.B) {
	for _, name := range []string{"plain", "with KeepAlive"} {
		b.Run(name, func(b *testing.B) {
			records, err := memstore.New(memstore.Options{})
			if err != nil {
				b.Fatal(err)
			}
			o := anylistener.Options{Key: key.Keys()}
			m := anylistener.Delivery{Message: anylistener.Message{Topic: "orders", Body: make([]byte, 200)}}
			if name == "with KeepAlive" {
				m.KeepAlive = func() error { return nil }
			}
			l, err := anylistener.NewTryListener("billing", records, o)
			if err != nil {
				b.Fatal(err)
			}
			succeeds := returns(nil)
			b.ReportAllocs()
			err = l.Run(b.Context(), func(ctx context.Context) (err error) {
				for i := 0; err == nil && b.Loop(); i++ {
					m.Key = strconv.Itoa(i)
					m.ID = m.Key
					err = l.Try(ctx, m, succeeds).Err
				}
				return err
			})
			if err != nil {
				b.Fatal(err)
			}
		})
	}
}

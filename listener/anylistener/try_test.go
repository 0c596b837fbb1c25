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

// tries calls Try once for each word of want, which is "ack", "dead" or a delay, and returns the last error.
func (f *fixture) tries(m anylistener.Message, h func(context.Context) error, want string) (cause error) {
	f.Helper()
	var answers []string
	for range strings.Fields(want) {
		r := f.Try(f.Context(), m, func(ctx context.Context) error { f.runs.Add(1); return h(ctx) })
		switch {
		case r == anylistener.Result{Ack: true}:
			answers = append(answers, "ack")
		case r.Ack, r.Err == nil:
			answers = append(answers, fmt.Sprint(r))
		case r.DeadLetter:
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

func (f *fixture) wantText(err error, text string) {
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

func TestTry(t *testing.T) {
	fails := returns(errTry)
	redelivered := anylistener.Message{Topic: "orders", Key: "A", Redelivered: true}
	for name, test := range map[string]func(*fixture){
		"the count survives restarts and new headers": func(f *fixture) {
			for _, want := range []string{"2s", "3s", "dead"} {
				stop := f.start()
				m := anylistener.Message{Topic: "orders", Key: "A", Headers: map[string]string{"x-death": want}}
				f.want(f.tries(m, fails, want), errTry)
				f.want(stop(), nil)
			}
		},
		"MaxAttempts repeats the last pause, and RetryAfter raises one": func(f *fixture) {
			f.options.Policy.MaxAttempts = 5
			f.start()
			f.want(f.tries(order("A"), returns(dedup.RetryAfter(errTry, 9*time.Second)), "9s"), errTry)
			f.want(f.tries(order("A"), func(context.Context) error { panic(errTry) }, "3s 3s 3s dead"), errTry)
		},
		"a redelivered dead letter is reported once and does not run": func(f *fixture) {
			stop := f.start()
			f.want(f.tries(order("A"), returns(dedup.Permanent(errTry)), "dead"), errTry)
			f.want(f.tries(redelivered, fails, "dead dead"), dedup.ErrDeadLettered)
			f.want(stop(), nil)
			f.wantCounts(1, 0)
			if got := strings.Count(f.log.String(), "dedup: a message goes to the dead-letter queue"); got != 1 {
				f.Errorf("got %d dead letters in the log, want 1", got)
			}
		},
		"runs that never report a result end in a dead letter": func(f *fixture) {
			f.start()
			f.store.settleFails.Store(true)
			for range 10 {
				f.Try(f.Context(), redelivered, func(context.Context) error { f.runs.Add(1); return errTry })
				time.Sleep(time.Minute)
			}
			f.store.settleFails.Store(false)
			f.want(f.tries(redelivered, fails, "dead"), dedup.ErrDeadLettered)
			f.wantCounts(4, 0)
			f.want(f.tries(order("A"), returns(nil), "ack"), nil)
		},
		"two messages of one key have their own attempts": func(f *fixture) {
			f.start()
			for _, want := range []string{"2s", "3s", "dead", "dead"} {
				for _, id := range []string{"1", "2"} {
					_ = f.tries(anylistener.Message{Topic: "orders", Key: "A", ID: id, Redelivered: true}, fails, want)
				}
			}
			f.wantCounts(6, 0)
		},
		"a dead letter that is moved back gets all attempts, and with a new ID also as a redelivery": func(f *fixture) {
			f.start()
			m := anylistener.Message{Topic: "orders", Key: "A", ID: "1"}
			f.want(f.tries(m, fails, "2s 3s dead 2s 3s dead"), errTry)
			m.ID = "2"
			m.Redelivered = true
			f.want(f.tries(m, fails, "2s 3s dead"), errTry)
			f.wantCounts(9, 0)
		},
		"no delay outlasts the count": func(f *fixture) {
			f.options.Policy.AttemptRetention = 10 * time.Minute
			f.options.Policy.Lease = time.Minute
			f.start()
			f.want(f.tries(order("A"), returns(dedup.RetryAfter(errTry, time.Hour)), "9m0s 9m0s dead"), errTry)
			f.options.Retries = []time.Duration{time.Hour}
			_, err := anylistener.New("billing", f.store, f.options)
			f.wantText(err, "AttemptRetention")
		},
		"the changes of a failed handler are undone": func(f *fixture) {
			f.start()
			m := anylistener.Message{Topic: "orders", Key: "A", Body: []byte("1")}
			f.want(f.tries(m, func(context.Context) error { m.Body[0]++; return errTry }, "2s 3s dead"), errTry)
		},
		"a failed transaction is counted if the store answers within CallTimeout": func(f *fixture) {
			f.options.Guard.CallTimeout = 10 * time.Second
			l, err := anylistener.New("billing", slowClaims{f.store}, f.options)
			f.want(err, nil)
			f.want(l.Start(f.Context(), nil), nil)
			for _, want := range f.options.Retries {
				r := l.TryTx(f.Context(), order("A"), func(context.Context, *sql.Tx) error { return errTry })
				if r.Delay != want {
					f.Errorf("got %+v, want a delay of %v", r, want)
				}
				time.Sleep(r.Delay)
			}
			f.want(l.Close(), nil)
		},
		"a dead letter that cannot be recorded comes again": func(f *fixture) {
			f.options.Retries = []time.Duration{}
			f.start()
			f.store.settleFails.Store(true)
			f.wantText(f.tries(order("A"), fails, "1s"), "update the attempts")
		},
		"a busy key uses no attempt": func(f *fixture) {
			f.start()
			first := background(func() error {
				return f.tries(order("A"), func(context.Context) error { time.Sleep(time.Minute); return errTry }, "2s")
			})
			synctest.Wait()
			f.want(f.tries(redelivered, fails, "1s 1s 1s 1s"), dedup.ErrBusy)
			f.want(<-first, errTry)
			f.want(f.tries(redelivered, fails, "3s dead"), errTry)
		},
		"a lost lease and a shutdown use no attempt": func(f *fixture) {
			stop := f.start()
			f.store.renewFails.Store(true)
			f.want(f.tries(order("A"), takes(time.Hour), "1s 1s 1s 1s"), dedup.ErrLeaseLost)
			f.store.renewFails.Store(false)
			running := background(func() error { return f.tries(order("A"), takes(time.Hour), "1s") })
			synctest.Wait()
			f.want(stop(), dedup.ErrDraining)
			f.want(<-running, dedup.ErrDraining)
			f.start()
			f.want(f.tries(order("A"), fails, "2s 3s dead"), errTry)
		},
		"a success is not acknowledged before it is recorded": func(f *fixture) {
			f.start()
			f.store.settleFails.Store(true)
			if r := f.Try(f.Context(), order("A"), returns(nil)); r.Ack || r.DeadLetter {
				f.Errorf("got %+v, want another delivery", r)
			}
			f.store.settleFails.Store(false)
			time.Sleep(time.Minute)
			f.want(f.tries(redelivered, fails, "ack"), nil)
		},
		"messages without key and ID are counted but never skipped": func(f *fixture) {
			f.start()
			f.want(f.tries(order(""), fails, "2s 3s dead 2s 3s dead"), errTry)
			f.want(f.tries(order(""), returns(nil), "ack ack"), nil)
			f.wantCounts(8, 0)
		},
		"a body that cannot be parsed is a dead letter": func(f *fixture) {
			f.options.Key = key.JSON("no")
			f.options.Topics = []key.Topic{{Name: "retried", MissingKey: key.MissingRetry}}
			f.start()
			f.wantText(f.tries(anylistener.Message{Topic: "orders", Body: []byte("<")}, fails, "dead"), "no business key")
			f.wantText(f.tries(anylistener.Message{Topic: "retried"}, fails, "2s 3s dead 2s"), "no business key")
			f.wantCounts(0, 0)
		},
		"an equal body with another fingerprint does not resume the steps": func(f *fixture) {
			f.options.Topics = []key.Topic{{Name: "orders", Fingerprint: key.Property("amount")}}
			f.start()
			m := anylistener.Message{Topic: "orders", Key: "A", Headers: map[string]string{"amount": "1"}}
			f.want(f.tries(m, func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
				f.want(err, nil)
				return errTry
			}, "2s"), errTry)
			m.Headers["amount"] = "2"
			f.want(f.tries(m, fails, "dead"), dedup.ErrConflict)
		},
		"KeepAlive is called during a slow run, also after a panic, and never later": func(f *fixture) {
			f.start()
			var calls atomic.Int64
			m := order("A")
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
		"a handler that hangs gives up its message": func(f *fixture) {
			f.start()
			calls := 0
			m := order("A")
			m.KeepAlive = func() error { calls++; return nil }
			m.KeepAliveInterval = time.Minute
			f.want(f.tries(m, func(context.Context) error { time.Sleep(13 * time.Minute); return errTry }, "2s"), errTry)
			if calls != 11 {
				f.Errorf("got %d calls, want 11", calls)
			}
		},
		"nothing runs before or after Run": func(f *fixture) {
			f.create()
			early := background(func() error { return f.tries(order("A"), returns(nil), "ack") })
			synctest.Wait()
			f.wantCounts(0, 0)
			stop := f.run()
			f.want(<-early, nil)
			f.want(stop(), nil)
			f.want(f.tries(order("B"), fails, "1s"), dedup.ErrDraining)
		},
		"settings and calls that do not fit are refused": func(f *fixture) {
			endsRun := func(text string, call func() error) {
				stop := f.start()
				<-f.Ready()
				f.wantText(call(), text)
				f.wantText(stop(), text)
			}
			endsRun("call Try", func() error { return f.Handle(f.Context(), order("A"), fails) })
			endsRun("KeepAliveInterval", func() error {
				return f.tries(anylistener.Message{Topic: "orders", KeepAliveInterval: 1}, fails, "1s")
			})
			endsRun("no transactions", func() error {
				return f.TryTx(f.Context(), order("A"), func(context.Context, *sql.Tx) error { return nil }).Err
			})
			f.options.DeadLetter = func(context.Context, anylistener.Message, error) error { return nil }
			_, err := anylistener.New("billing", struct{ store.Store }{f.store}, f.options)
			f.wantText(err, "DeadLetter is never called")
			f.wantText(err, "store.Inspector")
			f.options.OneTry = false
			endsRun("OneTry is not set", func() error { return f.tries(order("A"), fails, "1s") })
			endsRun("only for Try", func() error { return f.Handle(f.Context(), redelivered, fails) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t)
				f.options.OneTry = true
				f.options.DeadLetter = nil
				f.options.Retries = []time.Duration{2 * time.Second, 3 * time.Second}
				test(f)
			})
		})
	}
}

// BenchmarkNewMessage compares the calls for a message that succeeds, with the store in memory.
func BenchmarkNewMessage(b *testing.B) {
	for _, name := range []string{"Handle", "Try", "Try with KeepAlive"} {
		b.Run(name, func(b *testing.B) {
			records, err := memstore.New(memstore.Options{})
			if err != nil {
				b.Fatal(err)
			}
			o := anylistener.Options{Key: key.Keys(), OneTry: name != "Handle"}
			m := anylistener.Message{Topic: "orders", Body: make([]byte, 200)}
			switch name {
			case "Handle":
				o.DeadLetter = func(context.Context, anylistener.Message, error) error { return nil }
			case "Try with KeepAlive":
				m.KeepAlive = func() error { return nil }
			}
			l, err := anylistener.New("billing", records, o)
			if err != nil {
				b.Fatal(err)
			}
			succeeds := returns(nil)
			b.ReportAllocs()
			err = l.Run(b.Context(), func(ctx context.Context) (err error) {
				for i := 0; err == nil && b.Loop(); i++ {
					m.Key = strconv.Itoa(i)
					m.ID = m.Key
					if o.OneTry {
						err = l.Try(ctx, m, succeeds).Err
					} else {
						err = l.Handle(ctx, m, succeeds)
					}
				}
				return err
			})
			if err != nil {
				b.Fatal(err)
			}
		})
	}
}

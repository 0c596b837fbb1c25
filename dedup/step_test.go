package dedup_test

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/big"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var errStoreDown = &store.Error{Driver: "test", Class: store.NotApplied, Err: errors.New("down")}

// stepStore is a store in memory whose step calls can fail. Its transactions hold no data; the real databases have
// tests of their own.
type stepStore struct {
	*memstore.Store
	store.Transactor // nil: only TransactStep is called

	downUntil    time.Time // renewals, loads and saves fail until then
	loads, saves int
	saveTime     time.Duration
	commit       func(save func() error) error // replaces the commit of a step's transaction

	rejectsClaims bool
}

func (s *stepStore) Claim(ctx context.Context, claims []store.Claim) {
	if !s.rejectsClaims {
		s.Store.Claim(ctx, claims)
	}
}

func (s *stepStore) down() bool { return time.Now().Before(s.downUntil) }

func (s *stepStore) Renew(ctx context.Context, renewals []store.Renewal) {
	if !s.down() {
		s.Store.Renew(ctx, renewals)
	}
}

func (s *stepStore) LoadSteps(ctx context.Context, k store.Key, t store.Owner) (store.Steps, error) {
	s.loads++
	if s.down() {
		return "", errStoreDown
	}
	return s.Store.LoadSteps(ctx, k, t)
}

func (s *stepStore) SaveSteps(ctx context.Context, k store.Key, t store.Owner, steps store.Steps) error {
	s.saves++
	time.Sleep(s.saveTime)
	if s.down() {
		return errStoreDown
	}
	return s.Store.SaveSteps(ctx, k, t, steps)
}

func (s *stepStore) TransactStep(ctx context.Context, k store.Key, t store.Owner,
	do func(context.Context, *sql.Tx) (store.Steps, error)) error {
	if s.down() {
		return errStoreDown
	}
	steps, err := do(ctx, nil)
	if err != nil || steps == "" {
		return err
	}
	save := func() error { return s.SaveSteps(ctx, k, t, steps) }
	if s.commit != nil {
		return s.commit(save)
	}
	return save()
}

// order delivers one key again and again, and notes which steps were called.
type order struct {
	*fixture
	t      *testing.T
	db     *stepStore
	policy dedup.Policy

	mu    sync.Mutex
	calls []string
}

func withOrder(t *testing.T, test func(o *order)) {
	synctest.Test(t, func(t *testing.T) {
		o := &order{t: t, db: &stepStore{}}
		o.fixture = newFixture(t, func(s store.Store) store.Store {
			o.db.Store = s.(*memstore.Store)
			return o.db
		})
		test(o)
	})
}

func (o *order) run(handler func(context.Context) error) dedup.Result {
	return o.Deliver(o.t.Context(), dedup.Delivery{Key: key("1"), Policy: o.policy}, handler)
}

func (o *order) wantCalls(names ...string) {
	o.t.Helper()
	if !slices.Equal(o.calls, names) {
		o.t.Errorf("calls: got %q, want %q", o.calls, names)
	}
}

type stepFunc = func(context.Context) (any, error)

// stepCaller is Step, StepOnce or StepTx for a result of any type.
type stepCaller = func(context.Context, string, stepFunc) (any, error)

func stepTx(ctx context.Context, name string, fn stepFunc) (any, error) {
	return dedup.StepTx(ctx, name, func(ctx context.Context, _ *sql.Tx) (any, error) { return fn(ctx) })
}

var stepKinds = map[string]stepCaller{"Step": dedup.Step[any], "StepOnce": dedup.StepOnce[any], "StepTx": stepTx}

// eachKind runs a test for Step, StepOnce and StepTx.
func eachKind(t *testing.T, test func(o *order, kind string, step stepCaller)) {
	for kind, step := range stepKinds {
		t.Run(kind, func(t *testing.T) { withOrder(t, func(o *order) { test(o, kind, step) }) })
	}
}

// call runs a step whose function records the call and then returns value and err.
func (o *order) call(ctx context.Context, step stepCaller, name string, value any, err error) (any, error) {
	return step(ctx, name, func(context.Context) (any, error) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.calls = append(o.calls, name)
		return value, err
	})
}

// ok runs one successful step for each name, and stops at the first error.
func (o *order) ok(ctx context.Context, step stepCaller, names ...string) error {
	for _, name := range names {
		if _, err := o.call(ctx, step, name, name, nil); err != nil {
			return err
		}
	}
	return nil
}

// wantStepError checks that an error names a step and has the given words.
func wantStepError(t *testing.T, err error, name, words string) {
	t.Helper()
	if text := fmt.Sprint(err); !strings.Contains(text, fmt.Sprintf("step %q", name)) || !strings.Contains(text, words) {
		t.Errorf("got %v, want an error of step %q with %q", err, name, words)
	}
}

func TestARetryGetsSavedResultsAndRunsOnlyTheRest(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		for attempt, failure := range []error{errBoom, errBoom, nil} {
			r := o.run(func(ctx context.Context) error {
				lock, err := o.call(ctx, step, "锁库存 #1", fmt.Sprint("lock\t\n", attempt), nil)
				if lock != "lock\t\n0" || err != nil {
					o.t.Errorf("attempt %d: got %q, %v; want the result of the first", attempt+1, lock, err)
				}
				_, err = o.call(ctx, dedup.Step[any], "insert", nil, failure)
				return err
			})
			if failure != nil {
				want(o.t, r, dedup.Failed, errBoom)
				wantStepError(o.t, r.Err, "insert", "boom")
			}
		}
		o.wantCalls("锁库存 #1", "insert", "insert", "insert")
		if record, _ := o.store.Get(o.t.Context(), key("1")); o.db.loads != 2 || record.Status != store.StatusDone {
			o.t.Errorf("got %d loads and %v, want one for each retry and done", o.db.loads, record.Status)
		}
	})
}

// Steps are found by name, so a retry may take another path or start its goroutines in another order.
func TestStepsMayRunConcurrentlyAndInAnotherOrder(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		for attempt := range 2 {
			o.run(func(ctx context.Context) error {
				var running sync.WaitGroup
				for i := range 10 + attempt {
					running.Go(func() {
						name := fmt.Sprint("item ", i)
						time.Sleep(time.Duration(i%3*(1-attempt)) * time.Millisecond)
						if got, err := o.call(ctx, step, name, name, nil); got != name {
							o.t.Errorf("%s: got %v, %v", name, got, err)
						}
					})
				}
				running.Wait()
				return errBoom
			})
		}
		if len(o.calls) != 11 {
			o.t.Errorf("got the calls %q, want 11 different ones", o.calls)
		}
	})
}

func TestPlainStepsDoNotWaitForEachOther(t *testing.T) {
	withOrder(t, func(o *order) {
		start := time.Now()
		o.run(func(ctx context.Context) error {
			var running sync.WaitGroup
			defer running.Wait()
			for _, name := range []string{"a", "b", "c"} {
				running.Go(func() {
					_, _ = dedup.Step(ctx, name, func(context.Context) (int, error) { time.Sleep(time.Second); return 0, nil })
				})
			}
			return nil
		})
		if took := time.Since(start); took != time.Second {
			o.t.Errorf("three steps of a second took %v, want 1s", took)
		}
	})
}

func wantSameInBothRuns[T any](t *testing.T, value, decoded T) {
	withOrder(t, func(o *order) {
		for run := range 2 {
			o.run(func(ctx context.Context) error {
				got, err := dedup.Step(ctx, "a", func(context.Context) (T, error) { return value, nil })
				if err != nil || !reflect.DeepEqual(got, decoded) {
					t.Errorf("%T in run %d: got %#v, %v; want %#v", value, run+1, got, err, decoded)
				}
				return errBoom
			})
		}
	})
}

func TestTheFirstRunGetsTheSameValueAsARetry(t *testing.T) {
	type lock struct{ ID, private string }
	wantSameInBothRuns(t, lock{"L1", "x"}, lock{ID: "L1"})
	wantSameInBothRuns[*lock](t, nil, nil)
	wantSameInBothRuns(t, struct{}{}, struct{}{})
	wantSameInBothRuns(t, []byte{0, 255, '\n'}, []byte{0, 255, '\n'})
	wantSameInBothRuns(t, json.RawMessage("{\n\t\"a\": 1}"), json.RawMessage(`{"a":1}`))
	wantSameInBothRuns[any](t, int64(math.MaxInt64), json.Number("9223372036854775807"))
	wantSameInBothRuns(t, *big.NewInt(7), *big.NewInt(7)) // its JSON methods have a pointer receiver
}

type panicsInJSON struct{}

func (panicsInJSON) MarshalJSON() ([]byte, error) { panic("no JSON") }

func TestAResultThatCannotBeSavedCausesNoSecondEffect(t *testing.T) {
	for words, value := range map[string]any{
		"16000 bytes": strings.Repeat("x", store.MaxSteps), "NaN": math.NaN(), "no JSON": panicsInJSON{},
	} {
		eachKind(t, func(o *order, kind string, step stepCaller) {
			handler := func(ctx context.Context) error {
				_, err := o.call(ctx, step, "big", value, nil)
				return err
			}
			r := o.run(handler)
			wantStepError(o.t, r.Err, "big", words)
			if lost := errors.Is(r.Err, dedup.ErrStepResultLost); r.Outcome != dedup.Dead || lost == (kind == "StepTx") {
				o.t.Errorf("got %v, want a permanent error, and a lost result unless the step is rolled back", r.Err)
			}
		})
		withOrder(t, func(o *order) {
			for range 2 {
				o.run(func(ctx context.Context) error {
					if _, err := o.call(ctx, dedup.Step[any], "big", value, nil); !errors.Is(err, dedup.ErrStepResultLost) {
						o.t.Errorf("got %v, want a lost result in every run", err)
					}
					return errBoom
				})
			}
			o.wantCalls("big")
		})
	}
}

type panicsInDecoding struct{}

func (*panicsInDecoding) UnmarshalJSON([]byte) error { panic("no JSON") }

func TestUndecodableResultIsLostImmediately(t *testing.T) {
	wantLost(t, struct{ Err error }{errBoom})
	wantLost(t, &struct{ OneOf fmt.Stringer }{time.Second})
	wantLost(t, panicsInDecoding{})
}

func wantLost[T any](t *testing.T, value T) {
	withOrder(t, func(o *order) {
		calls := 0
		fn := func(context.Context) (T, error) { calls++; return value, nil }
		o.db.commit = func(func() error) error { t.Errorf("%T: committed, want a rollback", value); return nil }
		for range 2 {
			want(o.t, o.run(func(ctx context.Context) error {
				_, plain := dedup.Step(ctx, "plain", fn)
				_, once := dedup.StepOnce(ctx, "once", fn)
				_, tx := dedup.StepTx(ctx, "tx", func(context.Context, *sql.Tx) (T, error) { return value, nil })
				if !errors.Is(plain, dedup.ErrStepResultLost) || !errors.Is(once, dedup.ErrStepResultLost) || !dedup.IsPermanent(tx) {
					t.Errorf("%T: got %v; %v; %v; want two lost results and a permanent error", value, plain, once, tx)
				}
				return errBoom
			}), dedup.Failed, errBoom)
		}
		if calls != 2 {
			t.Errorf("%T: got %d calls, want one for each step", value, calls)
		}
	})
}

func TestEveryStepThatRunsFitsIntoTheRecord(t *testing.T) {
	withOrder(t, func(o *order) {
		var mu sync.Mutex
		calls := map[string]int{}
		for range 2 {
			o.run(func(ctx context.Context) error {
				var running sync.WaitGroup
				for i := range 200 {
					running.Go(func() {
						name := fmt.Sprintf("%0150d", i)
						_, err := dedup.Step(ctx, name, func(context.Context) (string, error) {
							time.Sleep(time.Second)
							mu.Lock()
							defer mu.Unlock()
							calls[name]++
							return strings.Repeat("x", i), nil
						})
						if err != nil && !dedup.IsPermanent(err) {
							o.t.Errorf("got %v, want success or a permanent error", err)
						}
					})
				}
				running.Wait()
				return errBoom
			})
		}
		for name, n := range calls {
			if n != 1 || len(calls) == 200 {
				o.t.Fatalf("step %s ran %d times and %d steps ran; want once, and the last ones rejected", name, n, len(calls))
			}
		}
	})
}

func TestUndecodableResultFailsUntilTheTypeIsFixed(t *testing.T) {
	type before struct{ LockID string }
	type renamed struct{ Lock string }
	type extended struct{ LockID, Warehouse string }
	withOrder(t, func(o *order) {
		o.run(func(ctx context.Context) error {
			_, err := o.call(ctx, dedup.Step[any], "lock", before{"L1"}, nil)
			return errors.Join(err, errBoom)
		})
		for _, r := range []dedup.Result{o.run(replayAs[int](o.t)), o.run(replayAs[renamed](o.t))} {
			wantStepError(o.t, r.Err, "lock", "does not decode")
			if r.Outcome == dedup.Dead {
				o.t.Errorf("got the permanent error %v, want time for a deploy", r.Err)
			}
		}
		want(o.t, o.run(replayAs[extended](o.t)), dedup.Ran, nil)
	})
}

// replayAs returns a handler that asks for the saved result of the step "lock".
func replayAs[T any](t *testing.T) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := dedup.Step(ctx, "lock", func(ctx context.Context) (v T, _ error) { return v, mustNotRun(t)(ctx) })
		return err
	}
}

func TestAMisusedStepIsRejectedBeforeItRuns(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		t := o.t
		wantStepError(t, o.ok(t.Context(), step, "a"), "a", "in tests use Guard.Do")
		for range 2 {
			o.run(func(ctx context.Context) error {
				for _, name := range []string{"", "a\tb", "a\nb", "\xff", strings.Repeat("名", 67)} {
					wantStepError(t, o.ok(ctx, step, name), name, "1 to 200 printable bytes")
				}
				wantStepError(t, o.ok(ctx, step, "twice", "twice"), "twice", "already used")
				_, err := dedup.Step(ctx, "outer", func(ctx context.Context) (any, error) { return nil, o.ok(ctx, step, "inner") })
				wantStepError(t, err, "inner", `nested in step "outer"`)
				return errBoom
			})
		}
		var late context.Context
		o.run(func(ctx context.Context) error { late = context.WithoutCancel(ctx); return nil })
		wantStepError(t, o.ok(late, step, "late"), "late", "canceled")

		both := []dedup.Delivery{{Key: key("2")}, {Key: key("3")}}
		results := o.DeliverBatch(t.Context(), both, dedup.BatchOptions{
			BatchHandler: func(ctx context.Context, _ []int) error { return o.ok(ctx, step, "batch") },
		})
		wantStepError(t, results[0].Err, "batch", "batch handlers do not support steps")
		r := newLedger(t).deliver(t, short(), func(ctx context.Context) error { return o.ok(ctx, step, "in tx") })
		wantStepError(t, r.Err, "in tx", "StepTx")
		o.wantCalls("twice")
	})
}

func TestEachMessageOfABatchHasItsOwnSteps(t *testing.T) {
	withOrder(t, func(o *order) {
		for range 2 {
			o.DeliverBatch(o.t.Context(), []dedup.Delivery{{Key: key("1")}, {Key: key("2")}}, dedup.BatchOptions{
				Parallel: 1,
				Handler: func(ctx context.Context, i int) error {
					if got, err := o.call(ctx, dedup.Step[any], "a", fmt.Sprint(i), nil); got != fmt.Sprint(i) {
						o.t.Errorf("message %d: got %v, %v", i, got, err)
					}
					return errBoom
				},
			})
		}
		o.wantCalls("a", "a")
	})
}

func TestAFailedStepCanBeRepeatedInTheSameRun(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		want(o.t, o.run(func(ctx context.Context) error {
			for range 5000 { // more than would fit if each try left a trace in the record
				if _, err := o.call(ctx, step, "pay", nil, dedup.NotStarted(errBoom)); !errors.Is(err, errBoom) {
					return fmt.Errorf("got %v, want boom", err)
				}
			}
			return o.ok(ctx, step, "pay")
		}), dedup.Ran, nil)
	})
}

func TestAlreadyDoneEndsTheStepAndNotTheHandler(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		for range 2 {
			want(o.t, o.run(func(ctx context.Context) error {
				if got, err := o.call(ctx, step, "insert", "row 7", dedup.AlreadyDone(errBoom)); got != "row 7" {
					return fmt.Errorf("got %v, %v; want row 7", got, err)
				}
				return errBoom
			}), dedup.Failed, errBoom)
		}
		o.wantCalls("insert")
	})
}

func TestNotStartedAfterAStepKeepsTheStepAndCostsNoAttempt(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		o.policy.MaxAttempts = 1
		for range 3 {
			r := o.run(func(ctx context.Context) error {
				return errors.Join(o.ok(ctx, step, "lock"), dedup.NotStarted(errBoom))
			})
			if !errors.Is(r.Err, errBoom) {
				o.t.Fatalf("got %v, want boom", r.Err)
			}
		}
		o.wantCalls("lock")
	})
}

// slowRelease gives a handler's goroutines a second to save their steps before the claim ends.
type slowRelease struct{ store.Store }

func (s slowRelease) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(time.Second)
	s.Store.Settle(ctx, settlements)
}

func TestNotStartedKeepsAStepThatOutlivesItsHandler(t *testing.T) {
	withOrder(t, func(o *order) {
		o.fixture = newFixture(o.t, func(s store.Store) store.Store { return slowRelease{s} })
		want(o.t, o.run(func(ctx context.Context) error {
			go func() {
				_, _ = dedup.Step(ctx, "lock", func(context.Context) (int, error) { time.Sleep(2 * time.Millisecond); return 0, nil })
			}()
			time.Sleep(time.Millisecond)
			return dedup.NotStarted(errBoom)
		}), dedup.Failed, errBoom)
		want(o.t, o.run(func(ctx context.Context) error { return o.ok(ctx, dedup.Step[any], "lock") }), dedup.Ran, nil)
		o.wantCalls()
	})
}

// An errgroup cancels its context with the first error, and net/http returns that cause from a call that it has sent.
// A function that retries may join the errors of all its tries.
func TestStepOnceTrustsOnlyItsOwnNotStarted(t *testing.T) {
	notStarted := dedup.NotStarted(errBoom)
	for name, c := range map[string]struct {
		end   func(cause error) error
		calls int
	}{
		"the cause of its context": {func(cause error) error { return fmt.Errorf("post: %w", cause) }, 1},
		"one of two tries": {func(error) error {
			return errors.Join(context.DeadlineExceeded, dedup.NotStarted(errBoom))
		}, 1},
		"its own mark": {func(cause error) error { return fmt.Errorf("post: %w", dedup.NotStarted(cause)) }, 2},
	} {
		withOrder(t, func(o *order) {
			calls := 0
			for range 2 {
				o.run(func(ctx context.Context) error {
					ctx, cancel := context.WithCancelCause(ctx)
					defer cancel(nil)
					_, err := dedup.StepOnce(ctx, "pay", func(ctx context.Context) (any, error) {
						calls++
						cancel(fmt.Errorf("another goroutine: %w", notStarted))
						return nil, c.end(context.Cause(ctx))
					})
					return err
				})
			}
			if calls != c.calls {
				o.t.Errorf("%s: got %d calls, want %d", name, calls, c.calls)
			}
		})
	}
}

// A saved verdict would never change, and a claim that ends after the Verifier does not use up an attempt.
func TestAVerifierHasNoSteps(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		o.policy.Verifier = func(ctx context.Context, _ store.Key) (dedup.Verdict, error) {
			if dedup.StepKey(ctx, "pay") == "" {
				o.t.Error("got no StepKey, want the one with which to ask the callee")
			}
			return dedup.NotHappened, o.ok(ctx, step, "ask")
		}
		o.run(func(context.Context) error { return errBoom })
		wantStepError(o.t, o.run(func(context.Context) error { return nil }).Err, "ask", "Verifier cannot use steps")
		o.wantCalls()
	})
}

func TestDecodeErrorDoesNotLeakTheResult(t *testing.T) {
	const secret = "4111111111111111"
	for _, saved := range []any{secret, json.Number(secret), map[string]int{secret: 1}} {
		withOrder(t, func(o *order) {
			o.run(func(ctx context.Context) error {
				_, err := o.call(ctx, dedup.Step[any], "lock", saved, nil)
				return errors.Join(err, errBoom)
			})
			for _, retry := range []func(context.Context) error{
				replayAs[int32](o.t), replayAs[time.Time](o.t), replayAs[struct{ ID int }](o.t),
			} {
				if err := o.run(retry).Err; err == nil || strings.Contains(err.Error(), secret) {
					o.t.Errorf("got %v, want an error without the result", err)
				}
			}
		})
	}
}

func TestStepOnceNeverRunsAgainAndStepCanAskTheCallee(t *testing.T) {
	for name, end := range map[string]func() error{
		"an error": func() error { return errBoom },
		"a panic":  func() error { panic("boom") },
		"Goexit":   func() error { runtime.Goexit(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			withOrder(t, func(o *order) {
				o.run(func(ctx context.Context) error {
					_, err := dedup.StepOnce(ctx, "pay", func(context.Context) (any, error) { return nil, end() })
					if !errors.Is(err, dedup.ErrStepUnknown) || !errors.Is(err, errBoom) {
						o.t.Errorf("got %v, want an unknown outcome and its cause", err)
					}
					return errBoom
				})
				for range 2 {
					want(o.t, o.run(func(ctx context.Context) error {
						err := o.ok(ctx, dedup.StepOnce[any], "pay")
						if dedup.IsPermanent(err) && errors.Is(err, dedup.ErrStepUnknown) {
							_, err = dedup.Step(ctx, "pay", func(context.Context) (any, error) {
								o.calls = append(o.calls, "ask")
								return "paid", nil
							})
						}
						return errors.Join(err, errBoom)
					}), dedup.Failed, errBoom)
				}
				o.wantCalls("ask")
			})
		})
	}
}

func TestAStepThatEndsInAnOutageIsSavedEvenAfterItsLease(t *testing.T) {
	withOrder(t, func(o *order) {
		o.policy.MaxAttempts = 1
		handler := func(ctx context.Context) error {
			_, err := dedup.Step(ctx, "lock", func(context.Context) (any, error) {
				o.calls = append(o.calls, "lock")
				o.db.downUntil = time.Now().Add(time.Minute)
				return nil, nil
			})
			return errors.Join(err, o.ok(context.WithoutCancel(ctx), dedup.Step[any], "insert"))
		}
		want(o.t, o.run(handler), dedup.Failed, dedup.ErrLeaseLost)
		o.wantCalls("lock")
		want(o.t, o.run(handler), dedup.Ran, nil)
		o.wantCalls("lock", "insert")
	})
}

func TestStepOnceDoesNotStartIfItsFirstWriteOutlastsTheLease(t *testing.T) {
	withOrder(t, func(o *order) {
		o.db.downUntil = time.Now().Add(time.Minute)
		handler := func(ctx context.Context) error { return o.ok(ctx, dedup.StepOnce[any], "pay") }
		want(o.t, o.run(handler), dedup.Failed, dedup.ErrLeaseLost)
		o.wantCalls()
		want(o.t, o.run(handler), dedup.Ran, nil)
		o.wantCalls("pay")
	})
}

func TestNoStepStartsAfterAFailedSaveOrLoad(t *testing.T) {
	withOrder(t, func(o *order) {
		o.policy = dedup.Policy{MaxAttempts: 1, StoreWait: 5 * time.Second}
		for range 2 { // the first run cannot save, the second cannot load
			o.db.downUntil = time.Now().Add(6 * time.Second)
			want(o.t, o.run(func(ctx context.Context) error {
				wantStepError(o.t, o.ok(ctx, dedup.Step[any], "a"), "a", "cannot load or save steps")
				time.Sleep(2 * time.Second)
				return o.ok(ctx, dedup.Step[any], "b")
			}), dedup.Failed, errStoreDown)
		}
		want(o.t, o.run(func(ctx context.Context) error { return o.ok(ctx, dedup.Step[any], "b") }), dedup.Ran, nil)
		o.wantCalls("a", "b")
	})
}

func TestIgnoringAStepThatTheGuardHasStoppedIsNoSuccess(t *testing.T) {
	for name, c := range map[string]struct {
		outage  time.Duration
		handler func(*order, context.Context)
		want    dedup.Outcome
	}{
		"the run has timed out": {want: dedup.Failed, handler: func(o *order, ctx context.Context) {
			time.Sleep(time.Hour)
			_ = o.ok(ctx, dedup.Step[any], "a")
		}},
		"a transaction outlasts the run": {want: dedup.Failed, handler: func(_ *order, ctx context.Context) {
			_, _ = dedup.StepTx(ctx, "a", func(ctx context.Context, _ *sql.Tx) (any, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			})
		}},
		"the lease ends before a StepOnce starts": {time.Minute, func(o *order, ctx context.Context) {
			_ = o.ok(ctx, dedup.StepOnce[any], "a")
		}, dedup.Failed},
		"the start of a StepOnce is not saved": {2 * time.Minute, func(o *order, ctx context.Context) {
			_ = o.ok(ctx, dedup.StepOnce[any], "a")
		}, dedup.Failed},
		"the handler's timeout expires while that start is saved": {5 * time.Second, func(o *order, ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_ = o.ok(ctx, dedup.StepOnce[any], "a")
		}, dedup.Ran},
		"saving one step uses up the timeout of the next": {5 * time.Second, func(o *order, ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_ = o.ok(ctx, dedup.Step[any], "a", "b")
		}, dedup.Ran},
		"a step times out behind another step's slow save": {want: dedup.Ran, handler: func(o *order, ctx context.Context) {
			o.db.saveTime = 900 * time.Millisecond
			var first sync.WaitGroup
			defer first.Wait()
			first.Go(func() { _ = o.ok(ctx, dedup.Step[any], "a") })
			synctest.Wait()
			limited, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
			defer cancel()
			_ = o.ok(limited, dedup.Step[any], "b")
		}},
		"a step times out behind the handler's transaction": {want: dedup.Ran, handler: func(o *order, ctx context.Context) {
			_, _ = stepTx(ctx, "a", func(context.Context) (any, error) {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				return nil, o.ok(ctx, dedup.Step[any], "b")
			})
		}},
		"the handler's timeout had expired before": {want: dedup.Ran, handler: func(o *order, ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, 0)
			defer cancel()
			_ = o.ok(ctx, dedup.StepOnce[any], "a")
		}},
		"a transaction has a database error": {time.Second, func(o *order, ctx context.Context) {
			_ = o.ok(ctx, stepTx, "a")
		}, dedup.Ran},
		"a name is used twice": {want: dedup.Ran, handler: func(o *order, ctx context.Context) {
			_ = o.ok(ctx, dedup.Step[any], "a", "a")
		}},
		"an outcome is unknown": {want: dedup.Ran, handler: func(o *order, ctx context.Context) {
			_, _ = o.call(ctx, dedup.StepOnce[any], "a", nil, errBoom)
			_ = o.ok(ctx, dedup.StepOnce[any], "a")
		}},
		"an earlier step was not saved": {2 * time.Minute, func(o *order, ctx context.Context) {
			_ = o.ok(ctx, dedup.Step[any], "a")
			_ = o.ok(ctx, dedup.Step[any], "b")
		}, dedup.Failed},
		"only the last step was not saved": {2 * time.Minute, func(o *order, ctx context.Context) {
			_ = o.ok(ctx, dedup.Step[any], "a")
		}, dedup.Ran},
		"the step's own function has failed": {want: dedup.Ran, handler: func(_ *order, ctx context.Context) {
			_, _ = dedup.Step(ctx, "a", func(context.Context) (any, error) { return nil, errBoom })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withOrder(t, func(o *order) {
				o.db.downUntil = time.Now().Add(c.outage)
				got := o.run(func(ctx context.Context) error {
					c.handler(o, context.WithoutCancel(ctx))
					return nil
				})
				if got.Outcome != c.want || errors.Is(got.Err, retry.ErrStep) != (c.want == dedup.Failed) {
					o.t.Errorf("got %v, %v; want %v", got.Outcome, got.Err, c.want)
				}
			})
		})
	}
}

func TestAHandlerThatFallsBackAfterItsOwnTimeoutPaysOnce(t *testing.T) {
	withOrder(t, func(o *order) {
		o.db.downUntil = time.Now().Add(3 * time.Second)
		pay := func(ctx context.Context) error {
			limited, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			err := o.ok(limited, dedup.StepOnce[any], "bank-a")
			if dedup.IsNotStarted(err) {
				return o.ok(ctx, dedup.StepOnce[any], "bank-b")
			}
			return err
		}
		first := o.run(pay)
		second := o.run(pay)
		o.wantCalls("bank-b")
		want(o.t, first, dedup.Ran, nil)
		want(o.t, second, dedup.Skipped, nil)
	})
}

func TestAShutdownSavesTheRunningStepAndStartsNoOther(t *testing.T) {
	for outage, calls := range map[time.Duration][]string{time.Second: {"a", "b"}, time.Minute: {"a", "a", "b"}} {
		withOrder(t, func(o *order) {
			ctx, stop := context.WithCancel(o.t.Context())
			start := time.Now()
			o.Deliver(ctx, dedup.Delivery{Key: key("1")}, func(ctx context.Context) error {
				_, _ = dedup.Step(ctx, "a", func(context.Context) (any, error) {
					stop()
					o.calls = append(o.calls, "a")
					o.db.downUntil = start.Add(outage)
					return nil, nil
				})
				return o.ok(ctx, dedup.Step[any], "b")
			})
			if took := time.Since(start); took > 3*time.Second {
				o.t.Errorf("the shutdown waited %v, want the claim timeout at most", took)
			}
			time.Sleep(outage)
			o.run(func(ctx context.Context) error { return o.ok(ctx, dedup.Step[any], "a", "b") })
			o.wantCalls(calls...)
		})
	}
}

func TestStepTransactionOutcomeDecidesWhatFollows(t *testing.T) {
	unknown := &store.Error{Class: store.MaybeApplied, Err: errBoom}
	for name, c := range map[string]struct {
		commit func(save func() error) error
		err    error
		calls  []string // the first run tries the step twice, and then a second run follows
	}{
		"rolled back":     {func(func() error) error { return errStoreDown }, errStoreDown, []string{"a", "a", "a"}},
		"maybe, and yes":  {func(save func() error) error { return errors.Join(save(), unknown) }, unknown, []string{"a"}},
		"maybe, and no":   {func(func() error) error { return unknown }, unknown, []string{"a", "a"}},
		"stale owner":     {func(func() error) error { return store.ErrNotOwner }, dedup.ErrLeaseLost, []string{"a", "a"}},
		"ended by itself": {func(func() error) error { return store.ErrInvalid }, dedup.ErrStepResultLost, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			withOrder(t, func(o *order) {
				o.db.commit = c.commit
				o.run(func(ctx context.Context) error {
					for range 2 {
						if err := o.ok(ctx, stepTx, "a"); !errors.Is(err, c.err) {
							o.t.Errorf("got %v, want %v", err, c.err)
						}
					}
					return errBoom
				})
				o.db.commit = nil
				o.run(func(ctx context.Context) error { return o.ok(ctx, stepTx, "a") })
				o.wantCalls(c.calls...)
			})
		})
	}
}

// A record remembers only its latest owner. So a delayed copy of a claim can give a key back to an earlier owner, which
// does not know what its successor has saved.
func TestReturningOwnerCannotReplaceSuccessorsSteps(t *testing.T) {
	for _, rollbacks := range []int{0, 2} {
		eachKind(t, func(o *order, kind string, step stepCaller) {
			r := o.run(func(ctx context.Context) error {
				o.db.commit = func(func() error) error { return errStoreDown }
				for range rollbacks {
					_ = o.ok(ctx, stepTx, "rolled back")
				}
				o.db.commit = nil
				o.loseAndRegainKey(func(ctx context.Context) error {
					// A StepOnce fails, so that with every kind both owners send the same steps in their first save.
					_, err := o.call(ctx, step, "a", "a", map[string]error{"StepOnce": errBoom}[kind])
					return fmt.Errorf("the successor fails after its step: %v", err)
				})
				return o.ok(ctx, step, "a")
			})
			if !errors.Is(r.Err, dedup.ErrLeaseLost) {
				o.t.Errorf("after %d rollbacks: got %v, want %v", rollbacks, r.Err, dedup.ErrLeaseLost)
			}
		})
	}
}

// loseAndRegainKey takes the key from its owner, runs another handler, and then repeats the first owner's claim.
func (o *order) loseAndRegainKey(successor func(context.Context) error) {
	ctx := o.t.Context()
	record, err := o.db.Get(ctx, key("1"))
	if err := errors.Join(err, o.one.Release(ctx, key("1"), record.Owner, true)); err != nil {
		o.t.Error(err)
	}
	o.run(successor)
	delayed := store.Claim{Key: key("1"), Owner: record.Owner, Lease: time.Hour, AttemptRetention: time.Hour}
	if got, err := o.one.Claim(ctx, delayed); got.State != store.Claimed {
		o.t.Errorf("the delayed claim: got %v, %v, want it granted", got.State, err)
	}
}

func TestWithoutAClaimOnlyStepRunsAndNothingIsSaved(t *testing.T) {
	eachKind(t, func(o *order, kind string, step stepCaller) {
		o.policy.OnStoreDown = dedup.RunUnprotected
		o.db.rejectsClaims = true
		for range 2 {
			r := o.run(func(ctx context.Context) error { return errors.Join(o.ok(ctx, step, "a"), errBoom) })
			if kind != "Step" {
				wantStepError(o.t, r.Err, "a", "cannot run unprotected")
			}
		}
		if calls := map[string]int{"Step": 2}[kind]; len(o.calls) != calls || o.db.loads+o.db.saves > 0 {
			o.t.Errorf("got %d calls, %d loads, %d saves; want %d calls only", len(o.calls), o.db.loads, o.db.saves, calls)
		}
	})
}

func TestInShadowModeEveryStepJustRuns(t *testing.T) {
	eachKind(t, func(o *order, _ string, step stepCaller) {
		o.policy.Mode = dedup.Shadow
		for _, c := range []struct {
			err  error
			want dedup.Outcome
		}{
			{errBoom, dedup.Failed},
			{dedup.NotStarted(errBoom), dedup.Failed}, // the step before it has run
			{nil, dedup.Ran},
			{dedup.AlreadyDone(errBoom), dedup.Ran},
		} {
			o.calls = nil
			r := o.run(func(ctx context.Context) error {
				if got, err := o.call(ctx, step, "lock", 7, nil); got != json.Number("7") {
					o.t.Errorf("got %#v, %v; want the decoded result, as with Enforce", got, err)
				}
				_, err := o.call(ctx, step, "pay", nil, c.err)
				return err
			})
			if r.Outcome != c.want || r.Outcome == dedup.Dead || o.db.loads+o.db.saves > 0 {
				o.t.Errorf("got %+v, %d loads, %d saves; want %v only", r, o.db.loads, o.db.saves, c.want)
			}
			o.wantCalls("lock", "pay")
		}
	})
}

func TestInShadowModeAStepMaySucceedAfterTheCallersDeadline(t *testing.T) {
	withOrder(t, func(o *order) {
		ctx, cancel := context.WithTimeout(o.t.Context(), 500*time.Millisecond)
		defer cancel()
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{Mode: dedup.Shadow}}
		want(o.t, o.Deliver(ctx, d, func(ctx context.Context) error {
			_, err := dedup.Step(ctx, "a", func(context.Context) (any, error) {
				time.Sleep(800 * time.Millisecond)
				return nil, nil
			})
			return err
		}), dedup.Ran, nil)
	})
}

func TestInShadowModeABrokenRuleOfStepsIsOnlyLogged(t *testing.T) {
	for words, c := range map[string]struct {
		name  string
		value any
	}{
		"16000 bytes":     {"b", strings.Repeat("x", store.MaxSteps)},
		"no JSON":         {"b", panicsInJSON{}},
		"already used":    {"a", "again"},
		"printable bytes": {"", "unnamed"},
	} {
		eachKind(t, func(o *order, _ string, step stepCaller) {
			o.policy.Mode = dedup.Shadow
			log := o.captureLog()
			want(o.t, o.run(func(ctx context.Context) error {
				first := o.ok(ctx, step, "a")
				got, err := o.call(ctx, step, c.name, c.value, nil)
				if got != c.value {
					o.t.Errorf("%s: got %.20v, want the result of the function", words, got)
				}
				return errors.Join(first, err)
			}), dedup.Ran, nil)
			if !strings.Contains(log.String(), words) {
				o.t.Errorf("got the log %q, want %q", log, words)
			}
		})
	}
}

// captureLog replaces the guard with one that logs to the returned buffer.
func (o *order) captureLog() *bytes.Buffer {
	log := new(bytes.Buffer)
	o.Guard, _ = dedup.New(o.db, dedup.Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	return log
}

func TestDamagedStepsRunNothing(t *testing.T) {
	withOrder(t, func(o *order) {
		ctx := o.t.Context()
		owner := store.NewOwner()
		_, err := o.one.Claim(ctx, store.Claim{Key: key("1"), Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour})
		err = errors.Join(err, o.store.SaveSteps(ctx, key("1"), owner, store.NewSteps(1, "d\ta\t\"cut")),
			o.one.Release(ctx, key("1"), owner, true))
		if err != nil {
			o.t.Fatal(err)
		}
		r := o.run(func(ctx context.Context) error { return o.ok(ctx, dedup.Step[any], "a") })
		wantStepError(o.t, r.Err, "a", "damaged")
		for _, success := range []error{nil, dedup.AlreadyDone(errBoom)} {
			want(o.t, o.run(func(ctx context.Context) error {
				_ = o.ok(ctx, dedup.Step[any], "a")
				return success
			}), dedup.Failed, retry.ErrStep)
		}
		o.wantCalls()
	})
}

func TestARenamedStepIsReported(t *testing.T) {
	for state, old := range map[string]struct {
		value any
		err   error
	}{"finished": {}, "outcome unknown": {err: errBoom}, "result lost": {value: math.NaN()}} {
		for _, retry := range []struct {
			step     string
			err      error
			warnings int
		}{
			{"new", nil, 1},
			{"new", dedup.Permanent(errBoom), 1},
			{"old", nil, 0},
			{"", errBoom, 0}, // it fails before it reaches the step
		} {
			withOrder(t, func(o *order) {
				log := o.captureLog()
				o.run(func(ctx context.Context) error {
					_ = o.ok(ctx, dedup.Step[any], "kept")
					_, _ = o.call(ctx, dedup.StepOnce[any], "old", old.value, old.err)
					return errBoom
				})
				o.run(func(ctx context.Context) error {
					_ = o.ok(ctx, dedup.StepOnce[any], "kept", retry.step)
					return retry.err
				})
				text := log.String()
				if strings.Count(text, "was not used") != retry.warnings || strings.Count(text, "step=old") != retry.warnings {
					t.Errorf("%s, then %+v: got the log %q", state, retry, text)
				}
			})
		}
	}
}

func TestAStepThatOutlivesASuccessfulHandlerIsLogged(t *testing.T) {
	withOrder(t, func(o *order) {
		log := o.captureLog()
		started := make(chan struct{})
		returned := make(chan struct{})
		defer close(returned)
		o.run(func(ctx context.Context) error {
			go dedup.Step(ctx, "ship", func(context.Context) (any, error) {
				close(started)
				<-returned
				return nil, errBoom
			})
			<-started
			return nil
		})
		if !strings.Contains(log.String(), "while a step was still running") {
			t.Errorf("got the log %q, want an error about the step", log.String())
		}
	})
}

// Callees remember these keys, so a new version must not change them. The value was computed with sha256sum.
func TestStepKeysAreStableAndDistinct(t *testing.T) {
	withOrder(t, func(o *order) {
		seen := map[string]bool{dedup.StepKey(o.t.Context(), "pay"): true}
		for _, c := range [][2]string{{"1", "pay"}, {"1", "pay"}, {"1p", "ay"}, {"2", "pay"}, {"1", "lock"}} {
			o.Deliver(o.t.Context(), dedup.Delivery{Key: key(c[0])}, func(ctx context.Context) error {
				seen[dedup.StepKey(ctx, c[1])] = true
				return errBoom
			})
		}
		if len(seen) != 5 || !seen[""] || !seen["036a1d107adefffe11d48761865a0d3e"] {
			o.t.Errorf("got %v, want four keys, the known one among them, and none outside a handler", seen)
		}
	})
}

func BenchmarkThreeSteps(b *testing.B) {
	records, _ := memstore.New(memstore.Options{})
	g, _ := dedup.New(records, dedup.Options{})
	o := &order{}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		o.calls = o.calls[:0]
		d := dedup.Delivery{Key: key(fmt.Sprint(i)), Policy: dedup.Policy{Retention: time.Millisecond}}
		g.Deliver(b.Context(), d, func(ctx context.Context) error { return o.ok(ctx, dedup.Step[any], "a", "b", "c") })
	}
}

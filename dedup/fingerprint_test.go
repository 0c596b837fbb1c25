package dedup_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// payment returns a message with the key 1. Each amount is another message.
func payment(amount string, p dedup.Policy) dedup.Delivery {
	f := dedup.FingerprintOf(amount)
	return dedup.Delivery{Key: key("1"), Policy: p, Fingerprint: f, Message: uint64(f)}
}

func wantRecord(t *testing.T, b *fixture, status store.Status, f store.Fingerprint) {
	t.Helper()
	if r, err := b.store.Get(t.Context(), key("1")); err != nil || r.Status != status || r.Fingerprint != f || r.Owner.IsDead() {
		t.Errorf("got the record %+v, %v; want %v with the fingerprint %x", r, err, status, f)
	}
}

func TestAFingerprintIsTheSameInEveryVersion(t *testing.T) {
	for value, want := range map[string]store.Fingerprint{"": 0xe3b0c44298fc1c14, "abc": 0xba7816bf8f01cfea} {
		if got := dedup.FingerprintOf(value); got != want {
			t.Errorf("%q: got %x, want %x", value, got, want)
		}
	}
}

// A pathToDone completes the key with the message first, delivers second, and returns the result of second.
type pathToDone func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result)

// after returns a path on which second arrives when complete has returned.
func after(complete func(*testing.T, *fixture, dedup.Delivery)) pathToDone {
	return func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
		b := newFixture(t, nil)
		complete(t, b, first)
		return b, b.Deliver(t.Context(), second, mustNotRun(t))
	}
}

// inBatch returns a path on which second is the last message of a batch. before has the messages in front of it.
func inBatch(together, doneBefore bool, before func(first, second dedup.Delivery) []dedup.Delivery) pathToDone {
	return func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
		b := newFixture(t, nil)
		if doneBefore {
			b.Deliver(t.Context(), first, succeed)
		}
		ds := append(before(first, second), dedup.Delivery{Key: key("other")}, second)
		o := dedup.BatchOptions{Handler: func(context.Context, int) error { return nil }}
		if together {
			o.BatchHandler = func(context.Context, []int) error { return nil }
		}
		return b, b.DeliverBatch(t.Context(), ds, o)[len(ds)-1]
	}
}

// whileUnrecorded returns a path on which second arrives while the success of first is in the write-back queue.
func whileUnrecorded(action dedup.StoreDownAction) pathToDone {
	return func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
		b, l := newLossy(t, losses["refused"])
		first.Policy.StoreWait = time.Second
		second.Policy.OnStoreDown = action
		if r := b.Deliver(t.Context(), first, losing(l, time.Minute)); !r.Unrecorded {
			t.Fatalf("got %+v, want an unrecorded success", r)
		}
		r := b.Deliver(t.Context(), second, mustNotRun(t))
		time.Sleep(2 * time.Minute)
		return b, r
	}
}

// whileRunning returns a path on which second waits for the run of first.
func whileRunning(batch bool) pathToDone {
	return func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
		b := newFixture(t, nil)
		go b.Deliver(t.Context(), first, func(context.Context) error { time.Sleep(time.Second); return nil })
		synctest.Wait()
		second.Policy.BusyWait = time.Minute
		if !batch {
			return b, b.Deliver(t.Context(), second, mustNotRun(t))
		}
		o := dedup.BatchOptions{Handler: func(context.Context, int) error { return nil }}
		return b, b.DeliverBatch(t.Context(), []dedup.Delivery{second, {Key: key("other")}}, o)[0]
	}
}

// inTransactions returns a path on which both messages have transactions. The handler of first returns err.
func inTransactions(err error) pathToDone {
	return func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
		b := newLedger(t).fixture
		first.Tx = func(context.Context, *sql.Tx) error { return err }
		second.Tx = func(ctx context.Context, _ *sql.Tx) error { return mustNotRun(t)(ctx) }
		b.Deliver(t.Context(), first, nil)
		return b, b.Deliver(t.Context(), second, nil)
	}
}

// beforeTakeOver calls a function just before a claim that may take over an expired one.
type beforeTakeOver struct {
	store.Store
	call func()
}

func (s *beforeTakeOver) Claim(ctx context.Context, claims []store.Claim) {
	if !claims[0].NoTakeOver {
		s.call()
	}
	s.Store.Claim(ctx, claims)
}

func happened(context.Context, store.Key) (dedup.Verdict, error) { return dedup.Happened, nil }

func saveAStepAndFail(ctx context.Context) error {
	_, err := dedup.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
	return errors.Join(err, errBoom)
}

func pathsToDone() map[string]pathToDone {
	none := func(_, _ dedup.Delivery) []dedup.Delivery { return nil }
	theFirst := func(first, _ dedup.Delivery) []dedup.Delivery { return []dedup.Delivery{first} }
	itself := func(_, second dedup.Delivery) []dedup.Delivery { return []dedup.Delivery{second} }
	unmarked := func(_, _ dedup.Delivery) []dedup.Delivery { return []dedup.Delivery{{Key: key("1")}} }
	return map[string]pathToDone{
		"a plain run": after(func(t *testing.T, b *fixture, d dedup.Delivery) { b.Deliver(t.Context(), d, succeed) }),
		"an early claim": func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
			b := newFixture(t, nil)
			b.Deliver(t.Context(), first, succeed)
			b.DeliverAndClaimNext(t.Context(), dedup.Delivery{Key: key("previous")}, succeed, func() *dedup.Delivery { return &second })
			return b, b.Deliver(t.Context(), second, mustNotRun(t))
		},
		"AlreadyDone": after(func(t *testing.T, b *fixture, d dedup.Delivery) {
			b.Deliver(t.Context(), d, func(context.Context) error { return dedup.AlreadyDone(errBoom) })
		}),
		"the Verifier finds the work done": after(func(t *testing.T, b *fixture, d dedup.Delivery) {
			d.Policy.Verifier = happened
			b.Deliver(t.Context(), d, fail)
			want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Skipped, nil)
		}),
		"a retry that resumes steps": after(func(t *testing.T, b *fixture, d dedup.Delivery) {
			b.Deliver(t.Context(), d, saveAStepAndFail)
			b.Deliver(t.Context(), d, succeed)
		}),
		"a corrected message without steps": after(func(t *testing.T, b *fixture, d dedup.Delivery) {
			b.Deliver(t.Context(), payment("wrong", d.Policy), func(context.Context) error { return dedup.Permanent(errBoom) })
			b.Deliver(t.Context(), d, succeed)
		}),
		"a run in shadow mode": after(func(t *testing.T, b *fixture, d dedup.Delivery) {
			d.Policy.Mode = dedup.Shadow
			b.Deliver(t.Context(), d, succeed)
		}),
		"a batch after the first":                           inBatch(false, true, none),
		"both in one batch":                                 inBatch(false, false, theFirst),
		"both in one batch with a batch handler":            inBatch(true, false, theFirst),
		"in a batch behind a duplicate of the first":        inBatch(false, true, theFirst),
		"in a batch behind its own duplicate":               inBatch(false, true, itself),
		"in a batch behind a message without fingerprint":   inBatch(false, true, unmarked),
		"waiting for the running key":                       whileRunning(false),
		"waiting for the running key in a batch":            whileRunning(true),
		"transactions":                                      inTransactions(nil),
		"AlreadyDone in a transaction":                      inTransactions(dedup.AlreadyDone(errBoom)),
		"waiting for the write-back queue":                  whileUnrecorded(dedup.WaitForStore),
		"the write-back queue responds with RunUnprotected": whileUnrecorded(dedup.RunUnprotected),
		"a complete that is retried": func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
			b, l := newLossy(t, losses["refused"])
			b.Deliver(t.Context(), first, losing(l, 100*time.Millisecond))
			return b, b.Deliver(t.Context(), second, mustNotRun(t))
		},
		"an unprotected run": func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
			b, l := newLossy(t, losses["refused"])
			first.Policy.OnStoreDown = dedup.RunUnprotected
			l.goAway(time.Minute)
			if r := b.Deliver(t.Context(), first, succeed); !r.Unprotected {
				t.Fatalf("got %+v, want an unprotected run", r)
			}
			time.Sleep(2 * time.Minute)
			return b, b.Deliver(t.Context(), second, mustNotRun(t))
		},
		"waiting for the store": func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
			b, l := newLossy(t, losses["refused"])
			b.Deliver(t.Context(), first, succeed)
			l.goAway(time.Minute)
			return b, b.Deliver(t.Context(), second, mustNotRun(t))
		},
		"a late complete just before a takeover": func(t *testing.T, first, second dedup.Delivery) (*fixture, dedup.Result) {
			late := &beforeTakeOver{}
			owner := store.NewOwner()
			b := newFixture(t, func(s store.Store) store.Store { late.Store = s; return late })
			late.call = func() { b.one.CompleteWith(t.Context(), first.Key, owner, time.Hour, first.Fingerprint) }
			b.one.Claim(t.Context(), store.Claim{Key: first.Key, Owner: owner, Lease: time.Second, AttemptRetention: time.Hour})
			time.Sleep(2 * time.Second)
			return b, b.Deliver(t.Context(), second, mustNotRun(t))
		},
	}
}

func TestAChangedAmountIsNoticedOnEveryPathToDone(t *testing.T) {
	for name, path := range pathsToDone() {
		for _, c := range []struct {
			name          string
			first, second string // "" means no fingerprint
			action        dedup.ConflictAction
			conflict      bool
			outcome       dedup.Outcome
			err           error
		}{
			{"dead letter", "10", "99", 0, true, dedup.Dead, dedup.ErrConflict},
			{"skip", "10", "99", dedup.SkipConflict, true, dedup.Skipped, nil},
			{"the same amount", "10", "10", 0, false, dedup.Skipped, nil},
			{"a record without fingerprint", "", "99", 0, false, dedup.Skipped, nil},
			{"a message without fingerprint", "10", "", 0, false, dedup.Skipped, nil},
		} {
			t.Run(name+"/"+c.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := dedup.Policy{OnConflict: c.action}
					first := payment(c.first, p)
					second := payment(c.second, p)
					if c.first == "" {
						first.Fingerprint = 0
					}
					if c.second == "" {
						second.Fingerprint = 0
					}
					second.MaxWait = time.Hour // a conflict must not wait for anything
					start := time.Now()
					b, r := path(t, first, second)
					want(t, r, c.outcome, c.err)
					if r.Conflict != c.conflict || (r.Outcome == dedup.Dead) != (c.err != nil) || time.Since(start) >= time.Hour {
						t.Errorf("got %+v after %v, want Conflict %v", r, time.Since(start), c.conflict)
					}
					reported := false
					for len(b.events) > 0 {
						reported = (<-b.events).Conflict || reported
					}
					if reported != c.conflict {
						t.Errorf("an event has Conflict: got %v, want %v", reported, c.conflict)
					}
					b.MarkDead(t.Context(), second, r)
					wantRecord(t, b, store.StatusDone, first.Fingerprint)
				})
			})
		}
	}
}

func TestSavedStepsRejectAnotherFingerprint(t *testing.T) {
	for name, change := range map[string]func(*dedup.Delivery){
		"by default":                 func(*dedup.Delivery) {},
		"even with SkipConflict":     func(d *dedup.Delivery) { d.Policy.OnConflict = dedup.SkipConflict },
		"before the Verifier is run": func(d *dedup.Delivery) { d.Policy.Verifier = happened },
		"in an ordered queue":        func(d *dedup.Delivery) { d.Ordered = true },
		"with MaxAttempts":           func(d *dedup.Delivery) { d.Policy.MaxAttempts = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, nil)
			first := payment("10", realTime())
			second := payment("99", realTime())
			change(&second)
			b.Deliver(t.Context(), first, saveAStepAndFail)
			r := b.Deliver(t.Context(), second, mustNotRun(t))
			if want(t, r, dedup.Dead, dedup.ErrConflict); !r.Conflict || r.Outcome != dedup.Dead {
				t.Errorf("got %+v, want a conflict that is a dead letter", r)
			}
			b.MarkDead(t.Context(), second, r)
			wantRecord(t, b, store.StatusRetrying, 0)
			r = b.Deliver(t.Context(), first, func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "charge", func(ctx context.Context) (int, error) { return 0, mustNotRun(t)(ctx) })
				return err
			})
			if want(t, r, dedup.Ran, nil); r.Attempt != 2 {
				t.Errorf("got attempt %d, want 2: a conflict is no attempt", r.Attempt)
			}
		})
	}
}

func TestStepsResumeAfterFingerprintExpressionChanges(t *testing.T) {
	for message, outcome := range map[uint64]dedup.Outcome{7: dedup.Ran, 0: dedup.Dead} { // 0 names no message
		b := newFixture(t, nil)
		before := payment("10", realTime())
		after := payment("10/CNY", realTime())
		before.Message = message
		after.Message = message
		b.Deliver(t.Context(), before, saveAStepAndFail)
		b.Deliver(t.Context(), payment("10", realTime()), fail) // The record now names a duplicate, and the steps do not.
		want(t, b.Deliver(t.Context(), payment("99/CNY", realTime()), mustNotRun(t)), dedup.Dead, dedup.ErrConflict)
		r := b.Deliver(t.Context(), after, func(ctx context.Context) error {
			_, err := dedup.Step(ctx, "charge", func(ctx context.Context) (int, error) { return 0, mustNotRun(t)(ctx) })
			return err
		})
		if r.Outcome != outcome {
			t.Errorf("message %d: got %v, %v; want %v", message, r.Outcome, r.Err, outcome)
		}
	}
}

// unreadableSteps fails to load steps, and to read records.
type unreadableSteps struct {
	store.Store
	errGet error
}

func (s unreadableSteps) Get(context.Context, store.Key) (store.Record, error) {
	return store.Record{}, s.errGet
}

func (unreadableSteps) LoadSteps(context.Context, store.Key, store.Owner) (store.Steps, error) {
	return "", errBoom
}

func TestNothingRunsWhileTheFingerprintOfStepsIsUnknown(t *testing.T) {
	for _, errGet := range []error{errBoom, store.ErrNoRecord} { // Without a record, the steps are loaded after the claim.
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t, func(s store.Store) store.Store { return unreadableSteps{s, errGet} })
			b.Deliver(t.Context(), payment("10", short()), saveAStepAndFail)
			r := b.Deliver(t.Context(), payment("99", short()), mustNotRun(t))
			if want(t, r, dedup.Deferred, errBoom); r.Outcome == dedup.Dead {
				t.Errorf("got %+v, want a retry", r)
			}
			wantRecord(t, b, store.StatusRetrying, 0)
		})
	}
}

func TestAKeyWhoseOnlyStepDidNotStartAcceptsACorrection(t *testing.T) {
	b := newFixture(t, nil)
	b.Deliver(t.Context(), payment("10", realTime()), func(ctx context.Context) error {
		_, err := dedup.StepOnce(ctx, "charge", func(context.Context) (int, error) { return 0, dedup.NotStarted(errBoom) })
		return err
	})
	want(t, b.Deliver(t.Context(), payment("99", realTime()), succeed), dedup.Ran, nil)
}

func TestAVerifierCanReportAConflict(t *testing.T) {
	b := newFixture(t, nil)
	p := realTime()
	p.Verifier = func(ctx context.Context, _ store.Key) (dedup.Verdict, error) {
		if running, _ := dedup.FromContext(ctx); running.Fingerprint != dedup.FingerprintOf("10") {
			return dedup.Unknown, dedup.ErrConflict
		}
		return dedup.Happened, nil
	}
	b.Deliver(t.Context(), payment("10", p), fail)
	if r := b.Deliver(t.Context(), payment("99", p), mustNotRun(t)); !r.Conflict || r.Outcome != dedup.Dead {
		t.Errorf("got %+v, want a conflict that is a dead letter", r)
	}
	want(t, b.Deliver(t.Context(), payment("10", p), mustNotRun(t)), dedup.Skipped, nil)
}

func TestAConflictIsLoggedWithoutItsFingerprint(t *testing.T) {
	for level, p := range map[string]dedup.Policy{
		"ERROR msg=\"dedup: delivery dead":   {},
		"WARN msg=\"dedup: delivery skipped": {OnConflict: dedup.SkipConflict},
		"WARN msg=\"dedup: delivery ran":     {Mode: dedup.Shadow},
	} {
		var log strings.Builder
		s, _ := memstore.New(memstore.Options{})
		g, _ := dedup.New(s, dedup.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		second := payment("99", p)
		g.Deliver(t.Context(), payment("10", p), succeed)
		g.Deliver(t.Context(), second, succeed)
		got := log.String()
		if !strings.Contains(got, level) || !strings.Contains(got, "conflict=true") || strings.Contains(got, "replay") ||
			strings.Contains(got, fmt.Sprint(second.Fingerprint)) {
			t.Errorf("got the log %q, want %s with a conflict, and no advice to replay", got, level)
		}
	}
}

// withJava is a store that shares its records with the Java library.
type withJava struct{ store.Store }

func (withJava) Traits() store.Traits { return store.Traits{SharesWithJava: true} }

func TestAFingerprintIsRejectedWithJava(t *testing.T) {
	b := newFixture(t, func(s store.Store) store.Store { return new(flakystore.Faults).Wrap(withJava{s}) })
	want(t, b.Deliver(t.Context(), payment("10", realTime()), mustNotRun(t)), dedup.Deferred, store.ErrInvalid)
}

// unfinishedStates has the ways in which a message with the given handler leaves its key unfinished.
func unfinishedStates(handler func(context.Context) error) map[string]func(*testing.T, *fixture, dedup.Delivery) {
	return map[string]func(*testing.T, *fixture, dedup.Delivery){
		"retrying": func(t *testing.T, b *fixture, d dedup.Delivery) { b.Deliver(t.Context(), d, handler) },
		"dead after its last retry": func(t *testing.T, b *fixture, d dedup.Delivery) {
			b.MarkDead(t.Context(), d, b.Deliver(t.Context(), d, handler))
		},
		"dead after a permanent error": func(t *testing.T, b *fixture, d dedup.Delivery) {
			b.Deliver(t.Context(), d, func(ctx context.Context) error { return dedup.Permanent(handler(ctx)) })
		},
		"crashed": func(t *testing.T, b *fixture, d dedup.Delivery) {
			b.Deliver(t.Context(), d, handler)
			owner := store.NewOwner().For(d.Message)
			b.one.Claim(t.Context(), store.Claim{Key: d.Key, Owner: owner, Lease: time.Second, AttemptRetention: time.Hour})
		},
	}
}

var keptForAWeek = dedup.Policy{Retention: 168 * time.Hour, AttemptRetention: 3 * time.Hour}

func TestAConflictWithStepsChangesNothingInTheRecord(t *testing.T) {
	for state, leave := range unfinishedStates(saveAStepAndFail) {
		for _, way := range []string{"alone", "ordered", "in a batch", "without message numbers"} {
			t.Run(state+"/"+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := newFixture(t, nil)
					first := payment("10", keptForAWeek)
					second := payment("99", keptForAWeek)
					first.Ordered = way == "ordered"
					second.Ordered = way == "ordered"
					if way == "without message numbers" {
						first.Message = 0
						second.Message = 0
					}
					leave(t, b, first)
					time.Sleep(5 * time.Second)
					before, _ := b.store.Get(t.Context(), first.Key)
					var r dedup.Result
					if way == "in a batch" {
						o := dedup.BatchOptions{Handler: func(context.Context, int) error { return nil }}
						r = b.DeliverBatch(t.Context(), []dedup.Delivery{second, {Key: key("other")}}, o)[0]
					} else {
						r = b.Deliver(t.Context(), second, mustNotRun(t))
					}
					b.MarkDead(t.Context(), second, r)
					if got, err := b.store.Get(t.Context(), first.Key); got != before || err != nil || r.Outcome != dedup.Dead {
						t.Errorf("got %+v and the record\n%+v, %v; want a dead letter and\n%+v", r, got, err, before)
					}
				})
			})
		}
	}
}

func TestVerifierConflictLeavesKeyToFirstMessage(t *testing.T) {
	for state, leave := range unfinishedStates(fail) {
		t.Run(state, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newFixture(t, nil)
				first := payment("10", keptForAWeek)
				second := payment("99", keptForAWeek)
				second.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) {
					return dedup.Unknown, dedup.ErrConflict
				}
				leave(t, b, first)
				time.Sleep(5 * time.Second)
				describe := func() string {
					r, err := b.store.Get(t.Context(), first.Key)
					return fmt.Sprint(r.Status, r.Owner.IsDead(), r.Owner.Message(), r.ExpiresIn, err)
				}
				before := describe()
				want(t, b.Deliver(t.Context(), second, mustNotRun(t)), dedup.Dead, dedup.ErrConflict)
				if got := describe(); got != before {
					t.Errorf("got the record %s, want %s", got, before)
				}
			})
		})
	}
}

func TestSavedStepsAreProtectedIfTheirRecordCannotBeRead(t *testing.T) {
	for errGet, wantErr := range map[error]error{store.ErrNoRecord: dedup.ErrConflict, errRejected: errRejected} {
		synctest.Test(t, func(t *testing.T) {
			s := newScripted()
			p := dedup.Policy{OnStoreDown: dedup.RetryLater}
			s.guard.Deliver(t.Context(), payment("10", p), saveAStepAndFail)
			s.on("get", key("1"), returning(errGet))
			outcome := dedup.Deferred
			if wantErr == dedup.ErrConflict {
				outcome = dedup.Dead
			}
			want(t, s.guard.Deliver(t.Context(), payment("99", p), mustNotRun(t)), outcome, wantErr)
		})
	}
}

func TestARecordThatCannotBeRestoredAfterAConflictIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted()
		s.guard.Deliver(t.Context(), payment("10", short()), fail)
		second := payment("99", short())
		second.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) {
			s.on("claim", key("1"), hang)
			return dedup.Unknown, dedup.ErrConflict
		}
		want(t, s.guard.Deliver(t.Context(), second, mustNotRun(t)), dedup.Dead, dedup.ErrConflict)
		if !strings.Contains(s.log.String(), "could not restore") {
			t.Errorf("got the log %q, want a warning", &s.log)
		}
	})
}

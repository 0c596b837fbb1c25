package dedup_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// database is a store whose transactions are kept in memory: what a handler
// does is its effect only if the record is committed. The stores in real
// databases have tests of their own.
type database struct {
	*memstore.Store
	begin  func() error // before the claim
	commit func() error // instead of the commit

	queuedFor time.Duration // how long each transaction waits for a connection
	downUntil time.Time
}

func (b *database) connect(ctx context.Context) error {
	if b.queuedFor > 0 {
		resume := contract.TxInfoFrom(ctx).Queued("raise the size")
		sleep.For(ctx, b.queuedFor)
		resume()
	}
	switch {
	case ctx.Err() != nil, time.Now().Before(b.downUntil):
		return &store.Error{Class: store.NotApplied, Err: errBoom}
	case b.begin != nil:
		return b.begin()
	}
	return nil
}

func (b *database) LookUp(ctx context.Context, queries []store.DoneQuery) {
	if !time.Now().Before(b.downUntil) {
		b.Store.LookUp(ctx, queries)
	}
}

func (b *database) Transact(ctx context.Context, r store.TxRequest,
	do func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	if err := b.connect(ctx); err != nil {
		return store.ClaimResult{}, err
	}
	one := contract.Single(b)
	v, err := one.Claim(ctx, store.Claim{Key: r.Key, Owner: r.Owner, Lease: time.Hour, AttemptRetention: time.Hour})
	if err != nil || v.State != store.Claimed {
		return v, err
	}
	err = do(ctx, nil, v.Attempt)
	if err == nil && b.commit != nil {
		err = b.commit()
	}
	ctx = context.WithoutCancel(ctx)
	if err != nil {
		return v, errors.Join(err, one.Release(ctx, r.Key, r.Owner, false))
	}
	return v, one.CompleteWith(ctx, r.Key, r.Owner, r.Retention, r.Fingerprint)
}

// ledger is a guard on a database.
type ledger struct {
	*fixture
	db *database
}

func newLedger(t *testing.T) *ledger {
	t.Helper()
	db := &database{}
	return &ledger{newFixture(t, func(s store.Store) store.Store {
		db.Store = s.(*memstore.Store)
		return db
	}), db}
}

func (l *ledger) deliver(t *testing.T, p dedup.Policy, fn func(context.Context) error) dedup.Result {
	t.Helper()
	return l.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p,
		Tx: func(ctx context.Context, _ *sql.Tx) error { return fn(ctx) }}, nil)
}

func TestATransactionIsCommittedOnceAndItsDuplicatesAreSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		r := l.deliver(t, short(), func(ctx context.Context) error {
			time.Sleep(time.Second)
			if at, ok := dedup.FromContext(ctx); !ok || at.Attempt != 0 || at.Key != key("1") {
				t.Errorf("inside the handler: got %+v, %v", at, ok)
			}
			return nil
		})
		want(t, r, dedup.Ran, nil)
		if r.Completion() != store.Completed || r.Attempt != 1 {
			t.Errorf("got %+v, want completed attempt 1", r)
		}
		if e := <-l.events; e.RunTime != time.Second || e.ClaimTime != 0 || e.SettleTime != 0 {
			t.Errorf("times: got %v claiming, %v running, %v settling, want 1s of running", e.ClaimTime, e.RunTime, e.SettleTime)
		}
		want(t, l.deliver(t, short(), mustNotRun(t)), dedup.Skipped, nil)
	})
}

func TestATransactionDoesNotWaitForTheEarlyClaimOfItsKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		l.ClaimEarly(t.Context(), &dedup.Delivery{Key: key("1")})
		want(t, l.deliver(t, dedup.Policy{}, succeed), dedup.Ran, nil)
	})
}

func TestAHandlerThatFailsInATransactionLeavesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		want(t, l.deliver(t, short(), fail), dedup.Failed, errBoom)
		r := l.deliver(t, short(), func(context.Context) error { panic("out") })
		if e := (*dedup.PanicError)(nil); r.Outcome != dedup.Failed || !errors.As(r.Err, &e) {
			t.Errorf("got %+v, want the panic as an error", r)
		}
		r = l.deliver(t, short(), func(context.Context) error { return dedup.Permanent(errBoom) })
		if r.Outcome != dedup.Dead || !dedup.IsPermanent(r.Err) {
			t.Errorf("got %+v, want a permanent failure", r)
		}
		if r = l.deliver(t, short(), succeed); r.Attempt != 1 {
			t.Errorf("got attempt %d, want 1", r.Attempt)
		}
		want(t, r, dedup.Ran, nil)
	})
}

func TestMaxAttemptsLimitsTheFailuresOfATransaction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		handler func(context.Context) error
		runs    int
	}{
		"an error":   {fail, 4},
		"a panic":    {func(context.Context) error { panic("out") }, 4},
		"a timeout":  {func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, 4},
		"its commit": {succeed, 4},
		"Permanent":  {func(context.Context) error { return dedup.Permanent(errBoom) }, 1},
		"NotStarted": {func(context.Context) error { return dedup.NotStarted(errBoom) }, 14},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLedger(t)
			l.db.commit = func() error { return &store.Error{Class: store.NotApplied, Err: errBoom} }
			for message := range uint64(2) { // a corrected message has all its attempts
				runs := 0
				d := dedup.Delivery{Key: key("1"), Message: message + 1, Policy: dedup.Policy{MaxAttempts: 4}}
				d.Tx = func(ctx context.Context, _ *sql.Tx) error { runs++; return c.handler(ctx) }
				var r dedup.Result
				for range 14 {
					r = l.Deliver(t.Context(), d, nil)
				}
				if runs != c.runs || (r.Outcome == dedup.Dead) != (c.runs < 14) {
					t.Errorf("%s: got %d runs and %v, want %d", name, runs, r.Err, c.runs)
				}
			}
		})
	}
}

func TestAProbeKeepsTheAttemptsOfATransaction(t *testing.T) {
	t.Parallel()
	for name, handler := range map[string]func(context.Context) error{"an error": fail, "its commit": succeed} {
		synctest.Test(t, func(t *testing.T) {
			l := newLedger(t)
			l.db.commit = func() error { return &store.Error{Class: store.NotApplied, Err: errBoom} }
			d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{MaxAttempts: 1}}
			d.Tx = func(ctx context.Context, _ *sql.Tx) error { return handler(ctx) }
			probe := l.Deliver(contract.WithProbe(t.Context(), d.Key), d, nil)
			next := l.Deliver(t.Context(), d, nil)
			if probe.Outcome == dedup.Dead || next.Outcome != dedup.Dead || !next.HandlerFailed {
				t.Errorf("%s: got %v and then %+v, want only the second run to be the last", name, probe.Outcome, next)
			}
		})
	}
}

func TestACommitThatFailsIsNotASuccess(t *testing.T) {
	t.Parallel()
	for _, class := range []store.ErrorClass{store.NotApplied, store.MaybeApplied, store.NotRetryable} {
		t.Run(class.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLedger(t)
				lost := &store.Error{Driver: "test", Op: "transact", Class: class, Err: errBoom}
				l.db.commit = func() error { return lost }
				want(t, l.deliver(t, short(), succeed), dedup.Deferred, lost)
				l.db.commit = nil
				want(t, l.deliver(t, short(), succeed), dedup.Ran, nil)
			})
		})
	}
}

func TestTransactionHeldByAnotherConsumerIsDeferred(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		r := store.Claim{Key: key("1"), Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Minute}
		if _, err := l.one.Claim(t.Context(), r); err != nil {
			t.Fatal(err)
		}
		got := l.deliver(t, short(), mustNotRun(t))
		if want(t, got, dedup.Deferred, dedup.ErrBusy); got.RetryAfter != time.Minute {
			t.Errorf("left: got %v, want a minute", got.RetryAfter)
		}
	})
}

func TestExistingEffectIsCompletedAndSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		there := func(context.Context) error { return dedup.AlreadyDone(errBoom) }
		l := newLedger(t)
		want(t, l.deliver(t, short(), there), dedup.Skipped, nil)
		want(t, l.deliver(t, short(), mustNotRun(t)), dedup.Skipped, nil)
		for _, id := range []string{"2", "2"} { // without a transaction, too
			r := l.Deliver(t.Context(), dedup.Delivery{Key: key(id), Policy: short()}, there)
			want(t, r, dedup.Skipped, nil)
			there = mustNotRun(t)
		}
		if dedup.AlreadyDone(nil) != nil || dedup.IsAlreadyDone(errBoom) {
			t.Error("AlreadyDone(nil) is an error, or any error is AlreadyDone")
		}
	})
}

func TestATransactionWaitsForTheStoreToComeBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		start := time.Now()
		l.db.begin = func() error {
			if time.Since(start) > 20*time.Second {
				return nil
			}
			return &store.Error{Driver: "test", Op: "transact", Class: store.NotApplied, Err: errBoom}
		}
		r := l.deliver(t, short(), succeed)
		want(t, r, dedup.Ran, nil)
		if took := time.Since(start); took > 22*time.Second {
			t.Errorf("ran after %v, want soon after the store was back at 20s", took)
		}
		start = time.Now()
		for _, outage := range []dedup.StoreDownAction{dedup.RetryLater, dedup.RunUnprotected} {
			r := l.Deliver(t.Context(), dedup.Delivery{Key: key(outage.String()), Policy: dedup.Policy{OnStoreDown: outage},
				Tx: func(context.Context, *sql.Tx) error { t.Error("ran without a transaction"); return nil }}, nil)
			want(t, r, dedup.Deferred, errBoom)
		}
	})
}

func TestATransactionAsksTheVerifierBeforeATakeover(t *testing.T) {
	t.Parallel()
	for verdict, outcome := range map[dedup.Verdict]dedup.Outcome{
		dedup.Happened: dedup.Skipped, dedup.NotHappened: dedup.Ran, dedup.Unknown: dedup.Deferred,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLedger(t)
			r := store.Claim{Key: key("1"), Owner: store.NewOwner(), Lease: time.Second, AttemptRetention: time.Hour}
			if _, err := l.one.Claim(t.Context(), r); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			p := short()
			ran := false
			p.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) { return verdict, nil }
			got := l.deliver(t, p, func(context.Context) error { ran = true; return nil })
			if got.Outcome != outcome || ran != (verdict == dedup.NotHappened) {
				t.Errorf("verdict %v: got %v, ran %v, want %v", verdict, got.Outcome, ran, outcome)
			}
			if outcome.Finished() {
				want(t, l.deliver(t, p, mustNotRun(t)), dedup.Skipped, nil)
			}
		})
	}
}

func TestATransactionEndsWithMaxConsumeTimeOrItsCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		r := l.deliver(t, short(), func(ctx context.Context) error {
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if want(t, r, dedup.Failed, dedup.ErrMaxConsumeTime); !r.Canceled {
			t.Error("the result does not say that the context was canceled")
		}
		ctx, cancel := context.WithCancel(t.Context())
		r = l.Deliver(ctx, dedup.Delivery{Key: key("1"), Policy: short(), Tx: func(ctx context.Context, _ *sql.Tx) error {
			cancel()
			<-ctx.Done()
			return ctx.Err()
		}}, nil)
		want(t, r, dedup.Failed, context.Canceled)
		want(t, l.deliver(t, short(), succeed), dedup.Ran, nil)
	})
}

func TestWithoutTransactionsNothingRunsInOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		if b.Transacts() {
			t.Error("the store in memory has no transactions")
		}
		outcome, err := b.DoTx(t.Context(), key("1"), short(), func(context.Context, *sql.Tx) error {
			t.Error("ran without a transaction")
			return nil
		})
		if outcome != dedup.Deferred || !errors.Is(err, dedup.ErrTxUnsupported) {
			t.Errorf("got %v, %v, want it deferred", outcome, err)
		}
	})
}

func TestOnlyOwnFailureUsesTransactionsLastAttempt(t *testing.T) {
	counter := key("1").OfMessage(7)
	for name, c := range map[string]struct {
		handler func(s *scripted, shutDown func()) error
		outcome dedup.Outcome
	}{
		"it succeeds": {func(*scripted, func()) error { return nil }, dedup.Ran},
		"its commit is rejected": {func(s *scripted, _ func()) error {
			s.db.commit = func() error { return errUnsent }
			return nil
		}, dedup.Dead},
		"a shutdown interrupts it": {func(_ *scripted, shutDown func()) error {
			shutDown()
			return context.Canceled
		}, dedup.Failed},
		"a shutdown follows its failure": {func(s *scripted, shutDown func()) error {
			s.on("claim", counter, func(ctx context.Context) error {
				shutDown()
				return ctx.Err()
			})
			return errBoom
		}, dedup.Dead},
		"the store is down": {func(s *scripted, _ func()) error {
			s.on("claim", counter, hang)
			return errBoom
		}, dedup.Failed},
	} {
		inBubble(t, name, func(t *testing.T) {
			s := newScripted()
			ctx, shutDown := context.WithCancel(t.Context())
			defer shutDown()
			d := dedup.Delivery{Key: key("1"), Message: 7, Policy: keptForAWeek}
			d.Policy.MaxAttempts = 1
			d.Tx = func(context.Context, *sql.Tx) error { return c.handler(s, shutDown) }
			if r := s.guard.Deliver(ctx, d, nil); r.Outcome != c.outcome {
				t.Errorf("got %+v, want %v", r, c.outcome)
			}
			if c.outcome == dedup.Dead {
				s.wantState(t, d.Key, "dead for 168h, message 7, marked")
				if got := must(s.Get(t.Context(), counter)); got.AttemptRetention != d.Policy.AttemptRetention {
					t.Errorf("got the counter %+v, want it to be kept for AttemptRetention", got)
				}
			}
		})
	}
}

func TestALongWaitOfATransactionIsLogged(t *testing.T) {
	t.Parallel()
	takes := func(d time.Duration) func(context.Context, *sql.Tx) error {
		return func(context.Context, *sql.Tx) error { time.Sleep(d); return nil }
	}
	policy := dedup.Policy{OnStoreDown: dedup.RetryLater}
	busyFor := func(d time.Duration) func(*dedup.Guard, *database) {
		return func(g *dedup.Guard, db *database) {
			contract.Single(db).Claim(context.Background(), store.Claim{Key: key("1"), Owner: store.NewOwner(), Lease: d, AttemptRetention: d})
			for g.Deliver(context.Background(), dedup.Delivery{Key: key("1"), Tx: takes(0)}, nil).Outcome != dedup.Ran {
				time.Sleep(time.Second)
			}
		}
	}
	for name, c := range map[string]struct {
		setUp    func(*dedup.Guard, *database)
		handler  time.Duration
		warnings string
	}{
		"a handler that is a little slow": {handler: 9 * time.Second},
		"a handler that waits for a lock": {handler: time.Minute, warnings: "is still open"},
		"a key that is busy for a moment": {setUp: busyFor(9 * time.Second)},
		"a key that stays busy":           {setUp: busyFor(15 * time.Second), warnings: "held by another consumer"},
		"a short wait for a connection":   {setUp: func(_ *dedup.Guard, db *database) { db.queuedFor = 2 * time.Second }},
		"a long wait for a connection": {
			setUp: func(_ *dedup.Guard, db *database) { db.queuedFor = time.Hour }, warnings: "raise the size",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log lines
			db := newLedger(t).db
			g, err := dedup.New(db, dedup.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			if c.setUp != nil {
				c.setUp(g, db)
			}
			want(t, g.Deliver(t.Context(), dedup.Delivery{Key: key("2"), Policy: policy, Tx: takes(c.handler)}, nil), dedup.Ran, nil)
			if got := log.String(); !strings.Contains(got, c.warnings) || strings.Count(got, "\n") != min(len(c.warnings), 1) {
				t.Errorf("%s: got the log %q, want one line with %q, or none if that is empty", name, got, c.warnings)
			}
		})
	}
}

// The connection that it waits for may be that of the transaction around it.
func TestANestedTransactionDoesNotWaitForAConnectionForever(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t)
		l.deliver(t, dedup.Policy{}, func(ctx context.Context) error {
			l.db.queuedFor = time.Minute
			d := dedup.Delivery{Key: key("2"), Policy: dedup.Policy{OnStoreDown: dedup.RetryLater}, Tx: func(context.Context, *sql.Tx) error { return nil }}
			want(t, l.Deliver(ctx, d, nil), dedup.Deferred, errBoom)
			return nil
		})
	})
}

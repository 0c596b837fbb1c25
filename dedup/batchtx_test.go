package dedup_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// TransactBatch takes up to three requests, and leaves the others out.
func (b *database) TransactBatch(ctx context.Context, requests []store.TxRequest,
	do func(context.Context, *sql.Tx, []int) error) ([]store.ClaimResult, error) {
	if err := b.connect(ctx); err != nil {
		return nil, err
	}
	results := make([]store.ClaimResult, len(requests))
	var granted []int
	for i, r := range requests[:min(len(requests), 3)] {
		switch record, err := b.Get(context.WithoutCancel(ctx), r.Key); {
		case record.Status == store.StatusDone:
			results[i] = store.ClaimResult{State: store.Done, Fingerprint: record.Fingerprint}
		case err == nil:
			results[i].State = store.Busy
		default:
			results[i] = store.ClaimResult{State: store.Claimed, Attempt: 1}
			granted = append(granted, i)
		}
	}
	err := do(ctx, new(sql.Tx), granted)
	if err != nil {
		return nil, err
	}
	if b.commit != nil {
		err = b.commit()
	}
	if store.ErrorClassOf(err) == store.NotApplied {
		return nil, err
	}
	for _, i := range granted {
		r := requests[i]
		err = errors.Join(err, contract.Single(b).CompleteWith(ctx, r.Key, r.Owner, r.Retention, r.Fingerprint))
	}
	return results, err
}

func (*database) TransactStep(context.Context, store.Key, store.Owner, func(context.Context, *sql.Tx) (store.Steps, error)) error {
	return errors.ErrUnsupported
}

func TestABatchSharesOneTransaction(t *testing.T) {
	t.Parallel()
	fails := func(times int, class store.ErrorClass) func() error {
		return func() error {
			times--
			if times < 0 {
				return nil
			}
			return &store.Error{Class: class, Err: errBoom}
		}
	}
	returns := func(err error) func(context.Context) error { return func(context.Context) error { return err } }
	hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	done := func(l *ledger, ds []dedup.Delivery) {
		l.Deliver(context.Background(), dedup.Delivery{Key: key("b"), Fingerprint: 1}, succeed)
		<-l.events
	}
	// In a trace, a capital letter is a run in a shared transaction, and a lowercase letter is a run in its own. The signs
	// +, - and ? are the calls of AfterTx: committed, rolled back and unknown. An outcome is its first letter.
	for name, c := range map[string]struct {
		keys            string
		shared, alone   func(context.Context) error // the handler of b
		setUp           func(*ledger, []dedup.Delivery)
		trace, outcomes string
		takes           time.Duration
	}{
		"all are new":               {keys: "abc", trace: "ABC+++", outcomes: "rrr"},
		"the store leaves some out": {keys: "abcdefg", trace: "ABC+++DEF+++g+", outcomes: "rrrrrrr"},
		"a key is there twice":      {keys: "aba", trace: "AB++", outcomes: "rrs"},
		"a key is done":             {keys: "abc", setUp: done, trace: "AC++", outcomes: "rsr"},
		"one always fails":          {keys: "abc", shared: fail, alone: fail, trace: "AB--a+b-c+", outcomes: "rfr"},
		"one fails only in a batch": {keys: "abc", shared: fail, trace: "AB--a+b+c+", outcomes: "rrr"},
		"Permanent does not count":  {keys: "ab", shared: returns(dedup.Permanent(errBoom)), trace: "AB--a+b+", outcomes: "rr"},
		"nor does AlreadyDone":      {keys: "ab", shared: returns(dedup.AlreadyDone(errBoom)), trace: "AB--a+b+", outcomes: "rr"},
		"nor does RetryAfter":       {keys: "ab", shared: returns(dedup.RetryAfter(errBoom, time.Hour)), trace: "AB--a+b+", outcomes: "rr"},
		"one panics":                {keys: "ab", shared: func(context.Context) error { panic("out") }, trace: "AB--a+b+", outcomes: "rr"},
		"one ends its goroutine":    {keys: "ab", shared: func(context.Context) error { runtime.Goexit(); return nil }, trace: "AB--a+b+", outcomes: "rr"},
		"one hangs":                 {keys: "abc", shared: hang, trace: "AB--a+b+c+", outcomes: "rrr", takes: short().Lease},
		"a key is done with another fingerprint": {
			keys: "abc", trace: "AC++", outcomes: "rdr",
			setUp: func(l *ledger, ds []dedup.Delivery) { done(l, ds); ds[1].Fingerprint = 2 },
		},
		"an ordered message is a dead letter": {
			keys: "abc", trace: "AC++", outcomes: "rdr",
			setUp: func(l *ledger, ds []dedup.Delivery) {
				ds[1].Ordered = true
				l.MarkDead(context.Background(), ds[1], dedup.Result{Outcome: dedup.Failed, Err: errBoom, Attempt: 1})
			},
		},
		"one is redelivered": {
			keys: "abc", trace: "AC++b+", outcomes: "rrr",
			setUp: func(_ *ledger, ds []dedup.Delivery) { ds[1].Redelivered = true },
		},
		"one is in shadow mode": {
			keys: "abc", trace: "AC++", outcomes: "rdr",
			setUp: func(_ *ledger, ds []dedup.Delivery) { ds[1].Policy.Mode = dedup.Shadow },
		},
		"the claim fails": {
			keys: "ab", trace: "AB++", outcomes: "rr",
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.begin = fails(1, store.NotApplied) },
		},
		"the claim keeps failing although the store responds": {
			keys: "ab", trace: "a+b+", outcomes: "rr",
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.begin = fails(3, store.NotApplied) },
		},
		"the store rejects batches": {
			keys: "ab", trace: "a+b+", outcomes: "rr",
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.begin = fails(1, store.NotRetryable) },
		},
		"it waits for a connection": {
			keys: "ab", trace: "AB++", outcomes: "rr", takes: time.Hour,
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.queuedFor = time.Hour },
		},
		"the guard stops while it waits for a connection": {
			keys: "ab", outcomes: "dd", takes: time.Minute,
			setUp: func(l *ledger, _ []dedup.Delivery) {
				l.db.queuedFor = time.Hour
				time.AfterFunc(time.Minute, l.StopWaiting)
			},
		},
		"it waits for the store": {
			keys: "abcde", trace: "ABC+++DE++", outcomes: "rrrrr", takes: time.Minute,
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.downUntil = time.Now().Add(time.Minute) },
		},
		"the store stays down": {
			keys: "ab", outcomes: "dd", takes: 100 * time.Second,
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.downUntil = time.Now().Add(time.Hour) },
		},
		"the commit is rejected": {
			keys: "ab", trace: "AB--a+b+", outcomes: "rr",
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.commit = fails(1, store.NotApplied) },
		},
		"the reply to the commit is lost": {
			keys: "ab", trace: "AB??", outcomes: "ss",
			setUp: func(l *ledger, _ []dedup.Delivery) { l.db.commit = fails(1, store.MaybeApplied) },
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLedger(t)
			policy := short()
			policy.MaxAttempts = 2
			var trace, outcomes string
			var ds []dedup.Delivery
			owners := map[store.Owner]bool{}
			for id := range strings.SplitSeq(c.keys, "") {
				ds = append(ds, dedup.Delivery{Key: key(id), Message: 1, Policy: policy, Tx: func(ctx context.Context, tx *sql.Tx) error {
					owner := contract.TxRecordFrom(ctx).Owner
					err := dedup.AfterTx(ctx, func(end dedup.TxEnd) { trace += string("?+-"[end]) })
					if at, _ := dedup.FromContext(ctx); err != nil || (tx == nil && (at.Key.ID != id || at.Attempt != 0 || owners[owner])) {
						t.Errorf("%s: got %+v and %v, want the key %s with a new owner ID", name, at, err, id)
					}
					owners[owner] = true
					handler := c.alone
					letter := id
					if tx != nil {
						handler = c.shared
						letter = strings.ToUpper(id)
					}
					trace += letter
					if id != "b" || handler == nil {
						return nil
					}
					return handler(ctx)
				}})
			}
			if c.setUp != nil {
				c.setUp(l, ds)
			}
			start := time.Now()
			together := func(ctx context.Context, tx *sql.Tx, indices []int) error {
				for _, i := range indices {
					if err := ds[i].Tx(ctx, tx); err != nil {
						return err
					}
				}
				return nil
			}
			for _, r := range l.DeliverBatch(t.Context(), ds, dedup.BatchOptions{TxBatchHandler: together}) {
				outcomes += r.Outcome.String()[:1]
				if r.HandlerFailed && r.Outcome == dedup.Dead {
					t.Errorf("%s: one delivery has used up two attempts", name)
				}
			}
			if trace != c.trace || outcomes != c.outcomes || len(l.events) != len(ds) || time.Since(start).Truncate(time.Second) != c.takes {
				t.Errorf("%s: got %s, outcomes %s and %d events in %v, want %s, %s and %d in %v",
					name, trace, outcomes, len(l.events), time.Since(start), c.trace, c.outcomes, len(ds), c.takes)
			}
		})
	}
}

// restoredDatabase reports that it may have lost records.
type restoredDatabase struct{ *database }

func (restoredDatabase) Heartbeat(context.Context, store.Heartbeat) ([]store.HeartbeatReply, error) {
	return []store.HeartbeatReply{{Time: time.Now(), SinceLossSuspected: time.Second}}, nil
}

func TestAfterALossNoBatchRunsBeforeItsVerifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, err := dedup.New(restoredDatabase{newLedger(t).db}, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		watch(t, g)
		time.Sleep(2 * time.Second)
		d := dedup.Delivery{Tx: func(context.Context, *sql.Tx) error { return nil }}
		d.Policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) { return dedup.Happened, nil }
		o := dedup.BatchOptions{TxBatchHandler: func(context.Context, *sql.Tx, []int) error { return nil }}
		for _, r := range g.DeliverBatch(t.Context(), []dedup.Delivery{ofKey("a", d), ofKey("b", d)}, o) {
			want(t, r, dedup.Skipped, nil)
		}
	})
}

// spanCounter counts the spans that a tracer would leave open.
type spanCounter struct{ open int }

func (s *spanCounter) ObserveRun(ctx context.Context, _ dedup.Event) context.Context {
	s.open++
	return context.WithValue(ctx, s, true)
}

func (s *spanCounter) Observe(ctx context.Context, _ dedup.Event) {
	if ctx.Value(s) != nil {
		s.open--
	}
}

func TestAFailedBatchIsLoggedAndLeavesNoSpanOpen(t *testing.T) {
	t.Parallel()
	spans := new(spanCounter)
	var log strings.Builder
	g, err := dedup.New(newLedger(t).db, dedup.Options{Observer: spans, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	handler := func(ctx context.Context, _ *sql.Tx) error {
		err := dedup.AfterTx(ctx, func(dedup.TxEnd) {})
		if err != nil || context.Cause(ctx) != nil || ctx.Value(spans) == nil {
			t.Errorf("got %v, cause %v and span %v, want a running context with a span", err, context.Cause(ctx), ctx.Value(spans))
		}
		return nil
	}
	ds := []dedup.Delivery{{Key: key("a"), Tx: handler}, {Key: key("b"), Tx: handler}}
	g.DeliverBatch(t.Context(), ds, dedup.BatchOptions{TxBatchHandler: func(context.Context, *sql.Tx, []int) error { return errBoom }})
	if spans.open != 0 || strings.Count(log.String(), errBoom.Error()) != 1 {
		t.Errorf("got %d open spans and the log %q, want none and one line about the failure", spans.open, log.String())
	}
}

package pairs

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// testMovedBack follows a poison message without an ID through anylistener's Try or TryTx: an outage, its attempts, a
// duplicate, a lost rejection, and two moves back into its queue.
func testMovedBack(t *testing.T, b backend, inTx bool) {
	var down atomic.Bool
	l, err := anylistener.NewTryListener("g"+store.NewOwner().String(), withOutage(b.records, func(store.Key) bool { return down.Load() }), anylistener.Options{
		Key: key.Keys(), Retries: []time.Duration{0, 0}, NoSweep: true,
		Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: time.Minute},
	})
	must(t, err)
	var runCount, stepCount, afterTxCount int
	failure := errFailure
	try := func(ctx context.Context, m anylistener.Delivery) anylistener.Result {
		if inTx {
			return l.TryTx(ctx, m, func(ctx context.Context, _ *sql.Tx) error {
				runCount++
				err := dedup.AfterTx(ctx, func(dedup.TxEnd) { afterTxCount++ })
				return cmp.Or(err, failure)
			})
		}
		return l.Try(ctx, m, func(ctx context.Context) error {
			runCount++
			if _, err := dedup.Step(ctx, "first", func(context.Context) (int, error) { stepCount++; return 0, nil }); err != nil {
				return err
			}
			return failure
		})
	}
	finish := func(what string, m anylistener.Delivery, wantRuns int) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		runCount = 0
		r := try(ctx, m)
		for r.Action == anylistener.Redeliver && runCount <= wantRuns && sleep.For(ctx, r.Delay) {
			r = try(ctx, m)
		}
		if runCount != wantRuns || (r.Action == anylistener.Ack) != (failure == nil) || r.Action == anylistener.Redeliver {
			t.Errorf("%s: got %+v after %d runs, want it to end after %d", what, r, runCount, wantRuns)
		}
	}
	must(t, l.Run(t.Context(), func(ctx context.Context) error {
		m := anylistener.Delivery{Message: anylistener.Message{Topic: payments, Key: "7"}}
		down.Store(true)
		brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		if r := try(brief, m); r.Action != anylistener.Redeliver {
			t.Errorf("got %+v during the outage, want another delivery", r)
		}
		down.Store(false)
		finish("the message", m, 3)
		finish("a duplicate", anylistener.Delivery{Message: anylistener.Message{Topic: payments, Key: "7", ID: "2"}}, 3)
		finish("after a lost rejection", anylistener.Delivery{Message: anylistener.Message{Topic: payments, Key: "7"}, Redelivered: true}, 0)
		finish("moved back too early", m, 3)
		failure = nil
		finish("moved back after the fix", m, 1)
		finish("done", m, 0)
		return nil
	}))
	if inTx && afterTxCount != 10 {
		t.Errorf("got %d calls after a transaction, want one for each of the 10 runs", afterTxCount)
	}
	if !inTx && stepCount != 1 {
		t.Errorf("the step ran %d times, want once", stepCount)
	}
}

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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// redelivery is a delivery of the order 7 by a broker that redelivers by itself.
type redelivery struct {
	number      uint64 // identifies the message
	redelivered bool
}

// newOneTryConsumer returns a consumer for a consumer.OneTry that gives each message three attempts.
func newOneTryConsumer(t *testing.T, s store.Store) *consumer.Consumer[redelivery] {
	c, err := consumer.New(consumer.Broker[redelivery]{
		Name: "test", OneTry: true, DefaultKey: key.MessageID(), FitPolicy: dedup.Policy.WithDefaults,
		Decode: func(m redelivery, to *consumer.Message) {
			*to = consumer.Message{
				Fields: key.Message{Keys: "7"}, Topic: payments, Number: m.number, Redelivered: m.redelivered,
			}
		},
	}, s, consumer.Options{
		Group: "g" + store.NewOwner().String(), Key: key.Keys(), Policy: dedup.Policy{MaxAttempts: 3}, NoSweep: true,
		Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: time.Minute},
	})
	must(t, err)
	return c
}

// testMovedBack follows a poison message through a consumer.OneTry: an outage, its attempts, a duplicate, a lost
// rejection, and two moves back into its queue.
func testMovedBack(t *testing.T, b backend, inTx bool) {
	var down atomic.Bool
	c := newOneTryConsumer(t, withOutage(b.records, func(store.Key) bool { return down.Load() }))
	var runCount, stepCount, afterTxCount int
	failure := errFailure
	handler := &consumer.Handler[redelivery]{One: func(ctx context.Context, _ redelivery) error {
		runCount++
		_, err := dedup.Step(ctx, "first", func(context.Context) (int, error) { stepCount++; return 0, nil })
		return cmp.Or(err, failure)
	}}
	if inTx {
		handler = &consumer.Handler[redelivery]{Tx: func(ctx context.Context, _ *sql.Tx, _ redelivery) error {
			runCount++
			err := dedup.AfterTx(ctx, func(dedup.TxEnd) { afterTxCount++ })
			return cmp.Or(err, failure)
		}}
	}
	c.Handlers.Add(handler)
	tries := consumer.NewOneTry(c, []time.Duration{0})
	try := func(ctx context.Context, m redelivery) (consumer.Action, time.Duration) {
		batch := c.NewBatch([]redelivery{m})
		defer c.Release(batch)
		return tries.Try(ctx, batch.Items[0])
	}
	finish := func(what string, m redelivery, want consumer.Action, wantRuns int) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		runCount = 0
		action, pause := try(ctx, m)
		for (action == consumer.Wait || action == consumer.Retry) && runCount <= wantRuns && sleep.For(ctx, pause) {
			action, pause = try(ctx, m)
		}
		if action != want || runCount != wantRuns {
			t.Errorf("%s: got the action %v after %d runs, want %v after %d", what, action, runCount, want, wantRuns)
		}
	}
	must(t, c.Lifecycle.Run(t.Context(), nil, func() error {
		m := redelivery{number: 1}
		down.Store(true)
		brief, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if action, _ := try(brief, m); action != consumer.Wait {
			t.Errorf("got the action %v during the outage, want another delivery", action)
		}
		down.Store(false)
		finish("the message", m, consumer.DeadLetter, 3)
		finish("a duplicate", redelivery{number: 2}, consumer.DeadLetter, 3)
		finish("after a lost rejection", redelivery{number: 1, redelivered: true}, consumer.DeadLetter, 0)
		finish("moved back too early", m, consumer.DeadLetter, 3)
		failure = nil
		finish("moved back after the fix", m, consumer.Acknowledge, 1)
		finish("done", m, consumer.Acknowledge, 0)
		return nil
	}))
	if inTx && afterTxCount != 10 {
		t.Errorf("got %d calls after a transaction, want one for each of the 10 runs", afterTxCount)
	}
	if !inTx && stepCount != 1 {
		t.Errorf("the step ran %d times, want once", stepCount)
	}
}

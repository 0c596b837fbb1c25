package dedup

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// markPause is how long MarkDead waits before it retries after a store error.
const markPause = 200 * time.Millisecond

// MarkDead makes dedupctl and the live page show the key of d as a dead letter, for Policy.Retention or until
// the key is claimed again. Call it before you move a message to the dead-letter queue, with its last result.
//
// The mark keeps no message from running. MarkDead does nothing if the delivery never claimed the key or lost
// its lease, or if the key is done or has another owner by now. It takes up to [Options].ClaimTimeout, and
// only logs a failure.
func (g *Guard) MarkDead(ctx context.Context, d Delivery, r Result) {
	g.markDead(ctx, d, r, store.Release)
}

// RecordDead is [Guard.MarkDead] for a consumer that keeps order and counts retries by itself. As after a [Permanent]
// error, the same message then gets [ErrDeadLettered], so it cannot run behind its successors when its offset is
// rewound. Another message with the key still runs, and replaces the record.
func (g *Guard) RecordDead(ctx context.Context, d Delivery, r Result) {
	g.markDead(ctx, d, r, store.DeadLetter)
}

func (g *Guard) markDead(ctx context.Context, d Delivery, r Result, end store.End) {
	if r.Outcome.Finished() || r.Attempt == 0 || errors.Is(r.Err, ErrLeaseLost) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.options.ClaimTimeout)
	defer cancel()
	p := d.Policy.WithDefaults()
	claim := store.Claim{
		Key: d.Key, Owner: g.newOwner(d.Message).AsDead(),
		Lease: limits.MinDuration, AttemptRetention: max(p.Retention, p.AttemptRetention), NoTakeOver: true,
	}
	err := writeDeadMark(ctx, g.store, claim, end)
	for err != nil && store.ErrorClassOf(err) != store.NotRetryable && ctx.Err() == nil {
		sleep.For(ctx, markPause)
		err = writeDeadMark(ctx, g.store, claim, end)
	}
	if err != nil {
		g.logger.log(ctx, slog.LevelWarn, "dedup: a dead letter could not be marked, so dedupctl may not show it",
			slog.String("key", d.Key.String()), slog.Any("error", err), replayRemedy(d.Key))
	}
}

// writeDeadMark makes dedupctl show a key as a dead letter: it claims and settles the key, which leaves an owner ID
// with the dead-letter flag in the record. If the settlement fails, the very short lease frees the key.
func writeDeadMark(ctx context.Context, s store.Store, c store.Claim, end store.End) error {
	v, err := single.Of(s).Claim(ctx, c)
	if err == nil && v.State == store.Claimed {
		settlements := []store.Settlement{{
			Key: c.Key, Owner: c.Owner, End: end, Retention: c.AttemptRetention, Err: protocol.ErrNoResult,
		}}
		s.Settle(ctx, settlements)
		err = settlements[0].Err
	}
	if errors.Is(err, store.ErrNotOwner) { // an earlier try has succeeded, or another message has the key
		return nil
	}
	return err
}

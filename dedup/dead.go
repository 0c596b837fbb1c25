package dedup

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// markPause is how long MarkDead waits before it retries after a store error.
const markPause = 200 * time.Millisecond

// deadLetterOwner is the owner ID of every claim on the record of an ordered dead letter. Because all consumers use the
// same ID, such a claim is never refused as busy.
var deadLetterOwner = store.Owner{1}

// MarkDead makes dedupctl and the live page show the key of d as a dead letter, for Policy.Retention or until
// the key is claimed again. Call it before you move a message to the dead-letter queue, with its last result.
//
// The mark does not prevent any message from running, unless [Delivery].Ordered is set. The key is not marked if the
// delivery never claimed it, lost its lease or was a conflict, or if it is done or has another owner by now. MarkDead
// takes up to [Options].ClaimTimeout, and only logs a failure.
func (g *Guard) MarkDead(ctx context.Context, d Delivery, r Result) {
	if err := g.RecordDead(ctx, d, r); err != nil {
		g.logger.log(ctx, slog.LevelWarn, "dedup: a dead letter could not be marked, so dedupctl may not show it",
			slog.String("key", d.Key.String()), slog.Any("error", err), replayRemedy(d.Key))
	}
}

// RecordDead is [Guard.MarkDead], but returns the error of the store. It can be repeated.
func (g *Guard) RecordDead(ctx context.Context, d Delivery, r Result) error {
	if r.Outcome.Finished() {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.options.ClaimTimeout)
	defer cancel()
	owner := g.owners.next(d.Message).AsDead()
	err := g.deadLetters.write(ctx, &d, &r, owner)
	for err != nil && store.ErrorClassOf(err) != store.NotRetryable && ctx.Err() == nil {
		sleep.For(ctx, markPause)
		err = g.deadLetters.write(ctx, &d, &r, owner)
	}
	return err
}

// IsDeadLetter reports whether an ordered message was recorded as a dead letter, and has not been replayed since. It
// takes up to [Options].CallTimeout. Without [Delivery].Ordered it returns false at once.
func (g *Guard) IsDeadLetter(ctx context.Context, d Delivery) (bool, error) {
	if !d.Ordered {
		return false, nil
	}
	ctx, done := g.deadlines.Limit(ctx)
	defer done()
	return g.deadLetters.contains(ctx, d.Key, d.Message)
}

// deadLetters reads and writes the records that mark dead letters. Its callers must set a timeout.
type deadLetters struct{ store store.Store }

// write marks the business key, and then gives an ordered message a dead-letter record of its own.
func (dl deadLetters) write(ctx context.Context, d *Delivery, r *Result, owner store.Owner) error {
	p := d.Policy.WithDefaults()
	retention := max(p.Retention, p.AttemptRetention)
	if r.Attempt > 0 && !r.Conflict && !errors.Is(r.Err, ErrLeaseLost) {
		err := dl.markKey(ctx, d.Key, owner, retention, d.Ordered)
		if err != nil && !errors.Is(err, store.ErrNotOwner) { // an earlier try has succeeded, or another message has it
			return err
		}
	}
	if !d.Ordered {
		return nil
	}
	if dead, err := dl.contains(ctx, d.Key, d.Message); dead || err != nil {
		return err
	}
	return single.Of(dl.store).DeadLetter(ctx, d.Key.OfDeadLetter(d.Message), deadLetterOwner, retention)
}

// markKey claims and settles the business key, which leaves an owner ID with the dead-letter flag in the record. If
// the settlement fails, the very short lease frees the key. If block is set, that message cannot claim it again.
func (dl deadLetters) markKey(
	ctx context.Context, k store.Key, owner store.Owner, retention time.Duration, block bool,
) error {
	one := single.Of(dl.store)
	v, err := one.Claim(ctx, store.Claim{
		Key: k, Owner: owner, Lease: limits.MinDuration, AttemptRetention: retention, NoTakeOver: true,
	})
	switch {
	case err != nil || v.State != store.Claimed:
		return err
	case block: // The attempt stays counted, so later claims are not attempt 1 and look for a dead letter.
		return one.DeadLetter(ctx, k, owner, retention)
	}
	return one.Release(ctx, k, owner, false)
}

// contains reports whether a message has a dead-letter record. It finds out by claiming that record, because not
// every store can read a record without a claim.
func (dl deadLetters) contains(ctx context.Context, k store.Key, message uint64) (dead bool, _ error) {
	v, err := single.Of(dl.store).Claim(ctx, store.Claim{
		Key: k.OfDeadLetter(message), Owner: deadLetterOwner, Lease: limits.MinDuration, AttemptRetention: time.Minute,
		Err: protocol.ErrNoResult,
	})
	return err == nil && v.State == store.DeadLettered, err
}

// refuse takes back the granted claim of an ordered message that is a dead letter. The store grants such a
// claim if a duplicate has overwritten the record of the key.
func (dl deadLetters) refuse(ctx context.Context, a *attempt, c *store.Claim) {
	dead, err := dl.contains(ctx, a.key, a.message)
	if dead {
		c.Result = store.ClaimResult{State: store.DeadLettered}
		err = single.Of(dl.store).DeadLetter(ctx, a.key, a.owner, a.machine.Config.Retention)
	}
	if err != nil { // The claim was granted, so the error must be MaybeApplied.
		c.Err = &store.Error{Driver: "dedup", Op: "claim", Class: store.MaybeApplied, Err: err}
	}
}

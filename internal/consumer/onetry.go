package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// RedeliveryDelay is the minimum redelivery delay when no attempt was used up, such as for a busy key.
const RedeliveryDelay = time.Second

// OneTry delivers messages for a broker that handles redelivery itself. It is safe for concurrent use.
type OneTry[M any] struct {
	consumer *Consumer[M]
	delays   []time.Duration
}

// NewOneTry returns a OneTry for a consumer whose [Broker] has OneTry set. The last delay is repeated until
// Policy.MaxAttempts, which must be set, is reached. A failed message is also dead-lettered if [Message].Last is set.
func NewOneTry[M any](c *Consumer[M], delays []time.Duration) *OneTry[M] {
	return &OneTry[M]{consumer: c, delays: delays}
}

// Try delivers a message once. It returns the broker's next action and how long to wait before it. The item's Result
// holds the reason. If the item is Paused, the action is Wait.
//
// If a dead letter arrives with Redelivered set, the broker missed its rejection, so Try returns DeadLetter again.
// Without that flag, someone moved the message back into its queue, so its attempts are reset.
func (t *OneTry[M]) Try(ctx context.Context, it *Item[M]) (Action, time.Duration) {
	t.consumer.Process(ctx, []*Item[M]{it}, 1)
	action, delay, err := t.concludeTry(ctx, it)
	if err != nil {
		err = fmt.Errorf("%s: update the attempt count: %w", t.consumer.Rules.broker.Name, err)
		it.Result.Err = errors.Join(it.Result.Err, err)
		return Wait, max(RedeliveryDelay, RequestedDelay(&it.Result))
	}
	it.Report(action == DeadLetter)
	return action, delay
}

// concludeTry decides whether a processed message is acknowledged, redelivered or dead-lettered, and records a dead
// letter. It returns only errors of the store.
func (t *OneTry[M]) concludeTry(ctx context.Context, it *Item[M]) (Action, time.Duration, error) {
	r := &it.Result
	if r.Outcome == dedup.Dead && !r.HandlerFailed && errors.Is(r.Err, dedup.ErrDeadLettered) {
		recorded, err := t.consumer.Guard.IsDeadLetter(ctx, it.Delivery)
		if err != nil || (recorded && it.Delivery.Redelivered) {
			return DeadLetter, 0, err
		}
		if recorded {
			if err := t.reopen(ctx, it); err != nil {
				return Wait, 0, err
			}
			t.consumer.Process(ctx, []*Item[M]{it}, 1)
		}
	}
	if it.Paused {
		return Wait, max(RedeliveryDelay, RequestedDelay(r)), nil
	}
	// Without delays, NextAction returns DeadLetter for every failure that uses up an attempt.
	action, delay := NextAction(r, t.consumer.Interrupted(ctx, it), nil, new(int), &it.notStarted)
	if t.commitWasRejected(ctx, it) {
		action = DeadLetter
	}
	switch {
	case action == Acknowledge:
		return Acknowledge, 0, nil
	case r.Unrecorded:
		return Wait, max(RedeliveryDelay, r.RetryAfter), nil
	case r.Outcome == dedup.Deferred && it.Delivery.Err == nil && errors.Is(r.Err, store.ErrInvalid):
		// The store permanently rejects this key, e.g. it has no shard. So only the broker can count its deliveries.
		return Retry, delayAfter(it.message.Deliveries, t.delays), nil
	case action != DeadLetter && it.message.Err == nil: // Waiting does not help a message that cannot be decoded.
		return Wait, max(RedeliveryDelay, delay), nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout(t.consumer.Rules.Options))
	defer cancel()
	if r.Outcome != dedup.Dead && !it.message.Last {
		used, err := t.usedAttempts(ctx, it)
		if err != nil && (r.Shadow || r.Unprotected) { // After Wait it would run again and again until the store is back.
			return Retry, max(delayAfter(it.message.Deliveries, t.delays), RequestedDelay(r)), nil
		}
		if err != nil || used < it.Delivery.Policy.MaxAttempts {
			return Retry, max(delayAfter(used, t.delays), RequestedDelay(r)), err
		}
	}
	it.Delivery.Redelivered = true // If this delivery is tried again, it must not look like one that was moved back.
	return DeadLetter, 0, t.recordDead(ctx, it)
}

// commitWasRejected reports whether a transaction handler has succeeded, but a working database has rolled it back, as
// for a deferred constraint. The guard counts that as an attempt, so the delay of a failure must follow.
func (t *OneTry[M]) commitWasRejected(ctx context.Context, it *Item[M]) bool {
	r := &it.Result
	ran := it.Delivery.Tx != nil && r.Outcome == dedup.Deferred && r.Attempt > 0 && !dedup.IsNotStarted(r.Err)
	rolledBack := store.ErrorClassOf(r.Err) != store.MaybeApplied
	return ran && rolledBack && ctx.Err() == nil && !t.consumer.Health.StoreIsDown(ctx)
}

// usedAttempts returns how many attempts a message has used, including the one that has just failed.
func (t *OneTry[M]) usedAttempts(ctx context.Context, it *Item[M]) (int, error) {
	if !it.countedByGuard() {
		return contract.Single(t.consumer.store).Increment(ctx, it.counterKey(), it.Delivery.Policy.AttemptRetention)
	}
	counter, err := t.consumer.store.Get(ctx, it.counterKey())
	if errors.Is(err, store.ErrNoRecord) {
		return 0, nil
	}
	return counter.Attempt, err
}

// recordDead reports a dead letter. If the guard has not counted its attempts, it gets no dead-letter record, and its
// attempt counter is deleted so that it can run after it is moved back.
func (t *OneTry[M]) recordDead(ctx context.Context, it *Item[M]) error {
	d := t.consumer.Rules.DeadDelivery(it)
	if it.countedByGuard() {
		return t.consumer.Guard.RecordDead(ctx, d, it.Result)
	}
	d.Ordered = false
	t.consumer.Guard.MarkDead(ctx, d, it.Result)
	_ = t.forget(ctx, it.counterKey()) // If this fails, the message has fewer attempts after it is moved back.
	return nil
}

// reopen lets a dead letter run again, with all its attempts and its saved steps. The dead-letter record is deleted
// last, so that the next delivery can finish the work after an error.
func (t *OneTry[M]) reopen(ctx context.Context, it *Item[M]) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout(t.consumer.Rules.Options))
	defer cancel()
	d := &it.Delivery
	if err := t.forget(ctx, it.counterKey()); err != nil {
		return err
	}
	one := contract.Single(t.consumer.store)
	other := store.NewOwner().For(d.Message + 1) // Only a different message may claim a dead key.
	claim, err := one.Claim(ctx, store.Claim{
		Key: d.Key, Owner: other, Lease: settings.MinDuration, AttemptRetention: d.Policy.AttemptRetention, NoTakeOver: true,
	})
	if err != nil {
		return err
	}
	if claim.State == store.Claimed {
		_ = one.Release(ctx, d.Key, other, false) // If this fails, the very short lease frees the key.
	}
	return t.forget(ctx, d.Key.OfDeadLetter(d.Message))
}

// forget deletes a counter or a dead-letter record. It bypasses a cache, which never holds them and is slow to clear.
func (t *OneTry[M]) forget(ctx context.Context, k store.Key) error {
	if err := contract.WithoutLayers(t.consumer.store).Forget(ctx, k); !errors.Is(err, store.ErrNoRecord) {
		return err
	}
	return nil
}

// countedByGuard reports whether the guard counts the failures of this delivery toward Policy.MaxAttempts. That
// requires a handler that runs with a claim, and a key that is the same in every delivery.
func (it *Item[M]) countedByGuard() bool {
	r := &it.Result
	rejected := it.Delivery.Err != nil || r.Conflict || (r.Outcome == dedup.Deferred && errors.Is(r.Err, dedup.ErrCorrupt))
	return !rejected && !r.Shadow && !r.Unprotected && !it.hasRandomKey()
}

// hasRandomKey reports whether the message has neither a business key nor an ID.
func (it *Item[M]) hasRandomKey() bool { return it.Delivery.Fallback && it.message.Fields.ID == "" }

// counterKey returns the key of the record that counts the message's attempts.
func (it *Item[M]) counterKey() store.Key {
	k := it.Delivery.Key
	// In shadow mode a message also runs while its key function fails, so its key may change between deliveries.
	byID := it.Result.Shadow && it.message.Fields.ID != ""
	if byID || k.ID == "" || it.hasRandomKey() {
		k.ID = "#none"
	}
	return k.OfMessage(it.Delivery.Message)
}

// delayAfter returns the delay that follows an attempt. Attempts count from 1.
func delayAfter(attempt int, delays []time.Duration) time.Duration {
	if len(delays) == 0 {
		return RedeliveryDelay
	}
	return delays[min(cmp.Or(attempt, 1), len(delays))-1]
}

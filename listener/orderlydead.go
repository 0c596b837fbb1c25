package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// deadLetterKey returns the key of the record which says that a message is in the dead-letter queue. The record of
// the business key cannot say that: a duplicate overwrites it, and some messages have no key. A replayed message has
// another OffsetMsgId, so it runs.
func deadLetterKey(it *item) store.Key {
	d := &it.Delivery
	k := store.Key{Application: d.Key.Application, Topic: d.Key.Topic, ID: "dead:" + it.Source.OffsetMsgId}
	return k.OfMessage(d.Message)
}

// hasDeadLetter reports whether a message was published as a dead letter before. Every store can answer a claim, so
// it asks with one that expires at once. Shadow mode skips nothing, and does not ask.
func (l *DedupOrderlyListener) hasDeadLetter(ctx context.Context, it *item) (bool, error) {
	if it.Delivery.Policy.Mode == dedup.Shadow {
		return false, nil
	}
	ctx, cancel := l.storeContext(ctx)
	defer cancel()
	result, err := single.Of(l.store).Claim(ctx, store.Claim{
		Key: deadLetterKey(it), Owner: store.NewOwner(), Lease: limits.MinDuration, AttemptRetention: limits.MinDuration,
	})
	if err != nil {
		return false, fmt.Errorf("ask the store whether the message is a dead letter: %w", err)
	}
	return result.State == store.Done, nil
}

// deadLetter publishes a message to the dead-letter queue, and then records that. After an error, call it again.
func (l *DedupOrderlyListener) deadLetter(ctx context.Context, h *head) error {
	it := h.batch.Items[0]
	if l.send.Load() == nil {
		return errors.New("to publish a dead letter, make the consumer with the listener's ConsumerOptions")
	}
	h.published = h.published || l.publish(ctx, it.Source, l.copyOf(it.Source, rmq.DeadLetterPrefix), int32(h.failures)+1)
	if !h.published {
		time.AfterFunc(blockedTime, l.core.Health.Block(fmt.Sprint(it.Source.Queue)))
		return errors.New("the broker has not taken the dead letter")
	}
	if it.Delivery.Policy.Mode == dedup.Shadow {
		return nil
	}
	ctx, cancel := l.storeContext(ctx)
	defer cancel()
	_, err := single.Of(l.store).Complete(ctx, deadLetterKey(it), store.NewOwner(), it.Delivery.Policy.Retention)
	if err != nil {
		return fmt.Errorf("record the dead letter: %w", err)
	}
	return nil
}

func (l *DedupOrderlyListener) storeContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, cmp.Or(l.core.Options.Guard.ClaimTimeout, settings.ClaimTimeout))
}

package listener

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// Subscriber is the part of a push consumer that [DedupConcurrentListener.Subscribe]
// needs; rocketmq.PushConsumer is one.
type Subscriber interface {
	Subscribe(topic string, selector consumer.MessageSelector, f func(context.Context,
		...*primitive.MessageExt) (consumer.ConsumeResult, error)) error
}

// Subscribe subscribes c to topic with Each(h). It accepts tags that are not ASCII, and refuses a
// broadcasting consumer, a consumer of another group and a second subscription to a topic. If you change the tags
// after c.Unsubscribe, the broker may still filter by the old ones for up to a minute, and skips other messages.
//
// Prefer it to c.Subscribe when the batch size is above 1 and there are several topics. The client can put retries
// of several topics into one batch, and gives it to the callback of the first message. The listener passes each
// message to the handler of its topic, and sends it back if it knows none. It learns of a callback given to
// c.Subscribe only when the client first calls it for a topic.
func (l *base) Subscribe(
	c Subscriber, topic string, selector consumer.MessageSelector, h Handler,
) error {
	return l.subscribe(c, topic, selector, l.eachHandler(h))
}

// SubscribeTx is Subscribe with Tx(h) instead of Each(h).
func (l *base) SubscribeTx(
	c Subscriber, topic string, selector consumer.MessageSelector, h TxHandler,
) error {
	return l.subscribe(c, topic, selector, l.txHandler(h))
}

// SubscribeTxBatch is SubscribeTx for a handler that saves the new messages of a batch in one transaction. It needs a
// concurrent listener and an Options.BatchSize above 1. On MySQL, Run fails unless the pool uses mysqlstore.Connector.
func (l *base) SubscribeTxBatch(
	c Subscriber, topic string, selector consumer.MessageSelector, h TxBatchHandler,
) error {
	return l.subscribe(c, topic, selector, core.NewTxBatchHandler(h, l.copies.ForHandler))
}

func (l *base) subscribe(
	c Subscriber, topic string, selector consumer.MessageSelector, h *handler,
) error {
	c = unwrap(c)
	selector, err := push.BrokerSelector(selector)
	if err == nil {
		err = l.core.CheckHandler(topic, h)
	}
	if err == nil {
		err = l.checkSubscription(c, topic, selector)
	}
	if err == nil {
		err = c.Subscribe(topic, selector, l.callback(h))
	}
	if err != nil {
		return fmt.Errorf("listener: subscribe to %s: %w", topic, err)
	}
	l.core.SetHandler(topic, h)
	l.core.DisableFallback()
	l.reportSelectors(c)
	return nil
}

var errSubscribed = errors.New("the consumer has subscribed to this topic already, and would drop the messages of " +
	"the first subscription: subscribe once, with tags such as \"created || paid\"")

// checkSubscription refuses a second subscription to a topic, and a consumer with unsupported settings.
func (l *base) checkSubscription(c Subscriber, topic string, s consumer.MessageSelector) error {
	model, ok := push.ModelOf(c)
	if !ok { // c is a test double or the user's wrapper, whose settings cannot be read.
		return nil
	}
	if model == consumer.BroadCasting.String() {
		return push.ErrBroadcasting
	}
	if err := l.checkGroup(push.GroupOf(c)); err != nil {
		return err
	}
	if _, subscribed := push.Subscriptions(c)[rmq.InNamespace(l.options.Namespace, topic)]; subscribed {
		return errSubscribed
	}
	if managed := l.consumers.Current(); managed != nil {
		return managed.CheckNewTopic(topic, s)
	}
	l.warnOfSkips()
	return nil
}

// warnOfSkips logs once what a consumer that was made without ConsumerOptions can lose.
func (l *base) warnOfSkips() {
	l.warnedOfSkips.Do(func() {
		l.core.Log.Warn("dedup: without the listener's ConsumerOptions the client can skip messages in silence when a "+
			"topic gets more queues or loses unread messages: pass them to rocketmq.NewPushConsumer",
			"consumerGroup", l.group)
	})
}

// Wrap returns a callback to subscribe with instead of cb. It leaves duplicates out of
// the batch and calls cb once with the other messages. They all succeed if cb returns
// ConsumeSuccess and a nil error; otherwise they all come again. It never returns an error.
//
// Messages that come again are passed to cb one by one, up to Options.BatchParallel at once, so
// that one that always fails holds up no others. [dedup.AlreadyDone], [dedup.Permanent] and
// [dedup.NotStarted] count only in a call with one message. In a call with several they are
// plain failures, because they cannot tell which message they mean.
//
// If the consumer was made without ConsumerOptions and cb is the listener's only callback, cb also gets retries of
// other topics that the client has put into its batch; see docs/batches.md.
//
// A [DedupOrderlyListener] always calls cb with one message at a time.
func (l *base) Wrap(cb Callback) Callback {
	if cb == nil {
		return l.refuse("Wrap was given a nil callback")
	}
	return l.callback(l.batchHandler(cb))
}

// Each returns a callback that calls h for every message of a batch that is no duplicate.
// Up to Options.BatchParallel messages run at once, and each has its own outcome: when the
// broker delivers a batch again because one failed, those that succeeded are skipped.
func (l *base) Each(h Handler) Callback {
	if h == nil {
		return l.refuse("Each was given a nil handler")
	}
	return l.callback(l.eachHandler(h))
}

// Tx returns a callback that calls h for every message that is no duplicate, each in its
// own transaction. Your changes and the message's record are committed together: either
// both are there or neither is.
//
// The store must be a [store.Transactor], such as mysqlstore, and h must write only through
// tx. Anything else that h does, such as a call to another service, can happen again.
// [dedup.Guard.DoTx] tells which fields of the policy count. sample/recipes/orm has handlers
// with sqlx and GORM.
//
// Up to Options.BatchParallel messages of a batch run at once; each has its own outcome.
func (l *base) Tx(h TxHandler) Callback {
	switch {
	case h == nil:
		return l.refuse("Tx was given a nil handler")
	case !l.core.Guard.Transacts():
		return l.refuse("Tx needs a store with transactions, such as mysqlstore")
	}
	l.core.ExpectTx()
	return l.callback(l.txHandler(h))
}

// refuse logs a misuse of the API, such as a nil handler, and returns a callback that has every message retried.
func (l *base) refuse(mistake string) Callback {
	l.core.Log.Error("dedup: "+mistake+": every message will be sent back", "consumerGroup", l.group)
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if c, _ := primitive.GetOrderlyCtx(ctx); c != nil || l.options.orderly {
			return push.Suspend(c, msgs, firstPause), nil
		}
		return consumer.ConsumeRetryLater, nil
	}
}

// eachHandler returns a handler that calls h with a copy of the message. It has no function if h is nil.
func (l *base) eachHandler(h Handler) *handler {
	if h == nil {
		return new(handler)
	}
	return &handler{One: func(ctx context.Context, m *primitive.MessageExt) error {
		return h(ctx, l.copies.ForHandler(m))
	}}
}

// txHandler returns a transaction handler that calls h with a copy of the message. It has no function if h is nil.
func (l *base) txHandler(h TxHandler) *handler {
	if h == nil {
		return new(handler)
	}
	return &handler{Tx: func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		return h(ctx, tx, l.copies.ForHandler(m))
	}}
}

// batchHandler returns a handler that calls cb with copies of the messages.
func (l *base) batchHandler(cb Callback) *handler {
	batch := func(ctx context.Context, msgs ...*primitive.MessageExt) error {
		return push.AsError(cb(ctx, push.CopyAll(msgs, l.copies.ForHandler)...))
	}
	return &handler{
		One:   func(ctx context.Context, m *primitive.MessageExt) error { return batch(ctx, m) },
		Batch: batch,
	}
}

// route has the topic and the handler that the RocketMQ client has chosen for a batch.
type route struct {
	core.Route[*primitive.MessageExt]
	err error // wraps ErrGroup if the caller is a consumer of another group
}

// routeOf returns the route of a call whose batch begins with first. The client chooses the callback by that message,
// so routeOf also notes that its topic belongs to h.
func (l *base) routeOf(ctx context.Context, first *primitive.MessageExt, h *handler) (r route) {
	r.Topic = rmq.OriginalTopic(first, l.options.Namespace)
	r.Handler = h
	if c, _ := primitive.GetConsumerCtx(ctx); c != nil {
		r.err = l.checkGroup(c.ConsumerGroup)
		if l.consumers.Current() == nil && rmq.SimulationOf(ctx) == nil {
			l.warnOfSkips()
		}
	}
	if r.err == nil {
		l.core.SetHandler(r.Topic, h)
	}
	return r
}

// checkGroup returns ErrGroup if a consumer's group is known and is not the listener's.
func (l *base) checkGroup(group string) error {
	if group == "" || group == rmq.InNamespace(l.options.Namespace, l.group) {
		return nil
	}
	if namespace, ok := strings.CutSuffix("%"+group, "%"+l.group); ok {
		return fmt.Errorf("%w: %q is in the namespace %q, and Options.Namespace is %q: set Options.Namespace to "+
			"the consumer's WithNamespace", ErrGroup, group, strings.TrimPrefix(namespace, "%"),
			l.options.Namespace)
	}
	return fmt.Errorf("%w: %q, not %q: give the listener the group of its push consumer, and each group its own listener",
		ErrGroup, group, l.group)
}

// Tags returns the selector for messages with one of the given tags. Use it with the push consumer's own Subscribe
// if a tag is not ASCII: the client alone would get no message with such a tag. The listener's Subscribe needs none.
func Tags(tags ...string) consumer.MessageSelector {
	// Run reports a bad tag.
	s, _ := push.BrokerSelector(consumer.MessageSelector{Expression: strings.Join(tags, " || ")})
	return s
}

package listener

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Wrap returns a callback to subscribe with in place of your existing one. It filters duplicates out of the batch and
// calls cb once with the remaining messages. If cb returns ConsumeSuccess and a nil error, they all succeed; otherwise
// they are all retried. The returned callback never returns an error.
//
// Retried messages are passed to cb individually, up to Options.BatchParallel concurrently, so that a message that
// keeps failing does not hold up the others. [dedup.AlreadyDone], [dedup.Permanent] and [dedup.NotStarted] only take
// effect when cb is called with a single message. With several messages, these errors are treated as ordinary failures
// because they do not identify a message.
//
// Like the plain client, the listener never cancels cb's context. If cb outlasts Policy.MaxConsumeTime, its lease or
// Options.DrainTimeout, it keeps running and can overlap with another run of its key, but can start no new step. An
// open dedup.StepTx is rolled back.
//
// The broker also counts a retry when the listener sends a message back without calling cb, for example because its key
// is busy. So the concurrent listener lowers the ReconsumeTimes that cb sees to the key's number of failed runs. cb
// sees the broker's count on the last delivery of a key that has failed before, in a run without a claim, and when it
// consumes a dead-letter queue. The lowered count leaves out a run that hung, crashed, could not be recorded, or ran
// without this library, so do not use it to skip your own check for duplicates.
//
// A [DedupOrderlyListener] calls cb with one message at a time, and also treats consumer.Commit as success.
//
// If a framework created the consumer and cb is the only callback, cb also receives any retries from other topics that
// the client puts in the same batch; see docs/rocketmq.md#consumers-created-by-a-framework.
func (l *base) Wrap(cb Callback) Callback {
	if cb == nil {
		return l.reject(new(handler), "Wrap was given a nil callback")
	}
	if c := callbackOf(cb); c != nil && c.listener == l { // Wrapped twice, each message would fail with errNested.
		return cb
	}
	call := func(ctx context.Context, msgs []*primitive.MessageExt) error {
		result, err := cb(ctx, msgs...)
		return push.AsError(result, err, l.options.orderly)
	}
	batch := func(ctx context.Context, msgs ...*primitive.MessageExt) error {
		ctx, msgs = l.hideDeferrals(ctx, msgs)
		return l.callBatch(l.detach(ctx), msgs, false, call)
	}
	return l.accept(&handler{
		One:   func(ctx context.Context, m *primitive.MessageExt) error { return batch(ctx, m) },
		Batch: batch,
	})
}

// Each returns a callback that calls h for every message in a batch, skipping duplicates. Up to Options.BatchParallel
// messages are processed concurrently, and each succeeds or fails independently: if the broker redelivers a batch
// because one message failed, the ones that succeeded are skipped. An orderly listener processes each queue
// sequentially.
func (l *base) Each(h Handler) Callback {
	if h == nil {
		return l.reject(new(handler), "Each was given a nil handler")
	}
	return l.accept(&handler{One: func(ctx context.Context, m *primitive.MessageExt) error {
		return l.callOne(ctx, m, false, h)
	}})
}

// Tx returns a callback that calls h for every message in its own transaction, skipping duplicates. Your changes
// and the message's record are committed together:
//
//	saveOrder := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
//		_, err := tx.ExecContext(ctx, "INSERT INTO orders (body) VALUES (?)", m.Body)
//		return err
//	}
//	err = c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(saveOrder))
//
// The store must be a [store.Transactor]; on MySQL, its pool must use mysqlstore.Connector. h must write only through
// tx: any other side effect, such as a call to another service, may be repeated. Batches are processed as with Each.
//
// See [dedup.Guard.DoTx] for the policy fields that apply, and sample/recipes/orm for sqlx, GORM and ent handlers.
func (l *base) Tx(h TxHandler) Callback {
	if h == nil {
		return l.reject(new(handler), "Tx was given a nil handler")
	}
	return l.acceptTx(&handler{Tx: func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		return l.callOne(ctx, m, true, func(ctx context.Context, m *primitive.MessageExt) error { return h(ctx, tx, m) })
	}})
}

// TxBatch is like Tx, but saves all the new messages in a batch in a single transaction. It requires a concurrent
// listener and a WithConsumeMessageBatchMaxSize greater than 1.
func (l *base) TxBatch(h TxBatchHandler) Callback {
	if h == nil {
		return l.reject(new(handler), "TxBatch was given a nil handler")
	}
	batch := func(ctx context.Context, tx *sql.Tx, msgs []*primitive.MessageExt) error {
		call := func(ctx context.Context, msgs []*primitive.MessageExt) error { return h(ctx, tx, msgs) }
		return l.callBatch(ctx, msgs, true, call)
	}
	return l.acceptTx(&handler{
		Tx: func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
			return batch(ctx, tx, []*primitive.MessageExt{m})
		},
		TxBatch: batch,
	})
}

func (l *base) acceptTx(h *handler) Callback {
	if _, simulated := store.As[rmq.CrashStore](l.store); simulated { // The test may be about another handler.
		return l.register(h, func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			return consumer.ConsumeRetryLater, rmq.ErrTxInCrashTest
		})
	}
	if !l.core.Guard.Transacts() {
		return l.reject(h, "Tx requires a store that supports transactions, such as mysqlstore")
	}
	return l.accept(h)
}

func (l *base) accept(h *handler) Callback {
	return l.register(h, l.callbackFor(h, false))
}

// reject logs why a handler cannot run, and returns a callback that retries every message. The subscription or the
// start then fails, so only a framework's consumer can call that callback.
func (l *base) reject(h *handler, problem string) Callback {
	l.core.Log.Error("dedup: "+problem+": every message will be sent back", "consumerGroup", l.group)
	return l.register(h, func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if c, _ := primitive.GetOrderlyCtx(ctx); c != nil || l.options.orderly {
			return push.Suspend(c, msgs, firstDelay), nil
		}
		return consumer.ConsumeRetryLater, nil
	})
}

// register adds a handler to the startup checks, and returns consume as a Callback that callbackOf recognizes.
func (l *base) register(h *handler, consume Callback) Callback {
	l.core.Handlers.Add(h)
	c := &callback{listener: l, handler: h, consume: consume}
	return c.call
}

// route holds the topic and handler that the RocketMQ client chose for a batch.
type route struct {
	core.Route[*primitive.MessageExt]
	err error // wraps ErrGroup if the caller is a consumer of another group

	queue      primitive.MessageQueue // only for the orderly listener
	simulation *rmq.Simulation        // nil unless package listenertest delivers the batch

	// These are set only if the client of NewPushConsumer will read the result, and can send the batch back.
	retrier     *push.Retrier
	clientQueue push.Queue // nil if it is unknown

	clientsBatch []*primitive.MessageExt // the messages that the client passed to its callback; nil if unknown

	// regrouped means that a framework's middleware has split or filtered the client's batch. The client's result and
	// delay level then also apply to messages that this call did not receive.
	regrouped bool
}

// isAbandoned reports whether the client is known to have lost the queue. It then ignores the callback's result.
func (r *route) isAbandoned() bool { return r.clientQueue != nil && r.clientQueue.IsDroppd() }

// routeOf returns the route of a call with at least one message. The client chooses the callback by the first
// message, so routeOf also records that its topic belongs to h.
func (l *base) routeOf(
	ctx context.Context, msgs []*primitive.MessageExt, h *handler, simulation *rmq.Simulation,
) (r route) {
	l.fixLimits()
	r.Topic = rmq.OriginalTopic(msgs[0], l.options.Namespace)
	r.Handler = h
	r.simulation = simulation
	if c, _ := primitive.GetConsumerCtx(ctx); c != nil {
		r.err = l.checkGroup(c.ConsumerGroup)
		r.clientsBatch = c.Msgs
		r.regrouped = len(c.Msgs) > len(msgs)
		if simulation == nil {
			l.warnAboutMissingProtection()
		}
	}
	if r.err == nil {
		l.core.Handlers.Set(r.Topic, h)
	}
	return r
}

// checkGroup returns ErrGroup if a consumer's group is known and is not the listener's.
func (l *base) checkGroup(group string) error {
	if group == "" || group == rmq.InNamespace(l.options.Namespace, l.group) {
		return nil
	}
	if namespace, ok := strings.CutSuffix("%"+group, "%"+l.group); ok {
		return fmt.Errorf("%w: %q is in namespace %q, but Options.Namespace is %q: set Options.Namespace to "+
			"the value passed to WithNamespace", ErrGroup, group, strings.TrimPrefix(namespace, "%"),
			l.options.Namespace)
	}
	return fmt.Errorf("%w: %q, not %q: use the same group for the listener and its consumer, and one listener per group",
		ErrGroup, group, l.group)
}

// Tags returns a selector that matches messages with any of the given tags, or all messages if no tags are given. Use
// it to subscribe a framework-created consumer to non-ASCII tags; otherwise the client never receives those messages.
//
// Pass each tag as its own argument. Subscribe and Attach reject a tag that looks mistyped, such as "paid,refunded".
func Tags(tags ...string) consumer.MessageSelector {
	// An invalid tag is reported on subscribe or at startup.
	s, _ := push.BrokerSelector(consumer.MessageSelector{Expression: strings.Join(tags, " || ")})
	return s
}

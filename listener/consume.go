package listener

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// ErrGroup is wrapped when the consumer has another group or namespace than the listener. Give both the same.
// Until then messages are deferred: the records of the other group could make the listener skip a message that
// never ran.
var ErrGroup = errors.New("listener: delivered for another consumer group")

// newCallback registers a handler and returns the function that the RocketMQ client calls with its messages.
func (l *DedupConcurrentListener) newCallback(h *handler) Callback {
	l.core.AddHandler(h)
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		pool.Stack()
		if len(msgs) == 0 {
			return consumer.ConsumeRetryLater, nil
		}
		// The client chooses the callback by the first message of a batch, so that topic belongs to h.
		l.core.SetHandler(rmq.OriginalTopic(msgs[0], l.options.Namespace), h)
		managed := l.client.Load()
		c, _ := primitive.GetConcurrentlyCtx(ctx)
		if managed == nil || c == nil {
			return l.consumeUnlessDraining(ctx, msgs), nil
		}
		if level, refused := refusedLevel(msgs[0]); refused {
			return l.sendBackAgain(ctx, c, msgs, level), nil
		}
		managed.monitor.observe(ctx, msgs[0])
		result := l.consumeUnlessDraining(ctx, msgs)
		if result == consumer.ConsumeSuccess || l.gate.isStopped() { // A stopped client sends nothing back.
			return result, nil
		}
		return l.prepareSendBack(ctx, msgs, c.DelayLevelWhenNextConsume), nil
	}
}

// consumeUnlessDraining processes a batch. If shutdown has begun or interrupts the batch, it blocks until the push
// consumer has stopped, because returning ConsumeRetryLater earlier would use up one of the messages' retries.
func (l *DedupConcurrentListener) consumeUnlessDraining(
	ctx context.Context, msgs []*primitive.MessageExt,
) consumer.ConsumeResult {
	result, interrupted := consumer.ConsumeRetryLater, true
	if l.gate.enter() {
		result, interrupted = l.consume(ctx, msgs)
	}
	if interrupted {
		<-l.gate.stopped
	}
	return result
}

// consume deduplicates and handles a batch, and returns the result for the RocketMQ client. Call it only after
// gate.enter has returned true. interrupted is true if shutdown has cut the batch short.
func (l *DedupConcurrentListener) consume(
	ctx context.Context, msgs []*primitive.MessageExt,
) (_ consumer.ConsumeResult, interrupted bool) {
	defer l.gate.leave()
	if l.send.Load() == nil {
		l.warned.Do(l.warnOfPlainConsumer)
	}
	ctx, cancel := cancelledWith(ctx, l.core.HandlerContext())
	defer cancel()
	batch := l.core.NewBatch(msgs)
	defer l.core.Release(batch)
	items := batch.Items
	if err := l.checkGroup(ctx); err != nil {
		l.core.Refuse(items, err)
	}
	l.core.Process(ctx, items, l.options.Parallel)
	if allFinished(items) {
		return consumer.ConsumeSuccess, false
	}
	l.rescueLastDeliveries(ctx, items)
	l.markDead(ctx, items)
	result := l.answer(ctx, items)
	return result, result != consumer.ConsumeSuccess && l.draining(items)
}

func allFinished(items []*item) bool {
	return !slices.ContainsFunc(items, func(it *item) bool { return !it.Finished() })
}

// draining reports whether shutdown has cancelled the handlers, or stopped a message of this batch from waiting.
func (l *DedupConcurrentListener) draining(items []*item) bool {
	return l.core.HandlerContext().Err() != nil ||
		slices.ContainsFunc(items, func(it *item) bool { return errors.Is(it.Result.Err, dedup.ErrDraining) })
}

// decode converts a RocketMQ message to the broker-independent core.Message. It decompresses m in place.
func (l *base) decode(m *primitive.MessageExt, to *core.Message) {
	to.Topic = rmq.OriginalTopic(m, l.options.Namespace)
	to.Err = l.restore(m)
	to.Fields = key.Message{Topic: m.Topic, Tag: m.GetTags(), Keys: m.GetKeys(), ID: m.MsgId, Body: m.Body, Source: m}
	to.Number, to.Properties = messageNumber(m), m
	to.Redelivered = m.ReconsumeTimes > 0
	to.Last = !l.options.orderly && m.ReconsumeTimes >= l.options.MaxReconsumeTimes
}

// checkGroup returns ErrGroup if the client's context names another consumer group than the listener's.
func (l *base) checkGroup(ctx context.Context) error {
	c, ok := primitive.GetConsumerCtx(ctx)
	if !ok || c == nil || c.ConsumerGroup == "" || c.ConsumerGroup == rmq.InNamespace(l.options.Namespace, l.group) {
		return nil
	}
	if namespace, ok := strings.CutSuffix("%"+c.ConsumerGroup, "%"+l.group); ok {
		return fmt.Errorf("%w: %q is in the namespace %q, and Options.Namespace is %q: set Options.Namespace to "+
			"the consumer's WithNamespace", ErrGroup, c.ConsumerGroup, strings.TrimPrefix(namespace, "%"),
			l.options.Namespace)
	}
	return fmt.Errorf("%w: %q, not %q: give the listener the group of its push consumer, and each group its own listener",
		ErrGroup, c.ConsumerGroup, l.group)
}

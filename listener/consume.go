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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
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
		r := l.routeOf(ctx, msgs[0], h)
		managed := l.consumers.Current()
		c, _ := primitive.GetConcurrentlyCtx(ctx)
		if managed == nil || c == nil || r.err != nil {
			return l.consumeUnlessDraining(ctx, r, msgs), nil
		}
		if level, refused := push.RefusedLevel(msgs[0]); refused {
			return l.sender.SendBackAgain(ctx, c, msgs, level), nil
		}
		managed.Observe(ctx, msgs[0])
		result := l.consumeUnlessDraining(ctx, r, msgs)
		if result == consumer.ConsumeSuccess || l.gate.isStopped() { // A stopped client sends nothing back.
			return result, nil
		}
		return l.sender.PrepareSendBack(ctx, msgs, c.DelayLevelWhenNextConsume), nil
	}
}

// consumeUnlessDraining processes a batch. If shutdown has begun or interrupts the batch, it blocks until the push
// consumer has stopped, because returning ConsumeRetryLater earlier would use up one of the messages' retries.
func (l *DedupConcurrentListener) consumeUnlessDraining(
	ctx context.Context, r route, msgs []*primitive.MessageExt,
) consumer.ConsumeResult {
	result := consumer.ConsumeRetryLater
	interrupted := true
	if l.gate.enter() {
		result, interrupted = l.consume(ctx, r, msgs)
	}
	if interrupted {
		<-l.gate.stopped
	}
	return result
}

// consume deduplicates and handles a batch, and returns the result for the RocketMQ client. Call it only after
// gate.enter has returned true. interrupted is true if shutdown has cut the batch short.
func (l *DedupConcurrentListener) consume(
	ctx context.Context, r route, msgs []*primitive.MessageExt,
) (_ consumer.ConsumeResult, interrupted bool) {
	defer l.gate.leave()
	if !l.sender.CanSend() {
		l.warned.Do(l.warnOfPlainConsumer)
	}
	ctx, cancel := cancelledWith(ctx, l.core.HandlerContext())
	defer cancel()
	batch := l.core.NewRoutedBatch(r.Route, msgs)
	defer l.core.Release(batch)
	items := batch.Items
	if r.err != nil {
		l.core.Refuse(items, r.err)
	}
	l.core.Process(ctx, items, l.options.Parallel)
	if allFinished(items) {
		return consumer.ConsumeSuccess, false
	}
	if r.err == nil { // Another group's messages must not reach this group's retry topic or records.
		l.rescueLastDeliveries(ctx, items)
		l.markDead(ctx, items)
		l.split(ctx, items)
	}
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
	to.Origin = rmq.DeadLetterSource(m)
	seen := l.copies.AfterInterceptors(m)
	if seen != m {
		to.Err = l.restore(seen)
	}
	to.Fields = key.Message{
		Topic: seen.Topic, Tag: seen.GetTags(), Keys: seen.GetKeys(), ID: seen.MsgId, Body: seen.Body, Source: seen,
	}
	to.Number = messageNumber(m)
	to.Properties = seen
	to.Redelivered = m.ReconsumeTimes > 0
	to.Last = !l.options.orderly && m.ReconsumeTimes >= l.options.MaxReconsumeTimes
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

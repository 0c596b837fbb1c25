package listener

import (
	"context"
	"slices"
	"time"

	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// filter is called by the client with the messages of each pull, and runs the user's filter hooks. If a hook fails,
// filter keeps the messages. The plain client would ignore the error and skip them all.
func (c *client) filter(pull *hooks.FilterMessageContext) ([]*primitive.MessageExt, error) {
	msgs := pull.Msg
	for _, hook := range c.settings.filterHooks {
		pull.Msg = slices.Clone(msgs)
		kept, err := hook(pull)
		if err != nil {
			c.listener.core.Log.Error("dedup: a hook of WithFilterMessageHook has failed, so its messages are not filtered",
				"consumerGroup", c.listener.group, "topic", pull.MQ.Topic, "error", err)
			continue
		}
		msgs = kept
	}
	if pull.MQ.Topic == rmq.RetryPrefix+c.brokers.Group {
		return c.checkRetries(pull.MQ, msgs), nil
	}
	return msgs, nil
}

// checkRetries logs the retries of topics for which the client has no callback, and returns the messages to deliver.
// An orderly consumer would skip such retries, so they become dead letters here. A concurrent one sends back the whole
// batch that begins with one, so it is sent back alone here if a message that can run follows it.
func (c *client) checkRetries(q *primitive.MessageQueue, msgs []*primitive.MessageExt) (kept []*primitive.MessageExt) {
	l := c.listener
	c.mu.Lock()
	subscribed := subscriptions(c.push)
	c.mu.Unlock()
	if subscribed == nil {
		return msgs
	}
	handled := l.core.Topics() // The client keeps a callback after Unsubscribe.
	canRun := func(m *primitive.MessageExt) bool {
		_, ok := subscribed[rmq.OriginalTopic(m, "")]
		return ok || slices.Contains(handled, rmq.OriginalTopic(m, l.options.Namespace))
	}
	for i, m := range msgs {
		if canRun(m) {
			kept = append(kept, m)
			continue
		}
		l.core.Log.Error("dedup: a retry cannot run here: subscribe all processes of the group to its topic",
			"consumerGroup", l.group, "topic", rmq.OriginalTopic(m, l.options.Namespace), "msgId", m.MsgId,
			"deadLetter", l.options.orderly || m.ReconsumeTimes >= l.options.MaxReconsumeTimes)
		sharesBatch := l.options.BatchSize > 1 && slices.ContainsFunc(msgs[i:], canRun)
		if !l.options.orderly && !sharesBatch {
			kept = append(kept, m)
			continue
		}
		m.Queue = q      // The client sets it only after the hooks.
		_ = l.restore(m) // After an error, the copy has a property that names its compression.
		if l.options.orderly {
			l.awaitDeadLetter(m)
			continue
		}
		sent := l.sendBack(context.Background(), m, 0)
		if !sent {
			kept = append(kept, m)
		}
	}
	return kept
}

// awaitDeadLetter publishes m to the dead-letter queue, and tries again until that works or the consumer has stopped.
func (l *base) awaitDeadLetter(m *primitive.MessageExt) {
	for !l.publish(context.Background(), m, l.copyOf(m, rmq.DeadLetterPrefix), m.ReconsumeTimes+1) {
		select {
		case <-l.gate.stopped:
			return
		case <-time.After(firstPause):
		}
	}
}

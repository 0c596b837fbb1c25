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
// A concurrent consumer sends such retries back. An orderly one would skip them, so they become dead letters here.
func (c *client) checkRetries(q *primitive.MessageQueue, msgs []*primitive.MessageExt) (kept []*primitive.MessageExt) {
	l := c.listener
	c.mu.Lock()
	subscribed := subscriptions(c.push)
	c.mu.Unlock()
	if subscribed == nil {
		return msgs
	}
	handled := l.core.Topics() // The client keeps a callback after Unsubscribe.
	for _, m := range msgs {
		topic := rmq.OriginalTopic(m, l.options.Namespace)
		if _, ok := subscribed[rmq.OriginalTopic(m, "")]; ok || slices.Contains(handled, topic) {
			kept = append(kept, m)
			continue
		}
		l.core.Log.Error("dedup: a retry cannot run here: subscribe all processes of the group to its topic",
			"consumerGroup", l.group, "topic", topic, "msgId", m.MsgId,
			"deadLetter", l.options.orderly || m.ReconsumeTimes >= l.options.MaxReconsumeTimes)
		if !l.options.orderly {
			kept = append(kept, m)
			continue
		}
		m.Queue = q // The client sets it only after the hooks.
		l.awaitDeadLetter(m)
	}
	return kept
}

// awaitDeadLetter publishes m to the dead-letter queue, and tries again until that works or the consumer has stopped.
func (l *base) awaitDeadLetter(m *primitive.MessageExt) {
	_ = l.restore(m) // After an error, the dead letter has a property that names its compression.
	for !l.publish(context.Background(), m, l.copyOf(m, rmq.DeadLetterPrefix), m.ReconsumeTimes+1) {
		select {
		case <-l.gate.stopped:
			return
		case <-time.After(firstPause):
		}
	}
}

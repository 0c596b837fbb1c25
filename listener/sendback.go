package listener

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// blockedTime is how long a queue is reported as blocked after a failed send-back. It is longer than the client
// takes to try again, so the report has no gaps while the failure lasts.
const blockedTime = 15 * time.Second

// sendBackAgain handles messages that the broker has refused to take back for a retry. The client delivers them
// again every five seconds without any limit, so only the send is repeated and the handler does not run.
func (l *DedupConcurrentListener) sendBackAgain(
	ctx context.Context, c *primitive.ConsumeConcurrentlyContext, msgs []*primitive.MessageExt, level int,
) consumer.ConsumeResult {
	c.DelayLevelWhenNextConsume = level
	for _, m := range msgs {
		m.ReconsumeTimes-- // The client has counted the refusal as a retry.
	}
	if l.sendAllBack(ctx, msgs, level) {
		return consumer.ConsumeSuccess
	}
	time.AfterFunc(blockedTime, l.core.Health.Block(c.MQ.String()))
	return consumer.ConsumeRetryLater
}

// prepareSendBack marks messages that the client is about to send back, so that a refusal can be recognised.
// If the client would route their retries wrongly, the listener sends them back itself.
func (l *DedupConcurrentListener) prepareSendBack(
	ctx context.Context, msgs []*primitive.MessageExt, level int,
) consumer.ConsumeResult {
	if slices.ContainsFunc(msgs, hasForeignRetryTopic) && l.sendAllBack(ctx, msgs, level) {
		return consumer.ConsumeSuccess
	}
	for _, m := range msgs {
		m.WithProperty(rmq.SentBackProperty, fmt.Sprint(m.OffsetMsgId, " ", level, " ", m.ReconsumeTimes))
	}
	return consumer.ConsumeRetryLater
}

// hasForeignRetryTopic reports whether m was a retry of another topic before, as dead letters and forwarded messages
// may have been. The broker would keep that topic in a retry of m, and the client would find no callback for it.
func hasForeignRetryTopic(m *primitive.MessageExt) bool {
	topic := m.GetProperty(primitive.PropertyRetryTopic)
	return topic != "" && topic != m.Topic && !strings.HasPrefix(m.Topic, rmq.RetryPrefix)
}

// refusedLevel reports whether the broker has refused to take a message back, and with which delay level. After
// a refusal the client delivers the same stored message again and counts one more retry.
func refusedLevel(m *primitive.MessageExt) (level int, refused bool) {
	if m.ReconsumeTimes == 0 {
		return 0, false
	}
	var id string
	var retries int32
	_, err := fmt.Sscan(m.GetProperty(rmq.SentBackProperty), &id, &level, &retries)
	return level, err == nil && id == m.OffsetMsgId && m.ReconsumeTimes == retries+1
}

// sendAllBack sends each message of a batch back for a retry, and stops at the first failure. The client then sends
// the whole batch back, so the earlier messages are delivered twice.
func (l *DedupConcurrentListener) sendAllBack(ctx context.Context, msgs []*primitive.MessageExt, level int) bool {
	for _, m := range msgs {
		if !l.sendBack(ctx, m, level) {
			return false
		}
	}
	return true
}

// sendBack publishes one message to the retry topic, or to the dead-letter queue if it has no retries left, as the
// broker would. It reports whether the message may be acknowledged.
func (l *DedupConcurrentListener) sendBack(ctx context.Context, m *primitive.MessageExt, level int) bool {
	if level == deadLetter || m.ReconsumeTimes >= l.options.MaxReconsumeTimes {
		return l.publish(ctx, m, l.copyOf(m, rmq.DeadLetterPrefix), m.ReconsumeTimes+1)
	}
	if level == 0 {
		level = levels(l.options.DelayLevels).brokerDefault(m.ReconsumeTimes)
	}
	retry := l.copyOf(m, rmq.RetryPrefix).WithDelayTimeLevel(level)
	if timesRepublished(m) > 0 {
		retry.WithProperty(rmq.RepublishedProperty, m.GetProperty(rmq.RepublishedProperty))
	}
	return l.publish(ctx, m, retry, m.ReconsumeTimes+1)
}

// publish sends the retry or dead letter made from a message, and reports whether the original may be acknowledged.
func (l *DedupConcurrentListener) publish(
	ctx context.Context, m *primitive.MessageExt, c *primitive.Message, reconsumeTimes int32,
) bool {
	send := l.send.Load()
	if send == nil {
		return false
	}
	err := (*send)(context.WithoutCancel(ctx), c, reconsumeTimes)
	if err != nil {
		l.core.Log.ErrorContext(ctx, "dedup: a retry or a dead letter could not be sent; the message is not acknowledged",
			"topic", c.Topic, "msgId", m.MsgId, "error", err)
	}
	return err == nil
}

// sendFunc publishes a message to the group's retry topic or dead-letter queue, whichever its Topic names. The
// message arrives with the given number of retries already used.
type sendFunc func(ctx context.Context, m *primitive.Message, reconsumeTimes int32) error

// sendWith sets the function with which the listener publishes retries and dead letters itself.
func (l *DedupConcurrentListener) sendWith(send sendFunc) { l.send.Store(&send) }

// copyOf returns a copy of a message that is addressed to the group's retry topic or dead-letter queue, depending on
// the prefix.
func (l *DedupConcurrentListener) copyOf(m *primitive.MessageExt, prefix string) *primitive.Message {
	return rmq.CopyTo(prefix+rmq.InNamespace(l.options.Namespace, l.group), m)
}

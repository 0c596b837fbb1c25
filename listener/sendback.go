package listener

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// blockedTime is how long metrics show a queue as blocked after a retry could not be sent to the broker. It is
// longer than the client takes to try again, so the gauge has no gaps while the failure lasts.
const blockedTime = 15 * time.Second

// sendBackAgain handles messages whose retry the broker has refused to store. The client redelivers those locally
// every five seconds for ever, so it publishes the retry again without running the handler.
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

// prepareSendBack adds a property to messages that need a retry, so that they are recognised if the broker refuses
// the retry and the client redelivers them. If a retry would get the wrong topic, it publishes the retries itself.
func (l *base) prepareSendBack(
	ctx context.Context, msgs []*primitive.MessageExt, level int,
) consumer.ConsumeResult {
	if slices.ContainsFunc(msgs, rmq.HasForeignRetryTopic) && l.sendAllBack(ctx, msgs, level) {
		return consumer.ConsumeSuccess
	}
	for _, m := range msgs {
		m.WithProperty(rmq.SentBackProperty, fmt.Sprint(m.OffsetMsgId, " ", level, " ", m.ReconsumeTimes))
	}
	return consumer.ConsumeRetryLater
}

// refusedLevel reports whether m is being redelivered because the broker refused to store its retry, and returns the
// delay level that was asked for. Such a message has the same OffsetMsgId as before and a retry count one higher.
func refusedLevel(m *primitive.MessageExt) (level int, refused bool) {
	if m.ReconsumeTimes == 0 {
		return 0, false
	}
	var id string
	var retries int32
	_, err := fmt.Sscan(m.GetProperty(rmq.SentBackProperty), &id, &level, &retries)
	return level, err == nil && id == m.OffsetMsgId && m.ReconsumeTimes == retries+1
}

// sendAllBack publishes a retry for each message of a batch, and returns false at the first failure. The client then
// retries the whole batch, so the earlier messages are delivered twice.
func (l *base) sendAllBack(ctx context.Context, msgs []*primitive.MessageExt, level int) bool {
	for _, m := range msgs {
		if !l.sendBack(ctx, m, level) {
			return false
		}
	}
	return true
}

// sendBack publishes one message to the retry topic, or to the dead-letter queue if it has no retries left, as the
// broker would. It reports whether the message may be acknowledged.
func (l *base) sendBack(ctx context.Context, m *primitive.MessageExt, level int) bool {
	if level == deadLetter || m.ReconsumeTimes >= l.options.MaxReconsumeTimes {
		return l.publish(ctx, m, l.copyOf(m, rmq.DeadLetterPrefix), m.ReconsumeTimes+1)
	}
	if level == 0 {
		level = levels(l.options.DelayLevels).brokerDefault(m.ReconsumeTimes)
	}
	return l.sendRetry(ctx, m, level, m.ReconsumeTimes+1)
}

// sendRetry publishes one message to the retry topic, and reports whether it may be acknowledged.
func (l *base) sendRetry(ctx context.Context, m *primitive.MessageExt, level int, reconsumeTimes int32) bool {
	retry := l.copyOf(m, rmq.RetryPrefix).WithDelayTimeLevel(level)
	if timesRepublished(m) > 0 {
		retry.WithProperty(rmq.RepublishedProperty, m.GetProperty(rmq.RepublishedProperty))
	}
	return l.publish(ctx, m, retry, reconsumeTimes)
}

// publish sends the retry or dead letter made from a message, and reports whether the original may be acknowledged.
func (l *base) publish(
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
func (l *base) sendWith(send sendFunc) { l.send.Store(&send) }

// copyOf returns a copy of a message that is addressed to the group's retry topic or dead-letter queue, depending on
// the prefix.
func (l *base) copyOf(m *primitive.MessageExt, prefix string) *primitive.Message {
	return rmq.CopyTo(prefix+rmq.InNamespace(l.options.Namespace, l.group), m)
}

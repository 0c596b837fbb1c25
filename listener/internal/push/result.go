package push

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// DeadLetterLevel is the delay level that sends a message straight to the
// dead-letter queue.
const DeadLetterLevel = -1

var errRetryLater = errors.New("listener: the callback or an interceptor did not return ConsumeSuccess")

// AsError combines a client callback's result and error into one error, which is nil only if the callback succeeded.
//
// Client bug: the client acknowledges a batch whose callback returns an error with the zero result
// (TestClientAcknowledgesAfterAnError).
func AsError(r consumer.ConsumeResult, err error, orderly bool) error {
	success := r == consumer.ConsumeSuccess || (orderly && r == consumer.Commit)
	if err == nil && !success {
		return errRetryLater
	}
	return err
}

// ClientRetries reports whether the plain client redelivers a message after this result.
func ClientRetries(r consumer.ConsumeResult, orderly bool) bool {
	if orderly {
		return r == consumer.SuspendCurrentQueueAMoment
	}
	return r != consumer.ConsumeSuccess
}

// SetResult reports a handler's result to interceptors in the same way that the client reports a callback's result. It
// returns the error to pass to them.
func SetResult(reply *consumer.ConsumeResultHolder, c *primitive.ConsumeMessageContext, err error, orderly bool) error {
	c.Success = err == nil
	if c.Success {
		reply.ConsumeResult = consumer.ConsumeSuccess
		c.Properties[primitive.PropCtxType] = string(primitive.SuccessReturn)
		return nil
	}
	reply.ConsumeResult = consumer.ConsumeRetryLater
	if orderly {
		reply.ConsumeResult = consumer.SuspendCurrentQueueAMoment
	}
	c.Properties[primitive.PropCtxType] = string(primitive.FailedReturn)
	if err == errRetryLater { //nolint:errorlint // The callback returned no error; a wrapper would be one.
		return nil
	}
	return err
}

// HandlersLevel returns the delay level that the handler has set in the client's context. 0 lets the broker choose, and
// a negative level selects the dead-letter queue.
func HandlersLevel(ctx context.Context) int {
	if c, _ := primitive.GetConcurrentlyCtx(ctx); c != nil {
		return c.DelayLevelWhenNextConsume
	}
	return 0
}

// Suspend returns the result that makes an orderly consumer redeliver msgs after d, and resets their
// retry counts. c may be nil.
//
// Client bug: an orderly consumer skips messages after ConsumeRetryLater (apache/rocketmq-client-go#1229,
// TestClientSkipsRetryLaterIfOrderly). It counts every suspension as a retry of the whole batch, and dead-letters the
// batch by that count (TestClientDeadLettersASuspendedMessage).
func Suspend(c *primitive.ConsumeOrderlyContext, msgs []*primitive.MessageExt, d time.Duration) consumer.ConsumeResult {
	for _, m := range msgs {
		m.ReconsumeTimes = -1 // The client adds one before it delivers the message again.
	}
	if c != nil {
		c.SuspendCurrentQueueTimeMillis = int((d + time.Millisecond - 1) / time.Millisecond)
	}
	return consumer.SuspendCurrentQueueAMoment
}

// ClientsBatch returns the messages that the client passed to its callback, or nil if ctx does not carry them.
// A framework's middleware may pass on different messages.
func ClientsBatch(ctx context.Context) []*primitive.MessageExt {
	if c, _ := primitive.GetConsumerCtx(ctx); c != nil {
		return c.Msgs
	}
	return nil
}

// StopConsumeTimeout keeps the client from sending a message back while it waits in its callback. The client measures
// WithConsumeTimeout from a property that it sets before the callback, and skips a message without it.
func StopConsumeTimeout(m *primitive.MessageExt) {
	m.RemoveProperty(primitive.PropertyConsumeStartTime)
}

// StartConsumeTimeout restarts the client's WithConsumeTimeout clock for m.
func StartConsumeTimeout(m *primitive.MessageExt) {
	m.WithProperty(primitive.PropertyConsumeStartTime, strconv.FormatInt(time.Now().UnixMilli(), 10))
}

package push

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// retryPause is how long an orderly consumer waits after middleware or the sending of a dead letter has failed.
const retryPause = time.Second

// interceptor surrounds all middleware between the client and the listener: the user's interceptors, and the code of a
// framework. It gives the middleware copies of the messages, and corrects its answer.
//
// Client bug: the client acknowledges a batch whose interceptor returns an error (TestClientAcknowledgesAfterAnError).
type interceptor struct {
	chain    primitive.Interceptor // the user's interceptors, or nil
	copies   *Copies
	orderly  bool
	pause    time.Duration                   // how long an ordered queue waits after middleware has failed
	failures func(*primitive.MessageExt) int // see Factory.Failures
	sender   *Sender
	log      *slog.Logger
	warned   sync.Once // for the warning that an interceptor has not passed messages on
}

// intercept is the only primitive.Interceptor that the client gets.
func (i *interceptor) intercept(ctx context.Context, request, reply any, callback primitive.Invoker) error {
	msgs := request.([]*primitive.MessageExt)
	call := newInterception(ctx, msgs, CopyAll(msgs, i.copyOf), callback)
	for n := range call.messages {
		i.copies.add(&call.messages[n])
		defer i.copies.remove(&call.messages[n])
	}
	end := call.run(i.chain)
	reply.(*consumer.ConsumeResultHolder).ConsumeResult = i.answer(ctx, msgs, end)
	return end.err
}

// copyOf returns the middleware's copy of a message. Its retry count includes the failures that the orderly listener
// hides from the client.
func (i *interceptor) copyOf(m *primitive.MessageExt) *primitive.MessageExt {
	c := Clone(m)
	if i.failures != nil && i.failures(m) > 0 {
		rmq.SetOrigin(c)
		c.ReconsumeTimes += int32(i.failures(m))
	}
	return c
}

// answer returns the result that the client gets for a batch.
func (i *interceptor) answer(
	ctx context.Context, msgs []*primitive.MessageExt, end interceptionEnd,
) consumer.ConsumeResult {
	plan := planAnswer(end)
	if plan.split && i.sendRestBack(ctx, msgs, plan.rest) {
		return consumer.ConsumeSuccess
	}
	switch plan.outcome {
	case listenerFailed:
		return failure(i.orderly)
	case middlewareFailed:
		return i.retry(ctx, msgs, cmp.Or(end.err, errRetryLater))
	case someSkipped:
		i.warned.Do(func() {
			i.log.Warn("dedup: messages that an interceptor does not pass on are acknowledged without a run: " +
				"return an error to get them again")
		})
	case allSucceeded:
	}
	return consumer.ConsumeSuccess
}

// sendRestBack publishes the given retries, and returns false at the first failure.
func (i *interceptor) sendRestBack(ctx context.Context, msgs []*primitive.MessageExt, rest []singleRetry) bool {
	for _, r := range rest {
		m := msgs[r.index]
		var sent bool
		if r.keepsCount {
			sent = i.sender.SendRetry(ctx, m, 0, m.ReconsumeTimes)
		} else {
			sent = i.sender.SendBack(ctx, m, 0)
		}
		if !sent {
			return false
		}
	}
	return true
}

// retry logs a failure of middleware, and returns the result that makes the client redeliver the batch. The client
// counts that retry, as it would without the listener.
func (i *interceptor) retry(ctx context.Context, msgs []*primitive.MessageExt, err error) consumer.ConsumeResult {
	const what = "dedup: an interceptor or a framework's callback has failed"
	log := i.log.With("error", err)
	for _, m := range msgs {
		rmq.SetOrigin(m)
	}
	if c, _ := primitive.GetOrderlyCtx(ctx); c != nil {
		m := msgs[0]
		isLast := m.ReconsumeTimes > i.sender.maxReconsumeTimes // An orderly client allows one retry more.
		if isLast && i.sender.health.StoreIsDown(ctx) {         // The middleware may have timed out because of the outage.
			m.ReconsumeTimes = 0
			isLast = false
		}
		log.Error(what+" and blocks its queue", "topic", m.Topic, "msgId", m.MsgId, "deadLetter", isLast)
		i.sender.ReportBlocked(c.MQ.String())
		if c.SuspendCurrentQueueTimeMillis <= 0 {
			setPause(c, i.pause)
		}
		return consumer.SuspendCurrentQueueAMoment
	}
	for _, m := range msgs {
		log.Error(what+"; the message is sent back", "topic", m.Topic, "msgId", m.MsgId,
			"deadLetter", i.sender.noRetryLeft(m))
	}
	return i.sender.PrepareSendBack(ctx, msgs, HandlersLevel(ctx))
}

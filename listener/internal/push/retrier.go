package push

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/remoting"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// warningInterval is how often a Retrier warns that it cannot publish.
const warningInterval = 10 * time.Minute

// Retrier publishes the retries that the client would otherwise ask the broker for. The broker confirms that request
// before its replica has the retry, so a failover can lose it. A Retrier is safe for concurrent use.
type Retrier struct {
	sender    *Sender
	publisher *rmq.Publisher
	log       *slog.Logger
	warned    atomic.Pointer[time.Time]
}

// Retry is a message of a batch that is not finished as a whole.
type Retry struct {
	Message  *primitive.MessageExt
	Finished bool // It needs no retry.
	InFlight bool // It is a duplicate of a message that is running.

	Sent bool // set by SendBack: it may be acknowledged
	Dead bool // set by SendBack: it has become a dead letter, whatever the delay level
}

// SendBack sends the unfinished messages of a batch back with a delay level. Unless it sets Sent for all of them, the
// client must send the whole batch back.
//
// It leaves the batch to the client if all of them are in-flight duplicates, if other clients could not read one of our
// copies, or if sends have failed recently. The exception is a batch that the client's request would lose or misroute.
func (r *Retrier) SendBack(ctx context.Context, batch []Retry, level int) {
	ctx = context.WithoutCancel(ctx)
	required := sync.OnceValue(func() bool {
		return slices.ContainsFunc(batch, needsCorrection) || r.publisher.RefusesSendBack(ctx, batch[0].Message)
	})
	if !isWorthPublishing(batch) && !required() {
		return
	}
	// Once a message is sent, the client's request would duplicate it.
	mayLeave := !slices.ContainsFunc(batch, needsCorrection)
	for i := range batch {
		if batch[i].Finished {
			continue
		}
		err := r.publish(ctx, batch[i].Message, level, required)
		if err != nil && mayLeave && !rmq.IsIllegal(err) {
			return
		}
		if err != nil && !r.askBroker(ctx, &batch[i], level, err) {
			return
		}
		batch[i].Sent = true
		mayLeave = false
	}
}

// needsCorrection reports whether the broker's retry would get the wrong topic, or no delay because of a forged
// negative retry count. That includes a finished message, because the client sends the whole batch back.
func needsCorrection(r Retry) bool {
	return rmq.HasForeignRetryTopic(r.Message) || r.Message.ReconsumeTimes < 0
}

func isWorthPublishing(batch []Retry) bool {
	return slices.ContainsFunc(batch, func(r Retry) bool { return !r.Finished && !r.InFlight }) &&
		!slices.ContainsFunc(batch, func(r Retry) bool { return !r.Finished && !rmq.IsPortable(r.Message) })
}

// publish sends the next delivery of m. Only if that is required, it also tries brokers that have failed recently.
func (r *Retrier) publish(ctx context.Context, m *primitive.MessageExt, level int, required func() bool) error {
	next, reconsumeTimes := r.sender.nextDelivery(m, level)
	err := r.publisher.TrySend(ctx, next, reconsumeTimes)
	if errors.Is(err, rmq.ErrSkipped) && required() {
		err = r.publisher.Send(ctx, next, reconsumeTimes)
	}
	if err != nil {
		r.warn(ctx, err)
	}
	return err
}

// askBroker asks the broker for the retry of a message that could not be published, and reports whether that worked.
// With a foreign RETRY_TOPIC, that retry would go to the wrong handler. So if the broker has rejected the corrected
// one, and is not just busy, the message becomes a dead letter.
func (r *Retrier) askBroker(ctx context.Context, retry *Retry, level int, publishErr error) bool {
	m := retry.Message
	if !rmq.HasForeignRetryTopic(m) {
		return r.publisher.SendBack(ctx, m, level, r.sender.maxReconsumeTimes) == nil
	}
	isBusy := rmq.HasCode(publishErr, remoting.SystemBusy) || rmq.HasCode(publishErr, remoting.ServiceNotAvailable)
	if !rmq.IsRejected(publishErr) || isBusy {
		return false
	}
	retry.Dead = r.publisher.SendBack(ctx, m, DeadLetterLevel, r.sender.maxReconsumeTimes) == nil
	if retry.Dead {
		r.log.ErrorContext(ctx, "dedup: a message's RETRY_TOPIC names another topic, and the broker rejected the corrected "+
			"retry, so it became a dead letter", "topic", m.Topic, "msgId", m.MsgId, "error", publishErr)
	}
	return retry.Dead
}

func (r *Retrier) warn(ctx context.Context, err error) {
	last, now := r.warned.Load(), time.Now()
	if (last == nil || now.Sub(*last) >= warningInterval) && r.warned.CompareAndSwap(last, &now) {
		r.log.WarnContext(ctx, "dedup: could not publish a retry, so the broker is asked for it, and a failover can "+
			"lose it: see docs/rocketmq.md#retries", "error", err)
	}
}

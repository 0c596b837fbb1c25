package push

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// retryPause is how long an orderly consumer waits after an interceptor or the sending of a dead letter has failed.
const retryPause = time.Second

// interceptor runs the user's interceptors on copies of the messages, and corrects their result.
//
// Client bug: the client acknowledges a batch whose interceptor returns an error (TestClientAcknowledgesAfterAnError).
type interceptor struct {
	chain   primitive.Interceptor
	orderly bool
	sender  *Sender
	log     *slog.Logger
	warned  sync.Once // for the warning that an interceptor has not passed messages on
}

// intercept is the only primitive.Interceptor that the client gets.
func (i *interceptor) intercept(ctx context.Context, request, reply any, callback primitive.Invoker) error {
	msgs := request.([]*primitive.MessageExt)
	call := &interception{callback: callback, originals: msgs, passed: make([]bool, len(msgs))}
	result, err := call.run(ctx, i.chain)
	call.mu.Lock() // An interceptor with a timeout may have left the callback running.
	defer call.mu.Unlock()
	call.ended = true
	holder := reply.(*consumer.ConsumeResultHolder)
	skipped := slices.Contains(call.passed, false)
	switch {
	case call.panicked:
		holder.ConsumeResult = i.retry(ctx, msgs, cmp.Or(err, errors.New("the callback has panicked")))
	case call.failed && i.orderly:
		holder.ConsumeResult = consumer.SuspendCurrentQueueAMoment
	case call.failed:
		holder.ConsumeResult = consumer.ConsumeRetryLater
	case result != consumer.ConsumeSuccess, skipped && err != nil:
		holder.ConsumeResult = i.retry(ctx, msgs, AsError(result, err))
	case skipped:
		i.warned.Do(func() {
			i.log.Warn("dedup: messages that an interceptor does not pass on are acknowledged without a run: " +
				"return an error to get them again")
		})
	}
	return err
}

// retry logs the failure of an interceptor, and returns the result that makes the client redeliver the batch.
func (i *interceptor) retry(ctx context.Context, msgs []*primitive.MessageExt, err error) consumer.ConsumeResult {
	log := i.log.With("error", err)
	if c, _ := primitive.GetOrderlyCtx(ctx); c != nil {
		log.Error("dedup: an interceptor has failed and blocks its queue", "topic", msgs[0].Topic, "msgId", msgs[0].MsgId)
		i.sender.ReportBlocked(c.MQ.String())
		return Suspend(c, msgs, retryPause)
	}
	for _, m := range msgs {
		log.Error("dedup: an interceptor has failed; the message is sent back", "topic", m.Topic, "msgId", m.MsgId,
			"deadLetter", i.sender.noRetryLeft(m))
		rmq.SetOrigin(m)
	}
	return i.sender.PrepareSendBack(ctx, msgs, HandlersLevel(ctx))
}

// interception is one call of the user's interceptors.
type interception struct {
	callback  primitive.Invoker
	originals []*primitive.MessageExt
	copies    []*primitive.MessageExt

	mu       sync.Mutex // guards the fields below, and is held while the callback runs
	passed   []bool     // which messages the callback has got
	failed   bool       // a call of the callback has not returned ConsumeSuccess
	panicked bool       // a call of the callback has panicked
	ended    bool       // the interceptors have returned
}

// interceptionKey is the context key for the *interception of a callback.
type interceptionKey struct{}

// run calls the interceptors, and turns a panic into an error.
func (c *interception) run(ctx context.Context, chain primitive.Interceptor) (_ consumer.ConsumeResult, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &dedup.PanicError{Value: v}
		}
	}()
	c.copies = CopyAll(c.originals, Clone)
	request := slices.Clone(c.copies)
	if delivery, _ := primitive.GetConsumerCtx(ctx); delivery != nil {
		delivery.Msgs = request
	}
	var reply consumer.ConsumeResultHolder
	err = chain(ctx, request, &reply, c.next)
	return reply.ConsumeResult, err
}

// next is called by the last interceptor. It calls the callback, and notes its messages and its result.
func (c *interception) next(ctx context.Context, request, reply any) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return errors.New("listener: an interceptor has called next after it returned")
	}
	msgs := request.([]*primitive.MessageExt)
	if len(msgs) == 0 {
		return nil
	}
	for _, m := range msgs {
		if i := c.indexOf(m); i >= 0 {
			c.passed[i] = true
		}
	}
	panickedBefore := c.panicked
	c.panicked = true // An interceptor may recover, so run cannot tell.
	err := c.callback(context.WithValue(ctx, interceptionKey{}, c), msgs, reply)
	c.panicked = panickedBefore
	c.failed = c.failed || reply.(*consumer.ConsumeResultHolder).ConsumeResult != consumer.ConsumeSuccess
	return err
}

// indexOf returns the index of the original of a message that an interceptor passes on, or -1.
func (c *interception) indexOf(m *primitive.MessageExt) int {
	if i := slices.Index(c.copies, m); i >= 0 {
		return i
	}
	return slices.IndexFunc(c.originals, func(o *primitive.MessageExt) bool { return o.OffsetMsgId == m.OffsetMsgId })
}

package listener

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// intercept returns an interceptor that runs the user's chain on copies of the messages, and corrects its result. The
// client acknowledges a batch after an error, and an orderly consumer also skips it after ConsumeRetryLater.
func (l *base) intercept(chain primitive.Interceptor) primitive.Interceptor {
	warnOfSkipping := sync.OnceFunc(func() {
		l.core.Log.Warn("dedup: messages that an interceptor does not pass on are acknowledged without a run: "+
			"return an error to get them again", "consumerGroup", l.group)
	})
	return func(ctx context.Context, request, reply any, callback primitive.Invoker) error {
		msgs := request.([]*primitive.MessageExt)
		call := &interception{callback: callback, originals: msgs, passed: make([]bool, len(msgs))}
		result, err := call.run(ctx, chain)
		call.mu.Lock() // An interceptor with a timeout may have left the callback running.
		defer call.mu.Unlock()
		call.ended = true
		holder := reply.(*consumer.ConsumeResultHolder)
		skipped := slices.Contains(call.passed, false)
		switch {
		case call.panicked:
			holder.ConsumeResult = l.retryIntercepted(ctx, msgs, cmp.Or(err, errors.New("the callback has panicked")))
		case call.failed && l.options.orderly:
			holder.ConsumeResult = consumer.SuspendCurrentQueueAMoment
		case call.failed:
			holder.ConsumeResult = consumer.ConsumeRetryLater
		case result != consumer.ConsumeSuccess, skipped && err != nil:
			holder.ConsumeResult = l.retryIntercepted(ctx, msgs, asError(result, err))
		case skipped:
			warnOfSkipping()
		}
		return err
	}
}

// retryIntercepted logs the failure of an interceptor, and returns the result that has its batch delivered again.
func (l *base) retryIntercepted(ctx context.Context, msgs []*primitive.MessageExt, err error) consumer.ConsumeResult {
	log := l.core.Log.With("consumerGroup", l.group, "error", err)
	if c, _ := primitive.GetOrderlyCtx(ctx); c != nil {
		log.Error("dedup: an interceptor has failed and blocks its queue", "topic", msgs[0].Topic, "msgId", msgs[0].MsgId)
		time.AfterFunc(blockedTime, l.core.Health.Block(c.MQ.String()))
		return suspend(c, msgs, firstPause)
	}
	for _, m := range msgs {
		log.Error("dedup: an interceptor has failed; the message is sent back", "topic", m.Topic, "msgId", m.MsgId,
			"deadLetter", m.ReconsumeTimes >= l.options.MaxReconsumeTimes)
		rmq.SetOrigin(m)
	}
	return l.prepareSendBack(ctx, msgs, handlersLevel(ctx))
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
	c.copies = copyAll(c.originals, clone)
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

// onOriginals returns a callback that calls cb with the client's messages in place of the interceptors' copies.
// During that call, afterInterceptors finds the copies.
func (l *base) onOriginals(cb Callback) Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		call, _ := ctx.Value(interceptionKey{}).(*interception)
		if call == nil {
			return cb(ctx, msgs...)
		}
		msgs = slices.Clone(msgs)
		for n, m := range msgs {
			i := call.indexOf(m)
			if i < 0 {
				continue
			}
			_, inUse := l.intercepted.LoadOrStore(call.originals[i], m)
			if !inUse {
				msgs[n] = call.originals[i]
				defer l.intercepted.Delete(msgs[n])
			}
		}
		return cb(ctx, msgs...)
	}
}

// afterInterceptors returns m with the changes that interceptors have made, such as a decrypted body. Without
// interceptors, it returns m itself.
func (l *base) afterInterceptors(m *primitive.MessageExt) *primitive.MessageExt {
	if changed, ok := l.intercepted.Load(m); ok {
		return changed.(*primitive.MessageExt)
	}
	return m
}

package listener

import (
	"context"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// A callback passed to Wrap was written for the plain client. Many such callbacks return success without doing their
// work if their context is canceled, or if ReconsumeTimes is high. So the listener must cause neither.

// callerContextKey is the context key for the cancelable context that a framework passed to a listener's callback.
type callerContextKey struct{ listener *base }

// detach returns a context with the values of a handler's ctx, which only the caller of the listener can cancel.
func (l *base) detach(ctx context.Context) context.Context {
	values := context.WithoutCancel(ctx)
	if caller, ok := ctx.Value(callerContextKey{l}).(context.Context); ok {
		return detachedContext{caller, values}
	}
	return values
}

// detachedContext takes its deadline and cancellation from the embedded context. Unlike valuesContext, it prefers the
// values of the second one, which has the delivery's span.
type detachedContext struct {
	context.Context
	values context.Context // a result of context.WithoutCancel
}

// Value falls back to the embedded context, because context.Cause finds the cause that way.
func (c detachedContext) Value(key any) any {
	if v := c.values.Value(key); v != nil {
		return v
	}
	return c.Context.Value(key)
}

// hideDeferrals returns the callback's arguments with a ReconsumeTimes that leaves out the deliveries for which the
// callback was not called. A retried message is always alone in msgs.
func (l *base) hideDeferrals(
	ctx context.Context, msgs []*primitive.MessageExt,
) (context.Context, []*primitive.MessageExt) {
	count := l.reconsumeTimesToShow(ctx, msgs[0])
	if count == msgs[0].ReconsumeTimes {
		return ctx, msgs
	}
	msgs = []*primitive.MessageExt{push.Clone(msgs[0])}
	msgs[0].ReconsumeTimes = count
	if client, _ := primitive.GetConsumerCtx(ctx); client != nil {
		delivery := *client
		delivery.Msgs = msgs
		ctx = primitive.WithConsumerCtx(ctx, &delivery)
	}
	return ctx, msgs
}

func (l *base) reconsumeTimesToShow(ctx context.Context, m *primitive.MessageExt) int32 {
	// The orderly listener already counts only failures, and a dead letter's count comes from another group.
	if m.ReconsumeTimes == 0 || l.options.orderly || rmq.DeadLetterSource(m) != "" {
		return m.ReconsumeTimes
	}
	runs, known := contract.FailedRuns(ctx)
	isLastRetry := runs > 0 && m.ReconsumeTimes >= l.options.MaxReconsumeTimes // Some callbacks save the message then.
	if !known || isLastRetry {
		return m.ReconsumeTimes
	}
	return int32(min(runs, int(m.ReconsumeTimes)))
}

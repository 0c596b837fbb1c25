package listener

import (
	"context"
	"errors"
	"reflect" //nolint:depguard // It only compares functions of this package.

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// A Callback is a plain function, because the RocketMQ client accepts nothing else. This file lets the listener
// recognize its own callbacks, so that Subscribe can reject a foreign function or an unsuitable handler.

// callback is the receiver behind each Callback that a listener returns.
type callback struct {
	listener *base
	handler  *handler
	consume  Callback
}

// callbackQuery is the context with which callbackOf asks a Callback for its receiver.
type callbackQuery struct {
	context.Context
	receiver *callback
}

// insideHandlerKey is a context key that is set only in the contexts of a listener's handlers.
type insideHandlerKey struct{ listener *base }

// errNested fails a handler that calls a callback of its own listener. That callback would find the key taken, and
// could move the message to the retry topic and return success. The key would then be recorded as done prematurely.
var errNested = errors.New("listener: a handler called another callback of the same listener: remove the outer Wrap, " +
	"and put your middleware inside the inner callback, as in l.Each(middleware(handler))")

func (c *callback) call(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
	if query, ok := ctx.(*callbackQuery); ok {
		query.receiver = c
		return consumer.ConsumeRetryLater, nil
	}
	if ctx.Value(insideHandlerKey{c.listener}) != nil {
		return consumer.ConsumeRetryLater, errNested
	}
	if ctx.Done() != nil {
		ctx = context.WithValue(ctx, callerContextKey{c.listener}, ctx)
	}
	return c.consume(ctx, msgs...)
}

// callbackOf returns the receiver of a Callback created by a listener, or nil for any other function. Functions
// cannot be compared, but all values of one method share a code pointer, so a user's function is never called.
func callbackOf(cb Callback) *callback {
	if reflect.ValueOf(cb).Pointer() != reflect.ValueOf(new(callback).call).Pointer() {
		return nil
	}
	query := &callbackQuery{Context: context.Background()}
	_, _ = cb(query) // The result is stored in query.
	return query.receiver
}

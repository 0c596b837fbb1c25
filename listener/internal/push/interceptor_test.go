package push

import (
	"context"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// interceptOne passes one message through an interceptor, and returns the result that the client gets.
func interceptOne(t *testing.T, chain primitive.Interceptor, callback primitive.Invoker) consumer.ConsumeResult {
	sender, _ := recordingSender(0)
	i := &interceptor{chain: chain, sender: sender, log: discard}
	var reply consumer.ConsumeResultHolder
	_ = i.intercept(t.Context(), []*primitive.MessageExt{retryOf("orders", 0)}, &reply, callback) // The client only logs it.
	return reply.ConsumeResult
}

func TestAPanicThatAnInterceptorRecoversIsRetried(t *testing.T) {
	got := interceptOne(t, func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		defer func() { _ = recover() }()
		return next(ctx, request, reply)
	}, func(context.Context, any, any) error { panic("broken") })
	if got != consumer.ConsumeRetryLater {
		t.Errorf("got the result %v, want a retry", got)
	}
}

func TestALaterCallOfTheCallbackDoesNotHideAFailure(t *testing.T) {
	result := consumer.ConsumeRetryLater
	got := interceptOne(t, func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		_ = next(ctx, request, reply) // The failure is in the reply.
		result = consumer.ConsumeSuccess
		return next(ctx, request, reply)
	}, func(_ context.Context, _, reply any) error {
		reply.(*consumer.ConsumeResultHolder).ConsumeResult = result
		return nil
	})
	if got != consumer.ConsumeRetryLater {
		t.Errorf("got the result %v, want a retry", got)
	}
}

func TestAnInterceptorThatHasReturnedCannotCallTheCallback(t *testing.T) {
	var late func() error
	got := interceptOne(t, func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		late = func() error { return next(ctx, request, reply) }
		return context.DeadlineExceeded
	}, func(context.Context, any, any) error { return nil })
	if err := late(); err == nil || got != consumer.ConsumeRetryLater {
		t.Errorf("got the result %v, and %v for the late call; want a retry and an error", got, err)
	}
}

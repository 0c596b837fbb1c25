//go:build go1.26

package push

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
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

type messageList = []*primitive.MessageExt

func acknowledge(context.Context, any, any) error { return nil }

func askForRetry(_ context.Context, _, reply any) error {
	reply.(*consumer.ConsumeResultHolder).ConsumeResult = consumer.ConsumeRetryLater
	return nil
}

// passing returns an interceptor that passes the first n messages on, and then returns err.
func passing(n int, err error) primitive.Interceptor {
	return func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		return cmp.Or(next(ctx, request.(messageList)[:n], reply), err)
	}
}

func TestABatchIsRetriedIfAnInterceptorMayHaveLostAMessage(t *testing.T) {
	const (
		success = consumer.ConsumeSuccess
		retry   = consumer.ConsumeRetryLater
	)
	reject := func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		return cmp.Or(next(ctx, request, reply), askForRetry(ctx, request, reply))
	}
	fail := func(context.Context, any, any) error { return errBroken }
	warning := []string{"acknowledged without a run"}
	for name, c := range map[string]struct {
		chain    primitive.Interceptor
		callback primitive.Invoker
		result   consumer.ConsumeResult
		err      error
		log      []string
	}{
		"it passes all on":     {passing(2, nil), acknowledge, success, nil, nil},
		"it filters one":       {passing(1, nil), acknowledge, success, nil, warning},
		"it filters all":       {passing(0, nil), askForRetry, success, nil, warning},
		"it fails after all":   {passing(2, errBroken), acknowledge, success, errBroken, nil},
		"it fails after one":   {passing(1, errBroken), acknowledge, retry, errBroken, []string{"broken", "broken"}},
		"it rejects a success": {reject, acknowledge, retry, nil, []string{"did not answer", "did not answer"}},
		"it gets an error":     {passing(2, nil), fail, success, errBroken, nil},
		"the callback fails":   {passing(2, nil), askForRetry, retry, nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var log logRecorder
			var reply consumer.ConsumeResultHolder
			i := &interceptor{chain: c.chain, sender: new(Sender), log: log.logger()}
			err := i.intercept(t.Context(), messageList{retryOf("orders", 0), retryOf("orders", 0)}, &reply, c.callback)
			wantEqual(t, "the error", err, c.err)
			wantEqual(t, "the result", reply.ConsumeResult, c.result)
			log.wantLog(t, c.log...)
		})
	}
}

func TestALaterCallOfTheCallbackDoesNotHideAPanic(t *testing.T) {
	calls := 0
	got := interceptOne(t, func(ctx context.Context, request, reply any, next primitive.Invoker) (err error) {
		defer func() {
			if recover() != nil {
				err = next(ctx, request, reply)
			}
		}()
		return next(ctx, request, reply)
	}, func(context.Context, any, any) error {
		calls++
		if calls == 1 {
			panic("broken")
		}
		return nil
	})
	wantEqual(t, "the result", got, consumer.ConsumeRetryLater)
}

func TestTheRetryAfterAPanicKeepsItsOriginAndItsLevel(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.configure(consumer.WithInterceptor(passing(2, nil)))
		delivery := &primitive.ConsumeConcurrentlyContext{DelayLevelWhenNextConsume: 7}
		ctx := primitive.WithConcurrentlyCtx(t.Context(), delivery)
		msgs := messageList{retryOf("orders", 2), retryOf("orders", 3)}
		crash := func(context.Context, any, any) error { panic("broken") }
		wantError(t, m.applied.Interceptors[0](ctx, msgs, new(consumer.ConsumeResultHolder), crash), "broken")
		wantEqual(t, "the origin", msgs[1].GetProperty(rmq.OriginProperty), "place::0")
		wantEqual(t, "the place, level and retries", msgs[1].GetProperty(rmq.SentBackProperty), "place 7 3")
		wantEqual(t, "the log has the cause", strings.Contains(m.lines[0], "broken"), true)
		m.wantLog(t, "deadLetter=false", "deadLetter=true")
	})
}

func TestAFailedInterceptorBlocksAnOrderlyQueue(t *testing.T) {
	withMember(t, func(t *testing.T, m *member) {
		m.factory.Listener.Orderly = true
		m.configure(consumer.WithInterceptor(passing(0, errBroken)))
		queue := primitive.NewConsumeOrderlyContext()
		msgs := messageList{retryOf("orders", 2)}
		var reply consumer.ConsumeResultHolder
		err := m.applied.Interceptors[0](primitive.WithOrderlyCtx(t.Context(), queue), msgs, &reply, acknowledge)
		wantError(t, err, "broken")
		wantEqual(t, "the result", reply.ConsumeResult, consumer.SuspendCurrentQueueAMoment)
		wantEqual(t, "the pause", queue.SuspendCurrentQueueTimeMillis, 1000)
		wantEqual(t, "the retries", msgs[0].ReconsumeTimes, -1)
		wantEqual(t, "blocked queues", gauge(m.brokers.Health, "send_refused_queues"), 1)
		m.wantLog(t, "blocks its queue")
	})
}

func TestAPauseIsRoundedUpToMilliseconds(t *testing.T) {
	queue := primitive.NewConsumeOrderlyContext()
	Suspend(queue, nil, time.Millisecond+1)
	wantEqual(t, "the pause", queue.SuspendCurrentQueueTimeMillis, 2)
	wantEqual(t, "the result without a queue", Suspend(nil, nil, 0), consumer.SuspendCurrentQueueAMoment)
}

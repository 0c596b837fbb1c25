//go:build go1.26

package push

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// interceptOne passes one message through an interceptor, and returns the result that the client gets.
func interceptOne(t *testing.T, chain primitive.Interceptor, callback primitive.Invoker) consumer.ConsumeResult {
	sender, _ := recordingSender(0)
	i := &interceptor{chain: chain, copies: new(Copies), sender: sender, log: discard}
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

func TestTheLatestCallWithAMessageDecides(t *testing.T) {
	twice := func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		_ = next(ctx, request, new(consumer.ConsumeResultHolder)) // Only the callback's answers count here.
		return next(ctx, request, new(consumer.ConsumeResultHolder))
	}
	for want, calls := range map[consumer.ConsumeResult][]primitive.Invoker{
		consumer.ConsumeSuccess:    {askForRetry, acknowledge},
		consumer.ConsumeRetryLater: {acknowledge, askForRetry},
	} {
		got := interceptOne(t, twice, func(ctx context.Context, request, reply any) error {
			call := calls[0]
			calls = calls[1:]
			return call(ctx, request, reply)
		})
		wantEqual(t, "the result", got, want)
	}
}

func TestACallbackThatAnInterceptorLeavesRunningIsNotAcknowledged(t *testing.T) {
	for takes, want := range map[time.Duration]consumer.ConsumeResult{
		lateAnswerWait / 2: consumer.ConsumeSuccess, time.Hour: consumer.ConsumeRetryLater,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got := interceptOne(t, func(ctx context.Context, request, _ any, next primitive.Invoker) error {
				go func() { _ = next(ctx, request, new(consumer.ConsumeResultHolder)) }() // Nobody reads its answer.
				synctest.Wait()
				return nil
			}, func(context.Context, any, any) error {
				time.Sleep(takes)
				return nil
			})
			wantEqual(t, "the result", got, want)
			wantEqual(t, "the wait", time.Since(began), min(takes, lateAnswerWait))
			time.Sleep(takes)
		})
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
		"the callback fails":   {passing(2, nil), askForRetry, retry, nil, []string{"did not answer", "did not answer"}},
	} {
		t.Run(name, func(t *testing.T) {
			var log logRecorder
			var reply consumer.ConsumeResultHolder
			msgs := messageList{retryOf("orders", 0), retryOf("orders", 0)}
			msgs[1].OffsetMsgId = "another place"
			i := &interceptor{chain: c.chain, copies: new(Copies), sender: new(Sender), log: log.logger()}
			err := i.intercept(t.Context(), msgs, &reply, c.callback)
			wantEqual(t, "the error", err, c.err)
			wantEqual(t, "the result", reply.ConsumeResult, c.result)
			log.wantLog(t, c.log...)
		})
	}
}

func TestTheAnswerToABatchBehindMiddleware(t *testing.T) {
	type batch = []messageState
	var (
		done     = messageState{callback: succeeded, listener: succeeded}
		retried  = messageState{callback: failed, listener: failed}
		moved    = messageState{callback: failed, listener: succeeded, moves: 1}
		running  = messageState{callback: unanswered, listener: unanswered}
		filtered = messageState{callback: succeeded} // by a framework's middleware
		skipped  = messageState{}                    // by an interceptor
		panicked = &dedup.PanicError{Value: "broken"}
	)
	for name, c := range map[string]struct {
		end  interceptionEnd
		want answerPlan
	}{
		"a batch that has succeeded is acknowledged": {
			interceptionEnd{messages: batch{done, filtered}}, answerPlan{outcome: allSucceeded},
		},
		"an error after all messages have succeeded changes nothing": {
			interceptionEnd{messages: batch{done}, err: errBroken}, answerPlan{outcome: allSucceeded},
		},
		"a panic after all messages have succeeded is the middleware's failure": {
			interceptionEnd{messages: batch{done}, err: panicked}, answerPlan{outcome: middlewareFailed},
		},
		"middleware may reject a success": {
			interceptionEnd{messages: batch{done}, failed: true}, answerPlan{outcome: middlewareFailed},
		},
		"a message that is skipped without an error is acknowledged with a warning": {
			interceptionEnd{messages: batch{done, skipped}}, answerPlan{outcome: someSkipped},
		},
		"a message that is skipped with an error is retried": {
			interceptionEnd{messages: batch{done, skipped}, err: errBroken}, answerPlan{outcome: middlewareFailed},
		},
		"the listener's failure is not blamed on the middleware": {
			interceptionEnd{messages: batch{retried, skipped}, failed: true, err: errBroken},
			answerPlan{outcome: listenerFailed},
		},
		"a panic counts more than the listener's failure": {
			interceptionEnd{messages: batch{retried}, failed: true, err: panicked}, answerPlan{outcome: middlewareFailed},
		},
		"a moved message is not sent again, and neither is a done one": {
			interceptionEnd{messages: batch{moved, done}, failed: true}, answerPlan{split: true, outcome: middlewareFailed},
		},
		"a message that was moved while its call still runs is not sent again": {
			interceptionEnd{messages: batch{{callback: unanswered, listener: unanswered, moves: 1}}, failed: true},
			answerPlan{split: true, outcome: middlewareFailed},
		},
		"beside a moved message, one that still runs uses a retry": {
			interceptionEnd{messages: batch{moved, running}, failed: true},
			answerPlan{split: true, rest: []singleRetry{{index: 1}}, outcome: middlewareFailed},
		},
		"beside a moved message, those that a failure has kept from the listener keep their counts": {
			interceptionEnd{messages: batch{skipped, moved, filtered}, failed: true},
			answerPlan{split: true, rest: []singleRetry{{0, true}, {2, true}}, outcome: middlewareFailed},
		},
		"beside a moved message, one that an error has kept from the listener keeps its count": {
			interceptionEnd{messages: batch{moved, skipped}, err: errBroken},
			answerPlan{split: true, rest: []singleRetry{{1, true}}, outcome: middlewareFailed},
		},
		"beside a moved message, one that is skipped without a failure is acknowledged": {
			interceptionEnd{messages: batch{moved, skipped}}, answerPlan{split: true, outcome: someSkipped},
		},
		"the whole batch is retried if the listener could move only a part": {
			interceptionEnd{messages: batch{moved, retried, skipped}, failed: true}, answerPlan{outcome: listenerFailed},
		},
	} {
		t.Run(name, func(t *testing.T) { wantEqual(t, "the plan", planAnswer(c.end), c.want) })
	}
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
		wantEqual(t, "the retries, which the client counts", msgs[0].ReconsumeTimes, 2)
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

package push

import (
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
)

// answerPlan says how the interceptor answers the client for a batch.
type answerPlan struct {
	// split says that a message is already in the retry topic or the dead-letter queue, so the client's retry of the
	// whole batch would double it. The interceptor then publishes rest, and acknowledges the batch if that works.
	split bool
	rest  []singleRetry

	outcome batchOutcome // decides the answer in all other cases
}

// singleRetry is a request to publish the retry of one message.
type singleRetry struct {
	index      int  // in the batch
	keepsCount bool // The middleware has stopped at another message's failure, so this one uses no retry.
}

// batchOutcome is how a batch has ended behind middleware.
type batchOutcome uint8

const (
	allSucceeded     batchOutcome = iota // The batch is acknowledged.
	someSkipped                          // The batch is acknowledged, although an interceptor has left messages out.
	listenerFailed                       // The batch is retried as the listener has prepared it.
	middlewareFailed                     // The batch is retried, and the interceptor logs and prepares that.
)

// planAnswer decides about a batch whose middleware has returned. It is a pure function.
func planAnswer(end interceptionEnd) answerPlan {
	listenerWantsRetry := end.has(func(m messageState) bool { return m.listener == failed })
	moved := end.has(func(m messageState) bool { return m.moves > 0 })
	skipped := end.has(func(m messageState) bool { return m.callback == notCalled })
	_, panicked := backport.AsType[*dedup.PanicError](end.err)

	var p answerPlan
	if moved && !listenerWantsRetry {
		p.split = true
		p.rest = retriesOfRest(end)
	}
	switch {
	case listenerWantsRetry && !panicked:
		p.outcome = listenerFailed
	case panicked, end.failed, skipped && end.err != nil:
		p.outcome = middlewareFailed
	case skipped:
		p.outcome = someSkipped
	}
	return p
}

// retriesOfRest returns a retry for each unfinished message that is not yet in the retry topic or the dead-letter
// queue.
func retriesOfRest(end interceptionEnd) (rest []singleRetry) {
	for i, m := range end.messages {
		switch {
		case m.moves > 0:
		case m.listener == unanswered:
			rest = append(rest, singleRetry{index: i})
		case m.listener == notCalled && (end.failed || end.err != nil):
			rest = append(rest, singleRetry{index: i, keepsCount: true})
		}
	}
	return rest
}

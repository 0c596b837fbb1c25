package listener

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// In these tests a message has 5 retries, and there are 10 delay levels, of which level n waits n minutes. The broker
// would choose level 3 for the first retry, 4 for the second, and so on.
const (
	testRetries  = 5
	secondToLast = testRetries - 1
	toDead       = -1 // the delay level of a dead letter
)

func TestWhichMessagesAreRescued(t *testing.T) {
	var (
		nothing   = rescuePlan{}
		busy      = busyUntil(1)
		lastBusy  = busy.onRetry(testRetries)
		noHandler = cannotRun(fmt.Errorf("%w: refunds", core.ErrNoHandler))
	)
	lastWith := func(err error) batchState {
		return batchOf(deferred(fmt.Errorf("wrapped: %w", err)).onRetry(testRetries))
	}
	for name, c := range map[string]struct {
		batch batchState
		want  rescuePlan
	}{
		"a done message needs no rescue":          {batchOf(ran().onRetry(testRetries)), nothing},
		"a handler's failure uses the last retry": {batchOf(failed().onRetry(testRetries)), nothing},
		"a permanent failure is not rescued":      {batchOf(dead().onRetry(testRetries)), nothing},

		"a busy key uses a retry while two are left": {batchOf(busy.onRetry(secondToLast - 1)), nothing},
		"a busy key on the second-to-last delivery is republished with the first delay": {
			batchOf(busy.onRetry(secondToLast)), rescuePlan{action: republish, level: 3, runHere: true},
		},
		"a busy key on the last delivery is republished beyond the lease": {
			batchOf(busyUntil(6).onRetry(testRetries)), rescuePlan{action: republish, level: 6, runHere: true},
		},
		"a store that is down on the last delivery has the message republished": {
			lastWith(errors.New("down")), rescuePlan{action: republish, level: 3, runHere: true},
		},
		"a handler that fails in an outage on the last delivery is republished": {
			batchOf(failed().inOutage().onRetry(testRetries)), rescuePlan{action: republish, level: 3, runHere: true},
		},
		"an outage uses a retry while two are left": {batchOf(failed().inOutage().onRetry(secondToLast - 1)), nothing},
		"a delayed message is republished with its delay, and never runs here": {
			batchOf(delayedTo(7).inOutage().onRetry(testRetries)), rescuePlan{action: republish, level: 7},
		},
		"a message that has not started is republished, and never runs here": {
			lastWith(dedup.NotStarted(errors.New("down"))), rescuePlan{action: republish, level: 3},
		},
		"a message is republished a third time": {
			batchOf(lastBusy.timesRepublished(2)), rescuePlan{action: republish, level: 3, runHere: true},
		},
		"after the third time it runs here":      {batchOf(lastBusy.timesRepublished(3)), rescuePlan{runHere: true}},
		"a message that may not move runs here":  {batchOf(lastBusy).notFromClient(), rescuePlan{runHere: true}},
		"waiting does not help a damaged record": {lastWith(dedup.ErrCorrupt), nothing},
		"waiting does not help used-up attempts": {lastWith(dedup.ErrExhausted), nothing},
		"waiting does not help in a shutdown":    {lastWith(dedup.ErrDraining), nothing},
		"waiting does not help a nested call":    {lastWith(dedup.ErrNested), nothing},
		"waiting does not help a missing key":    {batchOf(cannotRun(ErrKey).onRetry(testRetries)), nothing},

		"a message without a handler is resent on its first delivery": {
			batchOf(noHandler), rescuePlan{action: resend, level: 3},
		},
		"a message without a handler keeps its count and delay on its last delivery": {
			batchOf(noHandler.onRetry(testRetries)), rescuePlan{action: resend, level: 8},
		},
		"a message without a handler stays if it may not move": {batchOf(noHandler).notFromClient(), nothing},
	} {
		t.Run(name, func(t *testing.T) {
			if got := planRescue(c.batch, c.batch.messages[0]); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestWhichDelayLevelABatchGets(t *testing.T) {
	planCases{
		"the broker chooses after a failure": {batchOf(failed(), ran()), together(0)},
		"the handler's level applies after a failure, even a short one": {
			batchOf(failed().onRetry(2), ran()).withHandlerLevel(1), together(1),
		},
		"a busy key waits beyond the lease":              {batchOf(busyUntil(6)), together(6)},
		"a busy key waits at least the broker's default": {batchOf(busyUntil(1).onRetry(2)), together(5)},
		"the longest delay wins":                         {batchOf(busyUntil(4), busyUntil(7), busyUntil(5)), together(7)},
		"a busy key does not hurry a failure":            {batchOf(failed().onRetry(3), busyUntil(1)), together(6)},
		"a done message does not lengthen the delay":     {batchOf(ran().onRetry(3), busyUntil(1)), together(3)},
		"a success that is not recorded lengthens the delay": {
			batchOf(ran().unrecorded().onRetry(3), failed()), together(6),
		},
		"the handler's level wins over a shorter lease":  {batchOf(busyUntil(4)).withHandlerLevel(8), together(8)},
		"a longer lease wins over the handler's level":   {batchOf(busyUntil(9)).withHandlerLevel(8), together(9)},
		"the handler's level is cut to the last one":     {batchOf(busyUntil(4)).withHandlerLevel(11), together(10)},
		"RetryAfter wins over the handler's short level": {batchOf(delayedTo(7).rejected()).withHandlerLevel(2), together(7)},
		"a message that has left does not lengthen the delay": {
			batchOf(busyUntil(9).sent(), busyUntil(4).rejected()), together(4),
		},
		"a regrouped batch keeps the handler's level": {
			batchOf(busyUntil(9).rejected()).afterRegrouping().withHandlerLevel(2), together(2),
		},
		"another group's batch gets a delay, too": {batchOf(cannotRun(ErrGroup)).ofOtherGroup(), together(3)},
	}.run(t)
}

func TestWhichMessagesLeaveTheirBatch(t *testing.T) {
	planCases{
		"a permanent failure leaves, even as the only message": {batchOf(dead()), alone(sendBack{0, toDead})},
		"permanent failures leave before the others": {
			batchOf(dead(), delayedTo(7), dead()), alone(sendBack{0, toDead}, sendBack{2, toDead}),
		},
		"the unfinished messages follow a dead letter, each with its own level": {
			batchOf(dead().sent(), failed(), ran(), busyUntil(6)), alone(sendBack{1, 0}, sendBack{3, 6}),
		},
		"the others follow a rescued message, with the handler's level": {
			batchOf(failed(), busyUntil(1).rescued()).withHandlerLevel(2), alone(sendBack{0, 2}),
		},
		"the others stay if the dead letter was rejected": {batchOf(dead().rejected(), failed()), together(0)},
		"a rejected message is not sent twice":            {batchOf(failed().sent(), failed().rejected()), together(0)},

		"a done message with two retries left goes with its batch": {
			batchOf(ran().onRetry(secondToLast-1), failed()), together(0),
		},
		"a done message on its second-to-last delivery is spared": {
			batchOf(ran().onRetry(secondToLast), failed()), alone(sendBack{1, 0}),
		},
		"a failure on its second-to-last delivery goes with its batch": {
			batchOf(ran(), failed().onRetry(secondToLast)), together(0),
		},
		"a delayed message leaves, even as the only message": {batchOf(delayedTo(7)), alone(sendBack{0, 7})},
		"a delayed message does not delay the others": {
			batchOf(failed(), delayedTo(7)), alone(sendBack{0, 0}, sendBack{1, 7}),
		},

		"nothing leaves if the call is not the client's": {batchOf(dead(), delayedTo(7)).notFromClient(), together(7)},
		"nothing leaves in a shutdown":                   {batchOf(dead(), delayedTo(7)).inShutdown(), together(7)},
		"nothing leaves another group's batch":           {batchOf(dead(), delayedTo(7)).ofOtherGroup(), together(7)},
		"an operator's message does not leave when dead": {batchOf(dead().fromOperator()), together(toDead, 0)},
		"an operator's message does not leave to wait":   {batchOf(delayedTo(7).fromOperator()), together(7, 0)},
	}.run(t)
}

func TestWhichMessagesBecomeDeadLetters(t *testing.T) {
	planCases{
		"only a failure without a retry left dies with its batch": {
			batchOf(failed().onRetry(secondToLast), failed().onRetry(testRetries)), together(0, 1),
		},
		"a done message is never marked as dead": {
			batchOf(ran().onRetry(testRetries), failed().rejected()), together(0),
		},
		"a rescued message is not dead":          {batchOf(busyUntil(1).onRetry(testRetries).rescued()), together(0)},
		"an operator's message gets no retry":    {batchOf(failed().fromOperator()), together(0, 0)},
		"a permanent failure that left is dead":  {batchOf(ran(), dead().sent()), together(0, 1)},
		"a failure that left with a retry lives": {batchOf(failed().onRetry(secondToLast).sent()), together(0)},
		"a failure that left without one dies":   {batchOf(failed().onRetry(testRetries).sent()), together(0, 0)},

		"a batch of permanent failures dies together": {
			batchOf(dead().rejected(), dead().rejected()), together(toDead, 0, 1),
		},
		"a permanent failure is retried with a done message": {batchOf(dead().rejected(), ran()), together(0)},
		"a permanent failure is retried with one that has left": {
			batchOf(dead().rejected(), dead().sent()), together(0, 1),
		},
		"a permanent failure is retried with a regrouped batch": {
			batchOf(dead().rejected()).afterRegrouping(), together(0),
		},

		"the handler may give its failures up": {batchOf(ran(), failed()).withHandlerLevel(toDead), together(toDead, 1)},
		"any negative level gives them up":     {batchOf(failed()).withHandlerLevel(-2), together(-2, 0)},
		"giving up wins over RetryAfter": {
			batchOf(delayedTo(7).rejected()).withHandlerLevel(toDead), together(toDead, 0),
		},
		"the handler cannot give up a message that it has not run": {
			batchOf(failed(), busyUntil(6)).withHandlerLevel(toDead), together(6),
		},
		"of the messages that left, the handler gives up only its failures": {
			batchOf(failed().sent(), busyUntil(6).sent()).withHandlerLevel(toDead), together(toDead, 0),
		},

		"in a shutdown only the messages that have left are dead": {
			batchOf(dead().sent(), failed().onRetry(testRetries).rejected()).inShutdown(), together(0, 0),
		},
		"another group's message is not marked as dead": {
			batchOf(cannotRun(ErrGroup).onRetry(testRetries)).ofOtherGroup(), together(8),
		},
	}.run(t)
}

// planCases maps the names of cases to a batch and its plan.
type planCases map[string]struct {
	batch batchState
	want  retryPlan
}

func (cases planCases) run(t *testing.T) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			if got := planRetry(c.batch); !reflect.DeepEqual(got, c.want) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

// alone returns the plan that takes messages out of their batch.
func alone(requests ...sendBack) retryPlan { return retryPlan{alone: requests} }

// together returns the final plan with the batch's delay level and the indexes of its dead letters.
func together(level int, dead ...int) retryPlan { return retryPlan{level: level, dead: dead} }

// batchOf returns a batch that the client has delivered.
func batchOf(messages ...messageState) batchState {
	b := batchState{messages: messages, maxRetries: testRetries, mayMove: true}
	for n := range 10 {
		b.delays = append(b.delays, time.Duration(n+1)*time.Minute)
	}
	return b
}

// These functions return messages on their first delivery.

func ran() messageState { return messageState{result: dedup.Result{Outcome: dedup.Ran, Attempt: 1}} }

func failed() messageState {
	return messageState{result: dedup.Result{Outcome: dedup.Failed, Attempt: 1, HandlerFailed: true}}
}

func dead() messageState {
	return messageState{result: dedup.Result{Outcome: dedup.Dead, Attempt: 1, HandlerFailed: true}}
}

func deferred(err error) messageState {
	return messageState{result: dedup.Result{Outcome: dedup.Deferred, Err: err}}
}

func cannotRun(err error) messageState {
	m := deferred(err)
	m.deliveryErr = err
	return m
}

// busyUntil has a key whose lease ends shortly before the delay of the given level.
func busyUntil(level int) messageState {
	m := deferred(nil)
	m.result.RetryAfter = time.Duration(level)*time.Minute - time.Second
	return m
}

// delayedTo has a handler that has asked for the delay of the given level with dedup.RetryAfter.
func delayedTo(level int) messageState {
	m := failed()
	m.result.RetryAfter = time.Duration(level) * time.Minute
	m.result.Err = dedup.RetryAfter(errors.New("later"), m.result.RetryAfter)
	return m
}

// These methods return a changed copy of a message or a batch.

func (m messageState) onRetry(n int32) messageState {
	m.retries = n
	return m
}

func (m messageState) timesRepublished(n int) messageState {
	m.republished = n
	return m
}

func (m messageState) fromOperator() messageState {
	m.direct = true
	return m
}

func (m messageState) inOutage() messageState {
	m.failedInOutage = true
	return m
}

func (m messageState) unrecorded() messageState {
	m.result.Unrecorded = true
	return m
}

func (m messageState) rescued() messageState {
	m.moved = true
	return m
}

func (m messageState) rejected() messageState {
	m.triedAlone = true
	return m
}

func (m messageState) sent() messageState {
	m.triedAlone = true
	m.moved = true
	return m
}

func (b batchState) withHandlerLevel(n int) batchState {
	b.handlerLevel = n
	return b
}

func (b batchState) notFromClient() batchState {
	b.mayMove = false
	return b
}

func (b batchState) afterRegrouping() batchState {
	b.regrouped = true
	return b
}

func (b batchState) ofOtherGroup() batchState {
	b.otherGroup = true
	return b
}

func (b batchState) inShutdown() batchState {
	b.draining = true
	return b
}

func TestOnlyADuplicateOfARunningMessageIsInFlight(t *testing.T) {
	for name, c := range map[string]struct {
		result dedup.Result
		want   bool
	}{
		"the key is busy":              {dedup.Result{Outcome: dedup.Deferred, Err: dedup.ErrBusy}, true},
		"its lease has expired":        {dedup.Result{Outcome: dedup.Deferred, Err: errors.Join(dedup.ErrBusy, retry.ErrGracePeriod)}, false},
		"its success is not saved":     {dedup.Result{Outcome: dedup.Deferred, Err: dedup.ErrBusy, Unrecorded: true}, false},
		"the handler found a busy key": {dedup.Result{Outcome: dedup.Failed, Err: dedup.ErrBusy}, false},
		"the store is down":            {dedup.Result{Outcome: dedup.Deferred, Err: errors.New("down")}, false},
	} {
		if got := isInFlightDuplicate(c.result); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

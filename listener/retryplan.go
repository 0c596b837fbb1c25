package listener

import (
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// This file decides what happens to the unfinished messages of a concurrent consumer. Its functions are pure: they
// change nothing, and use no I/O, clock or context. The code in retry.go collects their input and acts on the results.

// maxRepublished is how many times a message on its last retry may be republished with fresh retries. Without a limit,
// two duplicates that always fail could find each other's claim and escape the dead-letter queue forever.
const maxRepublished = 3

// batchState describes a batch that the engine has processed.
type batchState struct {
	messages []messageState

	delays       levels
	maxRetries   int32 // Options.MaxReconsumeTimes
	handlerLevel int   // the delay level that the handler has set; see push.HandlersLevel

	// mayMove means that the listener may forward a message and return success. This requires a call directly from the
	// client. Otherwise the caller may be an outer handler, which would take that success as its own and record the key.
	mayMove    bool
	regrouped  bool // see route.regrouped
	otherGroup bool // The batch is another group's, and must not reach this group's retry topic or records.
	draining   bool // Shutdown has cut the batch short, so the client will ignore a request for a retry.
}

// messageState describes a message that the engine has processed.
type messageState struct {
	result      dedup.Result
	deliveryErr error // why the message cannot run, such as a missing key or handler
	retries     int32 // its ReconsumeTimes
	republished int   // how many times its retry count was reset
	direct      bool  // see isDirect

	failedInOutage bool // The handler has failed because of an outage. This is known only for a last delivery.
	moved          bool // The listener has sent it to the retry topic or the dead-letter queue.
	triedAlone     bool // A retryPlan has sent it back alone; moved is whether the broker accepted it.
}

// rescueAction says how a message is sent to the retry topic without using up a retry.
type rescueAction uint8

const (
	sendNothing rescueAction = iota
	resend                   // with its current retry count
	republish                // with a retry count of 0
)

// rescuePlan says how to keep a message from losing a retry, or its last chance, through no fault of its own. The zero
// value leaves the message to [planRetry].
type rescuePlan struct {
	action  rescueAction
	level   int  // the delay level for the action
	runHere bool // If the message is not sent, it waits a while and is processed again in this callback.
}

// planRescue decides about one message of a batch, before [planRetry].
//
// A message without a handler is resent on any delivery. That separates it from its batch, so the client of this or
// another member can choose its callback.
//
// A message whose last retry hit a busy key or an outage is republished, or else runs here. It never runs here if
// [dedup.RetryAfter] has delayed it, or after [dedup.NotStarted]: that can last for hours, and each waiting message
// would take a goroutine from the retries of all topics.
func planRescue(b batchState, m messageState) rescuePlan {
	if m.moved { // Its topic is paused.
		return rescuePlan{}
	}
	if errors.Is(m.deliveryErr, core.ErrNoHandler) {
		if !b.mayMove {
			return rescuePlan{}
		}
		return rescuePlan{action: resend, level: b.delays.forRetry(&m.result, m.retries)}
	}
	blameless := m.isWorthWaiting() || m.failedInOutage
	if !blameless || !b.isLast(m) {
		return rescuePlan{}
	}
	p := rescuePlan{runHere: !m.isDelayed() && !dedup.IsNotStarted(m.result.Err)}
	if b.mayMove && m.republished < maxRepublished {
		p.action = republish
		p.level = b.delays.forRetry(&m.result, 0)
	}
	return p
}

// retryPlan says how the unfinished messages of a batch go back to the broker.
type retryPlan struct {
	// alone lists the messages that the listener must now send back one by one. A send can fail, so note each result in
	// the message's state and plan again. The other fields apply only when this list is empty.
	alone []sendBack

	level int   // the delay level for the messages that are still unfinished
	dead  []int // the indexes of the messages that become dead letters, alone or with the batch
}

// sendBack is a request to send one message to the retry topic or the dead-letter queue.
type sendBack struct {
	index int // in the batch
	level int
}

// planRetry decides about a batch of at least one message.
func planRetry(b batchState) retryPlan {
	p := retryPlan{level: b.batchLevel()}
	if b.otherGroup {
		return p
	}
	if alone := b.nextAlone(); len(alone) > 0 {
		return retryPlan{alone: alone}
	}
	for i, m := range b.messages {
		diedAlone := m.triedAlone && m.moved && !b.getsRetry(m, b.levelAlone(m))
		diesWithBatch := !m.isFinished() && !b.draining && !b.getsRetry(m, p.level)
		if diedAlone || diesWithBatch {
			p.dead = append(p.dead, i)
		}
	}
	return p
}

// nextAlone returns the messages that leave the batch next.
//
// A message that has failed permanently leaves first. In a retry of its batch it could run again, because a failed
// transaction may leave no record. The other messages follow if mustSplit says so.
func (b batchState) nextAlone() []sendBack {
	if !b.mayMove || b.draining {
		return nil
	}
	var dead, others []sendBack
	for i, m := range b.messages {
		if m.isFinished() || m.triedAlone {
			continue
		}
		request := sendBack{index: i, level: b.levelAlone(m)}
		if m.isDead() {
			dead = append(dead, request)
		} else {
			others = append(others, request)
		}
	}
	switch {
	case len(dead) > 0 && !b.isDirect():
		return dead
	case b.mustSplit():
		return others
	}
	return nil
}

// mustSplit reports whether the client's retry of the whole batch would do harm.
func (b batchState) mustSplit() bool {
	for _, m := range b.messages {
		switch {
		case m.moved: // It would be duplicated.
			return true
		case m.isFinished() && b.isLast(m): // It would become a dead letter, although it is done.
			return true
		case m.isDelayed() && !b.isDirect(): // The client drops the delay level if its own request for a retry fails.
			return true
		}
	}
	return false
}

// batchLevel returns the delay level for a retry of the whole batch. The batch goes to the dead-letter queue only if
// all its messages are dead, or if the handler asks for that.
func (b batchState) batchLevel() int {
	if b.regrouped { // The level also applies to messages that this call did not receive, so it stays unchanged.
		return b.handlerLevel
	}
	var open []messageState // the messages that are not recorded as done
	allDead := true
	for _, m := range b.messages {
		if !m.isFinished() || m.result.Unrecorded {
			open = append(open, m)
		}
		allDead = allDead && m.isDead() && !m.moved
	}
	if allDead {
		return push.DeadLetterLevel
	}
	return b.levelFor(open...)
}

// levelAlone returns the delay level with which a message is sent back alone.
func (b batchState) levelAlone(m messageState) int {
	if m.isDead() {
		return push.DeadLetterLevel
	}
	return b.levelFor(m)
}

// levelFor returns one delay level for the given messages. The handler's level applies if the handler has failed for
// all of them, and has either asked for the dead-letter queue or not used [dedup.RetryAfter]. Otherwise the delay is
// the longest that the handler or one of the messages needs; see [levels.forRetry].
func (b batchState) levelFor(messages ...messageState) int {
	allFailed := !slices.ContainsFunc(messages, func(m messageState) bool { return !m.result.HandlerFailed })
	delayed := slices.ContainsFunc(messages, messageState.isDelayed)
	if allFailed && (b.handlerLevel < 0 || !delayed) {
		return b.handlerLevel
	}
	longest := min(max(b.handlerLevel, 0), len(b.delays))
	for _, m := range messages {
		longest = b.delays.longer(longest, b.delays.forRetry(&m.result, m.retries))
	}
	return longest
}

// getsRetry reports whether a message is redelivered after it is sent back with this delay level.
func (b batchState) getsRetry(m messageState, level int) bool {
	return level >= 0 && m.retries < b.maxRetries && !m.direct
}

// isLast reports whether one more failure may make the message a dead letter. That includes the second-to-last
// delivery, because the client counts an extra retry if the broker rejects its retry request.
func (b batchState) isLast(m messageState) bool { return m.retries >= b.maxRetries-1 }

// isDirect reports whether an operator has asked for this delivery. Such a batch has one message.
func (b batchState) isDirect() bool { return b.messages[0].direct }

// isFinished reports whether the message may be acknowledged.
func (m messageState) isFinished() bool { return m.result.Outcome.Finished() || m.moved }

// isDead reports whether no retry can help the message.
func (m messageState) isDead() bool { return m.result.Outcome == dedup.Dead }

// isDelayed reports whether the message must wait because of [dedup.RetryAfter].
func (m messageState) isDelayed() bool { return core.RequestedDelay(&m.result) > 0 }

// isWorthWaiting reports whether the handler did not run for a temporary reason, such as another consumer's claim.
func (m messageState) isWorthWaiting() bool {
	if m.result.Outcome != dedup.Deferred || m.deliveryErr != nil {
		return false
	}
	for _, lasting := range []error{dedup.ErrCorrupt, dedup.ErrExhausted, dedup.ErrDraining, dedup.ErrNested} {
		if errors.Is(m.result.Err, lasting) {
			return false
		}
	}
	return true
}

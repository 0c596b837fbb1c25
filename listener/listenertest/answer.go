package listenertest

import (
	"context"
	"fmt"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// Disposition says what the broker does with a message after a delivery. The zero value is Unanswered.
type Disposition uint8

// The dispositions of a message.
const (
	Unanswered   Disposition = iota // no answer, or one after Shutdown: the same message is delivered again
	Acknowledged                    // the broker does not deliver the message again
	SentBack                        // it comes again through the retry topic; [Consumer.Retry] makes that message
	DeadLettered                    // it goes to the dead-letter queue; in a batch, at least one message does
	Suspended                       // the orderly listener blocks its queue: deliver the same messages again
)

var dispositionNames = [...]string{"unanswered", "acknowledged", "sent back", "dead", "suspended"}

// String returns the disposition in lower case.
func (f Disposition) String() string {
	if int(f) < len(dispositionNames) {
		return dispositionNames[f]
	}
	return fmt.Sprintf("Disposition(%d)", uint8(f))
}

// Answer is the result of one delivery.
type Answer struct {
	Disposition Disposition
	Result      consumer.ConsumeResult // as the callback returned it

	// DelayLevel is the retry delay that the callback set in the ConsumeConcurrentlyContext.
	// 0 lets the broker choose 3 + the retries so far, -1 means the dead-letter queue.
	DelayLevel int

	// Err is the error that was returned, which the client only logs, or a
	// [*dedup.PanicError] or [dedup.ErrGoexit].
	Err error

	// Events are the events of this delivery, if the listener has [Observer].
	Events []dedup.Event
}

// String returns the disposition, with the delay level and the error if there are any.
func (a Answer) String() string {
	s := a.Disposition.String()
	if a.Disposition == SentBack && a.DelayLevel != 0 {
		s += fmt.Sprintf(", level %d", a.DelayLevel)
	}
	if a.Err != nil {
		s += ": " + a.Err.Error()
	}
	return s
}

// Observer returns an observer that puts events into the [Answer] of their delivery. Set it
// as [listener.Options].Guard.Observer; [dedup.Observers] joins it with your own.
func Observer() dedup.Observer { return dedup.ObserverFunc(observe) }

func observe(ctx context.Context, e dedup.Event) {
	if n, ok := ctx.Value(eventLogKey{}).(*eventLog); ok {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.events = append(n.events, e)
	}
}

type eventLogKey struct{}

// eventLog collects the dedup.Events of one delivery for the test. It travels in the delivery's context.
type eventLog struct {
	mu     sync.Mutex // guards events
	events []dedup.Event
}

func (n *eventLog) all() []dedup.Event {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.events
}

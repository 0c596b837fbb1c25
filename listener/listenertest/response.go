package listenertest

import (
	"context"
	"fmt"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// Disposition describes what the broker does with a message after a delivery. The zero value is NoResponse.
type Disposition uint8

// The dispositions of a message.
const (
	NoResponse   Disposition = iota // no result, or a result after Shutdown; the message is redelivered
	Acknowledged                    // the broker does not deliver the message again
	SentBack                        // redelivered through the retry topic; [Consumer.Retry] builds that message
	DeadLettered                    // the message, or at least one in the batch, goes to the dead-letter queue
	Suspended                       // an ordered queue or a paused topic waits; deliver the same messages again
)

var dispositionNames = [...]string{"no response", "acknowledged", "sent back", "dead", "suspended"}

// String returns the disposition in lower case.
func (f Disposition) String() string {
	if int(f) < len(dispositionNames) {
		return dispositionNames[f]
	}
	return fmt.Sprintf("Disposition(%d)", uint8(f))
}

// Response is the result of one delivery.
type Response struct {
	Disposition Disposition
	Result      consumer.ConsumeResult // the callback's return value

	// DelayLevel is the retry delay that the callback set in the ConsumeConcurrentlyContext.
	// 0 means the broker's default (3 plus the retry count), and -1 means the dead-letter queue.
	DelayLevel int

	// Err is the error returned by the callback, which the client only logs. If the callback did not return, Err is a
	// [*dedup.PanicError] or [dedup.ErrGoexit].
	Err error

	// Events holds the events of this delivery if the listener uses [Observer].
	Events []dedup.Event
}

// String returns the disposition, followed by the delay level and the error, if any.
func (r Response) String() string {
	s := r.Disposition.String()
	if r.Disposition == SentBack && r.DelayLevel != 0 {
		s += fmt.Sprintf(", level %d", r.DelayLevel)
	}
	if r.Err != nil {
		s += ": " + r.Err.Error()
	}
	return s
}

// Observer returns an observer that collects each delivery's events in its [Response]. Set it as
// [listener.Options].Guard.Observer, or use [dedup.Observers] to combine it with your own.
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

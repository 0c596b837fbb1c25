package listener

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrKey is wrapped when a message does not run because it has no business key, or
// because its key function failed or panicked.
var ErrKey = errors.New("listener: no business key")

// unkeyed decides about a message for which r.key has found no key, or failed with err.
func (l *DedupConcurrentListener) unkeyed(it *item, r rule, err error) error {
	expression, _ := r.key.Expression()
	expression = cmp.Or(expression, "its key function")
	if err == nil && r.missing == key.MissingDefault || r.policy.Mode == dedup.Shadow {
		l.once.warn(l.log, "a message has no business key ("+expression+"): it runs, and runs again if the producer "+
			"sends it again: correct the key, or set key.MissingDeadLetter", it, l.group)
		it.delivery.Fallback = true
		if it.delivery.Key.ID, err = rmq.OriginOf(it.msg); err == nil {
			return nil
		}
	}
	if err == nil {
		err = errors.New("it finds nothing")
	}
	err = fmt.Errorf("%w: topic %s: message %s: %s: %w", ErrKey, it.delivery.Key.Topic, it.msg.MsgId, expression, err)
	if r.missing == key.MissingDeadLetter || it.msg.ReconsumeTimes >= l.options.MaxReconsumeTimes {
		return dedup.Permanent(unrun{err})
	}
	return err
}

// unrun is why a message goes to the dead-letter queue without having run.
type unrun struct{ err error }

func (e unrun) Error() string {
	return e.err.Error() + ": the message goes to the dead-letter queue without a run: correct the topic's Key or the " +
		"producer, then send the message again"
}

func (e unrun) Unwrap() error { return e.err }

// Is has the engine log it as an error: nothing mends it but somebody who reads of it.
func (e unrun) Is(target error) bool { return target == store.ErrInvalid }

package consumer

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
)

// Action is what a listener that counts retries by itself does with a message after a delivery.
type Action uint8

// The actions.
const (
	Acknowledge Action = iota + 1
	Wait               // The message is not at fault: deliver it again in this process, after a pause.
	Retry              // The message has failed: deliver it again after a pause.
	DeadLetter
)

// These are the minimum and maximum pause before a message is delivered again without using up a retry, for example
// because its key was busy or the store was down.
const (
	shortPause = 50 * time.Millisecond
	longPause  = time.Second
)

// NextAction decides what follows a delivery, and after which pause. pauses has one entry for each retry that a
// message may get. A failure increments *retries, unless interrupted says that an outage or a shutdown has caused it.
// The pause is never shorter than the delay of [dedup.RetryAfter], which the engine has capped.
func NextAction(r *dedup.Result, interrupted bool, pauses []time.Duration, retries *int) (Action, time.Duration) {
	countsAsFailure := r.Outcome == dedup.Failed || errors.Is(r.Err, ErrKey) || errors.Is(r.Err, dedup.ErrCorrupt)
	switch {
	case r.Unrecorded && !r.Unprotected && !r.Shadow: // It is acknowledged only after the store has its record.
		return Wait, shortPause
	case r.Outcome.Finished():
		return Acknowledge, 0
	case r.Dead():
		return DeadLetter, 0
	case interrupted, !countsAsFailure:
		return Wait, max(min(r.RetryAfter, longPause), shortPause, RequestedDelay(r))
	case dedup.IsNotStarted(r.Err) && RequestedDelay(r) == 0:
		return Retry, longPause
	case *retries >= len(pauses):
		return DeadLetter, 0
	}
	*retries++
	return Retry, max(pauses[*retries-1], RequestedDelay(r))
}

// RequestedDelay returns the capped delay that a handler has asked for with [dedup.RetryAfter], or 0. A duplicate in
// the same batch has that delay, too.
func RequestedDelay(r *dedup.Result) time.Duration {
	return min(r.RetryAfter, protocol.RequestedDelay(r.Err))
}

// FitToRetries fills in the defaults of p. By default, attempt counts are kept longer than the longest pause.
func FitToRetries(p dedup.Policy, pauses []time.Duration) dedup.Policy {
	p.AttemptRetention = cmp.Or(p.AttemptRetention, settings.KafkaAttemptRetention(pauses, p.WithDefaults().Lease))
	return p.WithDefaults()
}

// ValidateRetries reports negative pauses, and retention times that are too short for the pauses. Each error begins
// with the name of the listener's package.
func (o Options) ValidateRetries(listener string, pauses []time.Duration) error {
	var errs []error
	for i, d := range pauses {
		if d < 0 {
			errs = append(errs, fmt.Errorf("%s: Options.Retries[%d] is %v, want 0 or more", listener, i, d))
		}
	}
	for where, p := range o.Policies {
		p = FitToRetries(p, pauses)
		for _, err := range settings.CheckKafkaRetries(pauses, p.Lease, p.Retention, p.AttemptRetention) {
			errs = append(errs, fmt.Errorf("%s: %s.%w", listener, where, err))
		}
	}
	return errors.Join(errs...)
}

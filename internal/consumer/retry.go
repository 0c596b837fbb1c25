package consumer

import (
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
)

// Action is the next step for a message after a delivery, in listeners that count retries themselves.
type Action uint8

// The possible actions.
const (
	Acknowledge Action = iota + 1
	Wait               // The message is not at fault: redeliver it in this process, after a delay.
	Retry              // The message failed: redeliver it after a delay.
	DeadLetter
)

// These are the minimum and maximum delay before a message is delivered again without using up a retry, for example
// because its key was busy or the store was down.
const (
	shortDelay = 50 * time.Millisecond
	longDelay  = time.Second
)

// maxNotStartedDelay is the limit of the delay after [dedup.NotStarted], which doubles each time.
const maxNotStartedDelay = 30 * time.Second

// NextAction returns the action to take after a delivery and how long to wait first. delays has one entry per allowed
// retry. A failure increments *retries, unless interrupted is true, meaning that an outage or shutdown caused it.
// [dedup.NotStarted] increments *notStarted instead. The delay is never shorter than the capped [dedup.RetryAfter]
// delay.
func NextAction(
	r *dedup.Result, interrupted bool, delays []time.Duration, retries, notStarted *int,
) (Action, time.Duration) {
	countsAsFailure := r.Outcome == dedup.Failed || errors.Is(r.Err, ErrKey) || errors.Is(r.Err, errFingerprint) ||
		errors.Is(r.Err, dedup.ErrCorrupt)
	switch {
	case r.Unrecorded && !r.Unprotected && !r.Shadow: // It is acknowledged only after the store has its record.
		return Wait, shortDelay
	case r.Outcome.Finished():
		return Acknowledge, 0
	case r.Outcome == dedup.Dead:
		return DeadLetter, 0
	case r.Outcome == dedup.Deferred && dedup.IsNotStarted(r.Err):
		return Wait, max(notStartedDelay(notStarted), RequestedDelay(r))
	case interrupted, !countsAsFailure && r.Attempt > 0: // The handler or the Verifier may have been called.
		return Wait, max(retry.FailureDelay, RequestedDelay(r))
	case !countsAsFailure:
		return Wait, max(min(r.RetryAfter, longDelay), shortDelay, RequestedDelay(r))
	case dedup.IsNotStarted(r.Err) && RequestedDelay(r) == 0 && !r.Shadow && !r.Unprotected:
		// The earlier steps are saved, so another run repeats nothing. Only the record's count survives a retry topic.
		*notStarted = max(*notStarted, r.Attempt-1)
		return Retry, notStartedDelay(notStarted)
	case *retries >= len(delays):
		return DeadLetter, 0
	}
	*retries++
	return Retry, max(delays[*retries-1], RequestedDelay(r))
}

// notStartedDelay counts a delivery that has returned [dedup.NotStarted], and returns the delay that follows it.
func notStartedDelay(count *int) time.Duration {
	*count++
	return retry.Backoff(*count-1, retry.FailureDelay, maxNotStartedDelay)
}

// RequestedDelay returns the capped delay that a handler requested with [dedup.RetryAfter], or 0. The delay also
// applies to duplicates in the same batch.
func RequestedDelay(r *dedup.Result) time.Duration {
	return min(r.RetryAfter, retry.RequestedDelay(r.Err))
}

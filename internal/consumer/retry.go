package consumer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Action is the next step for a message after a delivery, in listeners that count retries themselves.
type Action uint8

// The possible actions.
const (
	Acknowledge Action = iota + 1
	Wait               // The message is not at fault: redeliver it in this process, after a pause.
	Retry              // The message failed: redeliver it after a pause.
	DeadLetter
)

// These are the minimum and maximum pause before a message is delivered again without using up a retry, for example
// because its key was busy or the store was down.
const (
	shortPause = 50 * time.Millisecond
	longPause  = time.Second
)

// maxNotStartedPause is the limit of the pause after [dedup.NotStarted], which doubles each time.
const maxNotStartedPause = 30 * time.Second

// NextAction returns the action to take after a delivery and how long to wait first. pauses has one entry per allowed
// retry. A failure increments *retries, unless interrupted is true, meaning that an outage or shutdown caused it.
// [dedup.NotStarted] increments *notStarted instead. The pause is never shorter than the capped [dedup.RetryAfter]
// delay.
func NextAction(
	r *dedup.Result, interrupted bool, pauses []time.Duration, retries, notStarted *int,
) (Action, time.Duration) {
	countsAsFailure := r.Outcome == dedup.Failed || errors.Is(r.Err, ErrKey) || errors.Is(r.Err, errFingerprint) ||
		errors.Is(r.Err, dedup.ErrCorrupt)
	switch {
	case r.Unrecorded && !r.Unprotected && !r.Shadow: // It is acknowledged only after the store has its record.
		return Wait, shortPause
	case r.Outcome.Finished():
		return Acknowledge, 0
	case r.Outcome == dedup.Dead:
		return DeadLetter, 0
	case r.Outcome == dedup.Deferred && dedup.IsNotStarted(r.Err):
		return Wait, max(notStartedPause(notStarted), RequestedDelay(r))
	case interrupted, !countsAsFailure && r.Attempt > 0: // The handler or the Verifier may have been called.
		return Wait, max(retry.FailurePause, RequestedDelay(r))
	case !countsAsFailure:
		return Wait, max(min(r.RetryAfter, longPause), shortPause, RequestedDelay(r))
	case dedup.IsNotStarted(r.Err) && RequestedDelay(r) == 0 && !r.Shadow && !r.Unprotected:
		// The earlier steps are saved, so another run repeats nothing. Only the record's count survives a retry topic.
		*notStarted = max(*notStarted, r.Attempt-1)
		return Retry, notStartedPause(notStarted)
	case *retries >= len(pauses):
		return DeadLetter, 0
	}
	*retries++
	return Retry, max(pauses[*retries-1], RequestedDelay(r))
}

// notStartedPause counts a delivery that has returned [dedup.NotStarted], and returns the pause that follows it.
func notStartedPause(count *int) time.Duration {
	*count++
	return retry.Backoff(*count-1, retry.FailurePause, maxNotStartedPause)
}

// RequestedDelay returns the capped delay that a handler requested with [dedup.RetryAfter], or 0. The delay also
// applies to duplicates in the same batch.
func RequestedDelay(r *dedup.Result) time.Duration {
	return min(r.RetryAfter, retry.RequestedDelay(r.Err))
}

// MaxRetryAfter returns the cap for [dedup.RetryAfter]. It tries each candidate delay, assumes that every retry waits
// at least that long, and returns the longest one with which no record expires before the retries are over.
//
// retains reports whether a policy's Retention is enough for the given pauses. All topics share one cap, because their
// retries share batches and partitions.
func (o Options) MaxRetryAfter(
	candidates, pauses []time.Duration, retains func(dedup.Policy, []time.Duration) bool,
) time.Duration {
	longest := settings.MinDuration
	for _, candidate := range candidates {
		raised := make([]time.Duration, len(pauses))
		fits := true
		for i, pause := range pauses {
			raised[i] = max(pause, candidate)
		}
		for _, p := range o.Policies {
			p = p.WithDefaults()
			fits = fits && candidate+p.Lease <= p.AttemptRetention && retains(p, raised)
		}
		if fits {
			longest = max(longest, candidate)
		}
	}
	return longest
}

// MaxPause is MaxRetryAfter for a listener that counts retries itself. Such a listener has no delay levels from a
// broker, so the candidates are its own pauses and RocketMQ's default delay levels.
func (o Options) MaxPause(pauses []time.Duration) time.Duration {
	candidates := append(settings.RocketMQDelayLevels(), pauses...)
	return o.MaxRetryAfter(candidates, pauses, func(p dedup.Policy, raised []time.Duration) bool {
		return len(checkRetentions(raised, p)) == 0
	})
}

// LongestOf returns a [Broker].LongestRetry for a listener with fixed pauses.
func LongestOf(pauses []time.Duration) func(dedup.Policy) time.Duration {
	longest := slices.Max(append([]time.Duration{maxNotStartedPause}, pauses...))
	return func(dedup.Policy) time.Duration { return longest }
}

// ValidateRetries reports negative pauses, and retention times that are too short for the pauses or for a takeover.
// Each error is prefixed with the listener's package name.
func (o Options) ValidateRetries(listener string, pauses []time.Duration) error {
	var errs []error
	for i, d := range pauses {
		if d < 0 {
			errs = append(errs, fmt.Errorf("%s: Options.Retries[%d] is %v: must not be negative", listener, i, d))
		}
	}
	for where, p := range o.Policies {
		p = p.WithDefaults()
		for _, err := range checkRetentions(pauses, p) {
			errs = append(errs, fmt.Errorf("%s: %w", listener, err.In(where+".")))
		}
	}
	return errors.Join(append(errs, o.ValidateTakeOver(listener))...)
}

// checkRetentions returns an error for each retention of a policy that would end while messages are
// still being retried with the given pauses.
func checkRetentions(retries []time.Duration, p dedup.Policy) (errs []*settings.FieldError) {
	if len(retries) > 0 {
		errs = CheckAttemptRetention(p, slices.Max(retries))
	}
	total := p.Lease
	for _, pause := range retries {
		total += pause
	}
	if p.Retention <= total {
		errs = append(errs, settings.Invalid("Retention", p.Retention, "must exceed %v (all Retries plus Lease), "+
			"because a failing message can cause later, finished messages to be redelivered for that long", total))
	}
	return errs
}

// CheckAttemptRetention returns an error if a failed key's record can expire during the longest pause before its
// retry. That is rejected even without MaxAttempts and a Verifier, because any handler may use steps.
func CheckAttemptRetention(p dedup.Policy, longestPause time.Duration) []*settings.FieldError {
	least := longestPause + p.Lease
	if p.AttemptRetention >= least || least <= takeOverTime { // ValidateTakeOver has the higher minimum then.
		return nil
	}
	return []*settings.FieldError{settings.Invalid("AttemptRetention", p.AttemptRetention, "must be at least %v: "+
		"otherwise saved steps and attempt counts can expire during a retry delay of %v", least, longestPause)}
}

// takeOverTime is how long a broker can take to give the messages of a crashed consumer to another one. RocketMQ needs
// up to 80 seconds for an ordered queue and two minutes for a silent consumer, and Kafka by default 45 seconds.
const takeOverTime = 2 * time.Minute

// ValidateTakeOver reports each retention that can expire before a crashed consumer's messages are redelivered. Each
// error is prefixed with the listener's package name. Put the result last, because the retries usually need more time.
func (o Options) ValidateTakeOver(listener string) error {
	var errs []error
	for where, p := range o.Policies {
		check := func(field string, retention time.Duration, repeated string) {
			if retention < takeOverTime {
				err := settings.Invalid(field, retention, "must be at least %v: otherwise %s can be repeated after a crash",
					takeOverTime, repeated)
				errs = append(errs, fmt.Errorf("%s: %w", listener, err.In(where+".")))
			}
		}
		p = p.WithDefaults()
		check("Retention", p.Retention, "finished messages")
		check("AttemptRetention", p.AttemptRetention, "finished steps")
	}
	return errors.Join(errs...)
}

// ValidateNoPauseAfter reports a PauseAfter for a listener that handles one message of a queue at a time.
func (o Options) ValidateNoPauseAfter(listener string) error {
	if o.PauseAfter == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", listener, settings.Invalid("Options.PauseAfter", o.PauseAfter, "must not be set, because "+
		"a failing message already blocks its queue: return dedup.NotStarted to wait without using up retries"))
}

// ValidateOrder reports the policies that would prevent a listener from preserving order. Each error is prefixed with
// the listener's package name.
func (o Options) ValidateOrder(listener string) error {
	var errs []error
	for where, p := range o.Policies {
		if p.OnStoreDown == dedup.RunUnprotected {
			err := settings.Invalid("OnStoreDown", p.OnStoreDown,
				"RunUnprotected can repeat a message out of order: remove it, or use unordered consumption")
			errs = append(errs, fmt.Errorf("%s: %w", listener, err.In(where+".")))
		}
	}
	return errors.Join(errs...)
}

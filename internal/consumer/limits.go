package consumer

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// MaxRetryAfter returns the cap for [dedup.RetryAfter]. It tries each candidate delay, assumes that every retry waits
// at least that long, and returns the longest one with which no record expires before the retries are over.
//
// retains reports whether a policy's Retention is enough for the given delays. All topics share one cap, because their
// retries share batches and partitions.
func (o Options) MaxRetryAfter(
	candidates, delays []time.Duration, retains func(dedup.Policy, []time.Duration) bool,
) time.Duration {
	longest := settings.MinDuration
	for _, candidate := range candidates {
		raised := make([]time.Duration, len(delays))
		fits := true
		for i, delay := range delays {
			raised[i] = max(delay, candidate)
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

// MaxDelay is MaxRetryAfter for a listener that counts retries itself. Such a listener has no delay levels from a
// broker, so the candidates are its own delays and RocketMQ's default delay levels.
func (o Options) MaxDelay(delays []time.Duration) time.Duration {
	candidates := append(settings.RocketMQDelayLevels(), delays...)
	return o.MaxRetryAfter(candidates, delays, func(p dedup.Policy, raised []time.Duration) bool {
		return len(checkRetentions(raised, p)) == 0
	})
}

// LongestOf returns a [Broker].LongestRetry for a listener with fixed delays.
func LongestOf(delays []time.Duration) func(dedup.Policy) time.Duration {
	longest := slices.Max(append([]time.Duration{maxNotStartedDelay}, delays...))
	return func(dedup.Policy) time.Duration { return longest }
}

// ValidateRetries reports negative delays, and retention times that are too short for the delays or for a takeover.
// Each error is prefixed with the listener's package name.
func (o Options) ValidateRetries(listener string, delays []time.Duration) error {
	var errs []error
	for i, d := range delays {
		if d < 0 {
			errs = append(errs, fmt.Errorf("%s: Options.Retries[%d] is %v: must not be negative", listener, i, d))
		}
	}
	for where, p := range o.Policies {
		p = p.WithDefaults()
		for _, err := range checkRetentions(delays, p) {
			errs = append(errs, fmt.Errorf("%s: %w", listener, err.In(where+".")))
		}
	}
	return errors.Join(append(errs, o.ValidateTakeOver(listener))...)
}

// checkRetentions returns an error for each retention of a policy that would end while messages are
// still being retried with the given delays.
func checkRetentions(retries []time.Duration, p dedup.Policy) (errs []*settings.FieldError) {
	if len(retries) > 0 {
		errs = CheckAttemptRetention(p, slices.Max(retries))
	}
	total := p.Lease
	for _, delay := range retries {
		total += delay
	}
	if p.Retention <= total {
		errs = append(errs, settings.Invalid("Retention", p.Retention, "must exceed %v (all Retries plus Lease), "+
			"because a failing message can cause later, finished messages to be redelivered for that long", total))
	}
	return errs
}

// CheckAttemptRetention returns an error if a failed key's record can expire during the longest delay before its
// retry. That is rejected even without MaxAttempts and a Verifier, because any handler may use steps.
func CheckAttemptRetention(p dedup.Policy, longestDelay time.Duration) []*settings.FieldError {
	least := longestDelay + p.Lease
	if p.AttemptRetention >= least || least <= takeOverTime { // ValidateTakeOver has the higher minimum then.
		return nil
	}
	return []*settings.FieldError{settings.Invalid("AttemptRetention", p.AttemptRetention, "must be at least %v: "+
		"otherwise saved steps and attempt counts can expire during a retry delay of %v", least, longestDelay)}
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

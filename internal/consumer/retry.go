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
	countsAsFailure := r.Outcome == dedup.Failed || errors.Is(r.Err, ErrKey) || errors.Is(r.Err, errFingerprint) ||
		errors.Is(r.Err, dedup.ErrCorrupt)
	switch {
	case r.Unrecorded && !r.Unprotected && !r.Shadow: // It is acknowledged only after the store has its record.
		return Wait, shortPause
	case r.Outcome.Finished():
		return Acknowledge, 0
	case r.Outcome == dedup.Dead:
		return DeadLetter, 0
	case interrupted, r.Outcome == dedup.Deferred && dedup.IsNotStarted(r.Err), !countsAsFailure && r.Attempt > 0:
		// The handler or the Verifier may have been called.
		return Wait, max(retry.FailurePause, RequestedDelay(r))
	case !countsAsFailure:
		return Wait, max(min(r.RetryAfter, longPause), shortPause, RequestedDelay(r))
	case dedup.IsNotStarted(r.Err) && RequestedDelay(r) == 0 && !r.Shadow && !r.Unprotected:
		return Retry, retry.FailurePause // The earlier steps are saved, so another run repeats nothing.
	case *retries >= len(pauses):
		return DeadLetter, 0
	}
	*retries++
	return Retry, max(pauses[*retries-1], RequestedDelay(r))
}

// RequestedDelay returns the capped delay that a handler has asked for with [dedup.RetryAfter], or 0. A duplicate in
// the same batch has that delay, too.
func RequestedDelay(r *dedup.Result) time.Duration {
	return min(r.RetryAfter, retry.RequestedDelay(r.Err))
}

// MaxRetryAfter returns the cap for [dedup.RetryAfter]. It tries each candidate delay, assumes that every retry waits
// at least that long, and returns the longest one with which no record expires before the retries are over.
//
// retains reports whether a policy's Retention is enough for the given pauses. All topics have one cap, because their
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

// MaxPause is MaxRetryAfter for a listener that counts retries by itself. Such a listener has no delay levels from a
// broker, so the candidates are its own pauses and RocketMQ's default delay levels.
func (o Options) MaxPause(pauses []time.Duration) time.Duration {
	candidates := append(settings.RocketMQDelayLevels(), pauses...)
	return o.MaxRetryAfter(candidates, pauses, func(p dedup.Policy, raised []time.Duration) bool {
		return len(checkRetentions(raised, p)) == 0
	})
}

// ValidateRetries reports negative pauses, and retention times that are too short for the pauses or for a takeover.
// Each error begins with the name of the listener's package.
func (o Options) ValidateRetries(listener string, pauses []time.Duration) error {
	var errs []error
	for i, d := range pauses {
		if d < 0 {
			errs = append(errs, fmt.Errorf("%s: Options.Retries[%d] is %v, want 0 or more", listener, i, d))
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
		errs = append(errs, settings.Invalid("Retention", p.Retention, "want more than %v, all Retries and Lease: "+
			"done records behind a failing one can be delivered again for that long", total))
	}
	return errs
}

// CheckAttemptRetention returns an error if the record of a failed key can expire during the longest pause before its
// retry. That is refused even without MaxAttempts and a Verifier, because any handler may use steps.
func CheckAttemptRetention(p dedup.Policy, longestPause time.Duration) []*settings.FieldError {
	least := longestPause + p.Lease
	if p.AttemptRetention >= least || least <= takeOverTime { // ValidateTakeOver has the higher minimum then.
		return nil
	}
	return []*settings.FieldError{settings.Invalid("AttemptRetention", p.AttemptRetention, "want %v or more: a retry can "+
		"come after %v, and would repeat finished steps and count its attempts from the start", least, longestPause)}
}

// takeOverTime is how long a broker can take to give the messages of a crashed consumer to another one. RocketMQ needs
// up to 80 seconds for an ordered queue and two minutes for a silent consumer, and Kafka by default 45 seconds.
const takeOverTime = 2 * time.Minute

// ValidateTakeOver reports each retention that can end before a crashed consumer's messages come again. Each error
// begins with the name of the listener's package. Put the result last, because the retries usually need more time.
func (o Options) ValidateTakeOver(listener string) error {
	var errs []error
	for where, p := range o.Policies {
		check := func(field string, retention time.Duration, repeated string) {
			if retention < takeOverTime {
				err := settings.Invalid(field, retention, "want %v or more: after a crash, messages can come again that "+
					"much later, and %s would run again", takeOverTime, repeated)
				errs = append(errs, fmt.Errorf("%s: %w", listener, err.In(where+".")))
			}
		}
		p = p.WithDefaults()
		check("Retention", p.Retention, "finished ones")
		check("AttemptRetention", p.AttemptRetention, "their steps")
	}
	return errors.Join(errs...)
}

// ValidateOrder reports the policies with which a listener cannot keep order. Each error begins with the name of the
// listener's package.
func (o Options) ValidateOrder(listener string) error {
	var errs []error
	for where, p := range o.Policies {
		if p.OnStoreDown == dedup.RunUnprotected {
			err := settings.Invalid("OnStoreDown", p.OnStoreDown,
				"RunUnprotected can repeat a message after its successors: leave it out, or consume without order")
			errs = append(errs, fmt.Errorf("%s: %w", listener, err.In(where+".")))
		}
	}
	return errors.Join(errs...)
}

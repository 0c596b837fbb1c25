package settings

import (
	"regexp"
	"slices"
	"time"
)

// Defaults and bounds of the Kafka listener.
const (
	KafkaParallel = 32
	KafkaWindow   = 10_000
	KafkaBufferMB = 64

	MaxKafkaParallel = 10_000
	MaxKafkaWindow   = 1_000_000
	MaxKafkaBufferMB = 65_536
)

// KafkaTopic matches the topic names that Kafka accepts.
var KafkaTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// KafkaRetries returns the default pauses before the retries of a failed record: 19 minutes in all.
func KafkaRetries() []time.Duration {
	const (
		s = time.Second
		m = time.Minute
	)
	return []time.Duration{1 * s, 5 * s, 10 * s, 30 * s, 1 * m, 2 * m, 5 * m, 10 * m}
}

// CheckKafkaRetries returns an error for each retention of a policy that would end while Kafka records are
// still being retried with the given pauses.
func CheckKafkaRetries(retries []time.Duration, lease, retention, attemptRetention time.Duration) (errs []*FieldError) {
	if len(retries) > 0 && attemptRetention < slices.Max(retries)+lease {
		errs = append(errs, Invalid("AttemptRetention", attemptRetention,
			"want %v or more: the longest of Retries and Lease", slices.Max(retries)+lease))
	}
	total := lease
	for _, pause := range retries {
		total += pause
	}
	if retention <= total {
		errs = append(errs, Invalid("Retention", retention, "want more than %v, all Retries and Lease: "+
			"done records behind a failing one can be delivered again for that long", total))
	}
	return errs
}

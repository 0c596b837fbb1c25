package settings

import (
	"regexp"
	"time"
)

// Defaults of the Kafka listener.
const (
	KafkaParallel = 32
	KafkaWindow   = 10_000
	KafkaBufferMB = 64
)

// KafkaTopic matches the topic names that Kafka accepts.
var KafkaTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

// KafkaTopicForm describes KafkaTopic in error messages.
const KafkaTopicForm = "1 to 249 letters, digits and . _ -"

// KafkaRetries returns the default delays before the retries of a failed record: 19 minutes in total.
func KafkaRetries() []time.Duration {
	const (
		s = time.Second
		m = time.Minute
	)
	return []time.Duration{1 * s, 5 * s, 10 * s, 30 * s, 1 * m, 2 * m, 5 * m, 10 * m}
}

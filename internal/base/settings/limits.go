package settings

import "time"

// These are the fixed limits of the store contract. Package store documents their values for users.
const (
	// MinDuration is the shortest lease or retention that a store accepts.
	MinDuration = time.Millisecond

	// MaxPart is the maximum length in bytes of a key part that is stored verbatim.
	// A longer part is replaced by its SHA-256.
	MaxPart = 255

	// MaxMetadata is the maximum length of a metadata entry's text, in bytes.
	MaxMetadata = 16000

	// HeartbeatRetention is how long a store remembers the latest heartbeat of a node.
	HeartbeatRetention = time.Hour

	// SuspectedLossRetention is how long a store remembers that an application may have lost records.
	SuspectedLossRetention = 31 * 24 * time.Hour
)

// DeadLetterRetention is how long a dead letter stays listed without a renewal, and the minimum retention of its steps.
const DeadLetterRetention = 14 * 24 * time.Hour

package settings

import "time"

// These are the fixed numbers of the store contract. The comments of package store give their values to users.
const (
	// MinDuration is the shortest lease or retention that a store accepts.
	MinDuration = time.Millisecond

	// MaxPart is the longest part of a key, in bytes, that is stored as it is.
	// A longer part is replaced by its SHA-256.
	MaxPart = 255

	// MaxMetadata is the longest text of a metadata entry, in bytes.
	MaxMetadata = 16000

	// HeartbeatRetention is how long a store remembers the latest heartbeat of a node.
	HeartbeatRetention = time.Hour

	// SuspectedLossRetention is how long a store remembers that an application may have lost records.
	SuspectedLossRetention = 31 * 24 * time.Hour
)

// DeadLetterRetention is how long a dead letter is listed for operators, and the least time for which its steps last.
const DeadLetterRetention = 14 * 24 * time.Hour

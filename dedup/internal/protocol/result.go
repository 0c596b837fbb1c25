package protocol

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Outcome describes how a delivery ended.
type Outcome uint8

// The outcomes of a delivery. They have the same values as those of package dedup.
const (
	Ran Outcome = iota + 1
	Skipped
	Deferred
	Failed
	Dead // The machine never returns it. The guard derives it from the error.
)

var outcomeNames = [...]string{"invalid", "ran", "skipped", "deferred", "failed", "dead"}

// String returns the outcome in lowercase, as used in events and metrics.
func (o Outcome) String() string {
	if int(o) < len(outcomeNames) {
		return outcomeNames[o]
	}
	return fmt.Sprintf("Outcome(%d)", uint8(o))
}

// Finished reports whether the message may be acknowledged.
func (o Outcome) Finished() bool { return o == Ran || o == Skipped }

// Result describes how one delivery ended. It has the same fields as dedup.Result, which documents them.
type Result struct {
	Outcome        Outcome
	Err            error
	RetryAfter     time.Duration
	Attempt        int
	CompleteResult store.CompleteResult

	Unprotected    bool
	Shadow         bool
	Unrecorded     bool
	Canceled       bool
	ExpiryRestored bool
	Conflict       bool
}

// Errors of the protocol. Package dedup exports and documents those that users need.
var (
	ErrLeaseLost      = errors.New("dedup: lease lost")
	ErrMaxConsumeTime = errors.New("dedup: max consume time exceeded")
	ErrBusy           = errors.New("dedup: key is busy")
	ErrDeadLettered   = errors.New("dedup: the message is a dead letter")
	ErrConflict       = errors.New("dedup: conflict: another message with this key has a different fingerprint")
	ErrCorrupt        = errors.New("dedup: the record is damaged: remove it, or the message will be dead-lettered")
	ErrDraining       = errors.New("dedup: draining")
	ErrUnverified     = retry.ErrUnverified
	ErrNoResult       = errors.New("dedup: the store returned neither a result nor an error")
	ErrTooLate        = errors.New("dedup: the store was too slow: two thirds of the lease had already elapsed")
	ErrGrace          = fmt.Errorf("%w: %w", ErrBusy, retry.ErrGracePeriod)
)

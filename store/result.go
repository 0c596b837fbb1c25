package store

import (
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// State is the outcome of a claim. The zero State is invalid. If a State is zero or unrecognized, have the message
// redelivered.
type State uint8

// The states that a claim can return.
const (
	Claimed      State = iota + 1 // the caller owns the key and may run it
	Busy                          // another owner's lease is active
	Done                          // another delivery has finished the work; do not run
	DeadLettered                  // the message is a dead letter; do not run
	Corrupt                       // the record cannot be read; do not run, alert an operator
)

var stateNames = [...]string{"invalid", "claimed", "busy", "done", "dead-lettered", "corrupt"}

// String returns the state's name in lower case, or "invalid" for the zero State.
func (s State) String() string { return enumName(stateNames[:], uint8(s), "State") }

// ClaimResult holds the outcome of a claim and its details.
type ClaimResult struct {
	State          State
	ExpiryRestored bool          // the record had lost its expiry and was given a new one
	OtherMessage   bool          // Busy: the claim was denied only because of Claim.SameMessageOnly
	LeaseLeft      time.Duration // Busy: the other owner's remaining lease; see also Claim.NoTakeOver
	Attempt        int           // Claimed: the number of this attempt; if above 1, an earlier one may have run
	Runs           int           // Claimed: how many earlier attempts were released after a run
	Fingerprint    Fingerprint   // Done: the fingerprint that the key was completed with

	// Time is optional. For Busy with an expired claim, it is the time by the store's clock. It shows whether the claim
	// has only expired because that clock has jumped since the latest heartbeat.
	Time time.Time
}

// Fingerprint is a hash of the parts of a message that all its duplicates share, such as an amount. A done record
// stores the fingerprint, so that a consumer can detect a different message with the same key. Stores do not compare
// fingerprints. Zero means none.
type Fingerprint uint64

// ConflictsWith reports whether f and other belong to different messages. Zero matches every fingerprint. One that a
// listener has built from a checksum matches every fingerprint from the user's setting, which may be added later.
func (f Fingerprint) ConflictsWith(other Fingerprint) bool {
	sameKind := settings.IsChecksumFingerprint(uint64(f)) == settings.IsChecksumFingerprint(uint64(other))
	return f != 0 && other != 0 && f != other && sameKind
}

// CompleteResult describes the state in which Complete found the record. The zero CompleteResult is invalid.
type CompleteResult uint8

// The possible results of a Complete. In every case the key is now done.
const (
	Completed        CompleteResult = iota + 1 // the caller's own claim, or a repeat of the same complete
	CompletedByOther                           // another owner had already completed the key
	Late                                       // the claim had been released, dead-lettered or taken over meanwhile
	Recreated                                  // the record no longer existed
	Repaired                                   // the record could not be read
)

var completionNames = [...]string{"invalid", "completed", "completed by other", "late", "recreated", "repaired"}

// String returns the result's name in lower case, or "invalid" for the zero value.
func (c CompleteResult) String() string {
	return enumName(completionNames[:], uint8(c), "CompleteResult")
}

func enumName(names []string, i uint8, kind string) string {
	if int(i) < len(names) {
		return names[i]
	}
	return fmt.Sprintf("%s(%d)", kind, i)
}

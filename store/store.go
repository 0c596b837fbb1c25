package store

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Store keeps one record per [Key]. Its methods take many keys at once and write each answer
// into the element that asked. They are safe for concurrent use, act atomically on each
// record, return within the deadline of ctx and keep no slice afterwards. Failures are
// reported as [*Error], whose [ErrorClass] tells whether to repeat the call.
type Store interface {
	// Claim asks for the right to run each key. Run a key only if ClaimResult.State is Claimed. After an error, claim
	// again with the same owner ID: if the first call had succeeded, the second is Claimed too, with the same attempt
	// and a fresh lease. If two claims have the same key, the second is Busy.
	Claim(ctx context.Context, claims []Claim)

	// Settle ends claims: it completes, releases or dead-letters each key, as the settlement's End says.
	Settle(ctx context.Context, settlements []Settlement)

	// Renew restarts the stored lease of each claim. Err is ErrNotOwner if the claim is lost. An expired claim is
	// renewed too, unless another owner has taken it over.
	Renew(ctx context.Context, renewals []Renewal)

	// FencingToken returns a number for the owner of k that is higher than every earlier one, so
	// that a database can refuse writes of an earlier owner: the previous number plus one,
	// or the store's time in milliseconds if that is larger. The numbers can fall only if the
	// record is lost and the store's clock is set back. It returns ErrNotOwner when t does
	// not own k now.
	FencingToken(ctx context.Context, k Key, t Owner) (int64, error)

	// SaveSteps replaces the steps in the record of k, and changes nothing else. It returns ErrNotOwner when t does not
	// own k now; an expired claim counts until another owner takes it over. It also returns ErrNotOwner when the
	// record has different steps of the same or a higher version, so a delayed call undoes nothing. The call can be
	// repeated.
	SaveSteps(ctx context.Context, k Key, t Owner, steps Steps) error

	// LoadSteps returns the steps that any owner of k has saved last, or "". It never answers from a replica or a cache.
	// It returns ErrNotOwner when t does not own k now.
	LoadSteps(ctx context.Context, k Key, t Owner) (Steps, error)

	Inspector
	Monitor

	// Check returns an error if the server cannot be reached, or is set up in a way that the store cannot rely on.
	// A listener calls it before it consumes.
	Check(ctx context.Context) error

	// Traits describes the store. It does no I/O, and its answer never changes.
	Traits() Traits
}

// MaxDuration is the longest lease or retention that a store accepts. The shortest is 1 ms.
const MaxDuration = 100 * 365 * 24 * time.Hour

// Claim asks for one key. All fields up to AttemptRetention are required.
type Claim struct {
	Key              Key
	Owner            Owner
	Lease            time.Duration // how long the claim holds without renewal
	AttemptRetention time.Duration // how long the claim is remembered after its lease; see also rule 11

	// NoTakeOver leaves an expired claim of another owner as it is, so that the owner can still renew it. The answer
	// is then Busy with LeaseLeft 0. A released key is granted as usual.
	NoTakeOver bool

	// SameMessageOnly keeps the claim from taking over another message's retrying or dead record. The store then
	// answers Busy with OtherMessage instead of granting the claim. The owner IDs name the messages, see [Owner.For];
	// message 0 always counts as another message.
	SameMessageOnly bool

	Result ClaimResult // the answer, if Err is nil
	Err    error
}

// End tells how a claim ends. The zero End is invalid.
type End uint8

// The ends of a claim.
const (
	// Complete records that the key is done, for Retention. It works even if the caller has lost the claim: the work
	// has happened, and without the record it would run again.
	Complete End = iota + 1

	// Release gives the claim back, so that the next claim is granted at once. When the caller does not own the key
	// now, nothing changes and Err is ErrNotOwner. Repeating the same release is no error.
	Release

	// DeadLetter refuses further claims for Retention: for the message that the owner ID names, see [Owner.For], or
	// for all messages if it names none. Another message with the same key can still claim the key, and its runs
	// count from zero. Only the owner can dead-letter a key; anyone else gets ErrNotOwner. Repeating the call with
	// the same owner ID is no error.
	DeadLetter
)

var endNames = [...]string{"invalid", "complete", "release", "dead letter"}

// String is the end in lower case, "invalid" for the zero End.
func (e End) String() string { return enumName(endNames[:], uint8(e), "End") }

// Settlement ends one claim. Key, Owner and End are required.
type Settlement struct {
	Key       Key
	Owner     Owner
	End       End
	Retention time.Duration // Complete, DeadLetter: how long the record is kept; required for both
	Ran       bool          // Release: the handler was started; if not, the attempt does not count

	// Fingerprint is stored by a Complete. If a key is completed twice, its record keeps either of the two
	// fingerprints.
	Fingerprint Fingerprint

	Result CompleteResult // the answer to a Complete, if Err is nil
	Err    error
}

// Renewal restarts the lease of one claim. Key and Owner are required.
type Renewal struct {
	Key   Key
	Owner Owner

	Err error // the answer: nil if the lease was restarted
}

// Validate reports every field that is missing or out of bounds. Its errors
// wrap [ErrInvalid]. Stores call it before anything else.
func (c *Claim) Validate() error {
	if err := c.Key.ValidateOwned(c.Owner); err != nil {
		return err
	}
	return errors.Join(checkDuration("Lease", c.Lease), checkDuration("AttemptRetention", c.AttemptRetention))
}

// Validate reports a field that is missing or out of bounds. Its errors wrap [ErrInvalid].
func (s *Settlement) Validate() error {
	if err := s.Key.ValidateOwned(s.Owner); err != nil {
		return err
	}
	switch s.End {
	case Complete, DeadLetter:
		return checkDuration("Retention", s.Retention)
	case Release:
		return nil
	}
	return fmt.Errorf("%w: End is %v, want Complete, Release or DeadLetter", ErrInvalid, s.End)
}

// Validate reports a field that is missing. Its errors wrap [ErrInvalid].
func (r *Renewal) Validate() error { return r.Key.ValidateOwned(r.Owner) }

// ValidateOwned checks the key and the owner ID of a call about a claim. Its errors wrap [ErrInvalid].
func (k Key) ValidateOwned(t Owner) error {
	if err := k.Validate(); err != nil {
		return err
	}
	if t.IsZero() {
		return fmt.Errorf("%w: Owner is zero", ErrInvalid)
	}
	return nil
}

func checkDuration(name string, d time.Duration) error {
	if d < settings.MinDuration || d > MaxDuration {
		return fmt.Errorf("%w: %s is %v, want %v to %v", ErrInvalid, name, d, settings.MinDuration, MaxDuration)
	}
	return nil
}

package dedup

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/deadline"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/steps"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Fingerprint is a hash of the fields that all messages with one key must share. Zero means none.
type Fingerprint = store.Fingerprint

// FingerprintOf returns the fingerprint of a value that all duplicates of a message share, such as its amount, for
// [Delivery].Fingerprint. It is the first 8 bytes of the value's SHA-256 hash and is the same in every process and
// version of this library. It is never 0, not even for "". A short value can be guessed from its fingerprint.
func FingerprintOf(value string) Fingerprint {
	sum := sha256.Sum256([]byte(value))
	return store.Fingerprint(max(binary.BigEndian.Uint64(sum[:]), 1))
}

// ConflictAction determines what happens to a message whose key was completed with a different fingerprint. The handler
// does not run and the record is left unchanged. The default is DeadLetterConflict.
type ConflictAction uint8

const (
	// DeadLetterConflict ends the delivery with the outcome [Dead] and the error [ErrConflict].
	DeadLetterConflict ConflictAction = iota + 1
	// SkipConflict skips the message like a duplicate. It is still logged, and [Result].Conflict is set.
	// Listeners ignore it for a key that has only zeros.
	SkipConflict
)

// String returns the action's name as used in configuration files.
func (c ConflictAction) String() string {
	switch c {
	case DeadLetterConflict:
		return "dead_letter"
	case SkipConflict:
		return "skip"
	}
	return fmt.Sprintf("OnConflict(%d)", uint8(c))
}

var errJavaFingerprint = fmt.Errorf("%w: Delivery.Fingerprint must not be set: records shared with the Java "+
	"library cannot store a fingerprint", store.ErrInvalid)

// conflictChecker fetches the fingerprints of unfinished keys, which the state machine compares, and restores a record
// that a conflicting message has claimed.
type conflictChecker struct {
	store       store.Store
	deadlines   *deadline.Limiter
	owners      *ownerIDs
	deadLetters deadLetters
	logger      *logger
}

// readOtherRecord reads the record that another message has left unfinished, and puts the fingerprint of its steps into
// c.Result. It reads without claiming, because a claim would overwrite the record's status, message and expiry.
func (cc *conflictChecker) readOtherRecord(ctx context.Context, a *attempt, c *store.Claim) {
	a.replaced = nil
	r, err := cc.store.Get(ctx, c.Key)
	switch {
	case errors.Is(err, store.ErrNoRecord):
	case err != nil:
		c.Err = err
	case r.Status == store.StatusRetrying, r.Status == store.StatusDead:
		a.replaced = &r
		c.Result.Attempt = r.Attempt + 1
		c.Result.Fingerprint = steps.RequiredFingerprint(r.Steps, a.message)
	}
}

// restoreOtherRecord writes back the status, message and expiry that the record had before this attempt claimed it.
// This is needed if a conflict was found only after the claim, for example by a Verifier.
func (cc *conflictChecker) restoreOtherRecord(ctx context.Context, a *attempt) {
	ctx, done := cc.deadlines.Limit(ctx)
	defer done()
	owner := cc.owners.next(a.replaced.Owner.Message())
	if a.replaced.Owner.IsDead() {
		owner = owner.AsDead()
	}
	block := a.replaced.Status == store.StatusDead
	if err := cc.deadLetters.markKey(ctx, a.key, owner, a.replaced.ExpiresIn, block); err != nil {
		cc.logger.log(ctx, slog.LevelWarn, "dedup: could not restore a record after a conflict, so a dead "+
			"letter may show as retrying", slog.String("key", a.key.String()), slog.Any("error", err))
	}
}

// addStepsFingerprint adds to a granted claim the fingerprint that earlier attempts have saved with their steps.
// It cannot wait for the handler's first step, because a Verifier, or a handler that calls no step, could complete the
// key before that.
func (cc *conflictChecker) addStepsFingerprint(ctx context.Context, c *store.Claim) {
	saved, err := cc.store.LoadSteps(ctx, c.Key, c.Owner)
	c.Result.Fingerprint = steps.RequiredFingerprint(saved, c.Owner.Message())
	if err != nil { // The claim was granted, so the error must be MaybeApplied.
		c.Err = &store.Error{Driver: "dedup", Op: "claim", Class: store.MaybeApplied, Err: err}
	}
}

package store

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"
)

// Digester is a Store that can list done keys by their digests. This is much faster than a scan.
type Digester interface {
	// Digests reads the next done records of each database, those that expire first before the
	// others. It returns the digests of their keys, and in next what to pass as q.After for the
	// following page. Fewer digests than q.Limit mean that there are no more for now; next then
	// finds the records that are completed later and expire after all of these. Records that
	// have expired, or have lost their expiry, are left out.
	Digests(ctx context.Context, q DigestQuery) (digests []Digest, next string, err error)
}

// Digest is the SHA-256 of the four parts of [Key.Bounded], each preceded by its length as a big-endian uint32. SQL
// stores keep it in the column key_hash.
type Digest = [sha256.Size]byte

// DigestQuery selects a page of digests. Limit is required.
type DigestQuery struct {
	After        string        // "" for the first page, then next of the page before
	MinExpiresIn time.Duration // only records that do not expire for so long
	Limit        int           // how many records to read of each database, 1 to MaxScan
}

// Validate reports every field that is out of bounds. Its errors wrap [ErrInvalid].
func (q DigestQuery) Validate() error {
	var errs []error
	if q.MinExpiresIn < 0 || q.MinExpiresIn > MaxDuration {
		errs = append(errs, fmt.Errorf("%w: DigestQuery.MinExpiresIn is %v, want 0 to %v",
			ErrInvalid, q.MinExpiresIn, MaxDuration))
	}
	if q.Limit < 1 || q.Limit > MaxScan {
		errs = append(errs, fmt.Errorf("%w: DigestQuery.Limit is %d, want 1 to %d", ErrInvalid, q.Limit, MaxScan))
	}
	return errors.Join(errs...)
}

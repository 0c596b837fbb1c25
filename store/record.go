package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrNoRecord says that a key has no record, or only an expired one.
var ErrNoRecord = errors.New("store: the key has no record")

// ErrInFlight says that the lease of a claim is running. Nothing changed.
var ErrInFlight = errors.New("store: a claim of the key is in flight")

// Status tells what has happened to a key. The zero Status is invalid.
type Status uint8

// The statuses of a record.
const (
	StatusRunning  Status = iota + 1 // a consumer is processing the key
	StatusRetrying                   // the lease is over, or the claim was released; the attempts are remembered
	StatusDone                       // done
	StatusDead                       // does not run again until it expires
	StatusCorrupt                    // the store cannot understand the record
)

var statusNames = [...]string{"invalid", "CONSUMING", "LAPSED", "CONSUMED", "PARKED", "CORRUPT"}

// String is the status in upper case, "invalid" for the zero Status.
func (s Status) String() string { return name(statusNames[:], uint8(s), "Status") }

// Record is the state of one key, for people and tools to read. It may have changed
// since the store answered: only a claim tells who may run. All times are by the
// store's clock.
type Record struct {
	Key    Key    // a part over MaxPart may be known by its digest only, see Hashed
	Hashed bool   // a part of Key is "~" and a digest: calls find this record by Locator only
	Status Status // decides which of the fields below are set; unknown ones are zero

	Owner            Owner         // of the latest claim, release, complete or park
	Attempt          int           // claims, the current one included, without those released before a run
	Runs             int           // how many of the attempts were released after a run
	Lease            time.Duration // of a claim: how long it holds without renewal
	AttemptRetention time.Duration // of a claim: how long it is remembered after its lease
	Retention        time.Duration // of a done or parked key: how long it is remembered in all
	FencingToken     int64         // the latest number from FencingToken, 0 if none

	LeaseLeft time.Duration // of a claim: until its lease ends; negative after its end or release
	ExpiresIn time.Duration // until the record counts as absent
}

// Age returns how long ago the record got its status; for a running claim, how long ago it was renewed.
// It is 0 if the store cannot tell.
func (r Record) Age() time.Duration {
	switch r.Status {
	case StatusRunning:
		return max(r.Lease-r.LeaseLeft, 0)
	case StatusRetrying:
		return max(-r.LeaseLeft, 0)
	}
	return max(r.Retention-r.ExpiresIn, 0)
}

// Locator returns the key as [ParseKey] would read it from the log. Unlike Key, it finds the record even if
// that is Hashed.
func (r Record) Locator() Key {
	k := r.Key
	for i, part := range [...]string{k.Application, k.Topic, k.Tag, k.ID} {
		k.digests[i] = r.Hashed && isDigest(part)
	}
	return k
}

// Getter is a Store whose records can be read.
type Getter interface {
	// Get returns the record of k, or ErrNoRecord. It changes nothing.
	Get(ctx context.Context, k Key) (Record, error)
}

// Forgetter is a Store whose records can be removed by hand.
type Forgetter interface {
	// Forget removes the record of k, so that the key can run again. It returns
	// ErrNoRecord when there is none. While a consumer's lease is running it changes
	// nothing and returns ErrInFlight. A consumer that has just finished the key may still be
	// saving that, and undo the Forget: wait a second after its last message.
	Forget(ctx context.Context, k Key) error
}

// Scanner is a Store whose records can be listed.
type Scanner interface {
	// Scan reads at most q.Limit records after q.After and returns those that match
	// q. A page may be empty although more follow: the scan ends when Next is "". A
	// record that does not change during the scan is returned once, or more often if
	// the driver's documentation says so. One that changes may be missed or repeated.
	Scan(ctx context.Context, q Query) (Page, error)
}

// MaxScan is the highest Limit of a [Query].
const MaxScan = 10000

// Query selects records for a scan. Limit is required.
type Query struct {
	Application string        // "" for every application
	Status      Status        // 0 for every status
	Overdue     time.Duration // with StatusRetrying: only records whose lease ended at least this long ago
	After       string        // "" for the first page, then Page.Next; only Limit may change between pages
	Limit       int           // how many records to read, 1 to MaxScan
}

// Validate reports every field that is out of bounds. Its errors wrap
// [ErrInvalid].
func (q Query) Validate() error {
	var errs []error
	if q.Status > StatusCorrupt {
		errs = append(errs, fmt.Errorf("%w: Query.Status is %v", ErrInvalid, q.Status))
	}
	if q.Overdue != 0 && (q.Overdue < 0 || q.Status != StatusRetrying) {
		errs = append(errs, fmt.Errorf("%w: Query.Overdue is %v with status %v, want 0 or more with %v",
			ErrInvalid, q.Overdue, q.Status, StatusRetrying))
	}
	if q.Limit < 1 || q.Limit > MaxScan {
		errs = append(errs, fmt.Errorf("%w: Query.Limit is %d, want 1 to %d", ErrInvalid, q.Limit, MaxScan))
	}
	return errors.Join(errs...)
}

// Page is one step of a scan.
type Page struct {
	Records []Record
	Next    string // for Query.After; "" when there are no more
}

// Sweeper is a Store that keeps expired records until they are removed. Skipping
// this only costs space: expired records count as absent.
type Sweeper interface {
	// Sweep removes up to limit expired records, the oldest of each database first,
	// and returns how many it removed. Fewer than limit means that there are no more
	// for now, or that another node is sweeping. A limit below 1 is ErrInvalid.
	Sweep(ctx context.Context, limit int) (int, error)
}

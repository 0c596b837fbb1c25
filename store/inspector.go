package store

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Inspector is the part of a [Store] that reads, lists and removes records without a claim.
//
// A wrapper that caches results must implement Forget itself, and clear its cache too.
type Inspector interface {
	// Get returns the record of k, or ErrNoRecord. It is read-only.
	Get(ctx context.Context, k Key) (Record, error)

	// LookUp reports which keys are done, without changing or locking a record. It is much cheaper than a claim.
	// It writes each result into the corresponding query, and follows the same rules as Store's methods.
	LookUp(ctx context.Context, queries []DoneQuery)

	// Scan reads at most q.Limit records after q.After and returns those that match q. A page may be empty even if more
	// pages follow: the scan ends when Next is "". A record that changes during the scan may be missed or repeated. Every
	// other record is returned once, or more than once if the driver's documentation says so. If the store cannot list its
	// records, the error wraps [errors.ErrUnsupported]. If q.After is neither "" nor a cursor that this store returns as
	// Next, the error wraps [ErrInvalid] and the page is empty.
	Scan(ctx context.Context, q Query) (Page, error)

	// Forget removes k's record, so that the key can be processed again. It returns ErrNoRecord if there is no record, and
	// ErrInFlight, without changing anything, if a consumer holds an active lease. Wait a second after the key's last
	// message before calling Forget: a consumer that is still saving its result would recreate the record.
	Forget(ctx context.Context, k Key) error
}

// DoneQuery asks whether a key is done. Key is required.
type DoneQuery struct {
	Key Key

	// The result, if Err is nil. Both fields are 0 if the key is not done.
	ExpiresIn   time.Duration // how much longer claims will return Done
	Fingerprint Fingerprint   // the fingerprint that the key was completed with

	Err error
}

// Validate checks that the required fields are set. Its errors wrap [ErrInvalid].
func (q *DoneQuery) Validate() error { return q.Key.Validate() }

// MaxScan is the maximum Limit of a [Query].
const MaxScan = 10000

// Query selects records for a scan. Limit is required.
type Query struct {
	Application string        // "" for every application
	Status      Status        // 0 for every status
	Overdue     time.Duration // with StatusRetrying: only records whose lease ended at least this long ago
	After       string        // "" for the first page, then Page.Next; only Limit may change between pages
	Limit       int           // how many records to read, 1 to MaxScan
}

// Validate returns an error for each field that is out of range. The errors wrap [ErrInvalid].
func (q Query) Validate() error {
	var errs []error
	if q.Status > StatusCorrupt {
		errs = append(errs, fmt.Errorf("%w: Query.Status is %v, must be a known status", ErrInvalid, q.Status))
	}
	if q.Overdue != 0 && (q.Overdue < 0 || q.Status != StatusRetrying) {
		errs = append(errs, fmt.Errorf("%w: Query.Overdue is %v with status %v: must be 0, or positive with status %v",
			ErrInvalid, q.Overdue, q.Status, StatusRetrying))
	}
	if q.Limit < 1 || q.Limit > MaxScan {
		errs = append(errs, fmt.Errorf("%w: Query.Limit is %d, must be between 1 and %d", ErrInvalid, q.Limit, MaxScan))
	}
	return errors.Join(errs...)
}

// Page is one page of scan results.
type Page struct {
	Records []Record
	Next    string // for Query.After; "" when there are no more

	// OmitsDone indicates that the scan may omit done keys that match the query, because the store keeps only their
	// digests. Get and LookUp still find them.
	OmitsDone bool
}

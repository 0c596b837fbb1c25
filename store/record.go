package store

import (
	"errors"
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
	StatusDone                       // the work is done, and duplicates are skipped
	StatusDead                       // the message is a dead letter and does not run again until the record expires
	StatusCorrupt                    // the store cannot understand the record
)

var statusNames = [...]string{"invalid", "running", "retrying", "done", "dead", "corrupt"}

// String is the status in lower case, "invalid" for the zero Status.
func (s Status) String() string { return enumName(statusNames[:], uint8(s), "Status") }

// Record is the state of one key, for people and tools to read. It may have changed
// since the store answered: only a claim tells who may run. All times are by the
// store's clock.
type Record struct {
	Key    Key    // a part over 255 bytes may be known by its digest only, see Hashed
	Hashed bool   // a part of Key is "~" and a digest: calls find this record by Locator only
	Status Status // decides which of the fields below are set; unknown ones are zero

	Owner            Owner         // of the latest claim, release, complete or dead letter
	Attempt          int           // claims, the current one included, without those released before a run
	Runs             int           // how many of the attempts were released after a run
	Lease            time.Duration // of a claim: how long it holds without renewal
	AttemptRetention time.Duration // of a claim: how long it is remembered after its lease
	Retention        time.Duration // of a done or dead key: how long it is remembered in all
	FencingToken     int64         // the latest number from FencingToken, 0 if none
	Fingerprint      Fingerprint   // of a done key
	Steps            Steps         // of a key that is not done; Get sets it, Scan does not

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

// Locator returns the key as [ParseKey] would read it from the log. Unlike Key, the result also finds a record whose
// key is Hashed.
func (r Record) Locator() Key {
	k := r.Key
	for i, part := range [...]string{k.Application, k.Topic, k.Tag, k.ID} {
		k.digests[i] = r.Hashed && isDigest(part)
	}
	return k
}

package rule

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// Record is what the calls read and write beside the key. The zero Record stands for a
// record that does not exist. Durations and times are in milliseconds, times since 1970 by
// the store's clock.
//
// Each method for a call changes the record in place and tells whether it did. The caller
// tells the time, and makes reading, deciding and writing one atomic step.
type Record struct {
	Status           string
	Owner            store.Owner // who claimed, released, completed or parked
	Attempts         int64       // claims that were not given back
	Runs             int64       // claims that were released after a run
	Lease            int64       // of the claim
	AttemptRetention int64       // of the claim
	Retention        int64       // of what is done or parked
	FencingToken     int64       // the number drawn last, 0 if none; it outlives everything but the row
	Expires          int64       // when the row counts as absent, whatever it says
}

// Absent reports whether the row counts as no record.
func (r *Record) Absent(now int64) bool { return r.Expires <= now }

// known reports whether the status is a word of ours.
func (r *Record) known() bool {
	switch r.Status {
	case Consuming, Released, Consumed, Parked:
		return true
	}
	return false
}

// Valid reports whether the status is a word of ours, and every duration that
// depends on it there. A store that reads another row gives it no status: with a
// life of nothing, done would end when somebody looks.
func (r *Record) Valid() bool {
	switch r.Status {
	case Consuming:
		return r.Lease > 0 && r.AttemptRetention > 0
	case Released:
		return r.AttemptRetention > 0
	case Consumed, Parked:
		return r.Retention > 0
	}
	return false
}

// owned tells whether t may release, renew or park: it claimed, and nobody has
// taken over, although the lease may have ended.
func (r *Record) owned(t store.Owner, now int64) bool {
	return !r.Absent(now) && r.Status == Consuming && r.Owner == t
}

// life is how long the row lives when it has just been written.
func (r *Record) life() int64 {
	switch r.Status {
	case Consuming:
		return r.Lease + r.AttemptRetention
	case Released:
		return r.AttemptRetention
	}
	return r.Retention
}

// rearm gives the row an expiry that it can have if the one it has is too late:
// somebody removed it, or the clock was set back.
func (r *Record) rearm(now int64) bool {
	latest := now + r.life()
	if r.Expires <= latest {
		return false
	}
	r.Expires = latest
	return true
}

// become moves the row into a state and starts its life anew.
func (r *Record) become(status string, t store.Owner, now int64) {
	r.Status, r.Owner = status, t
	r.Expires = now + r.life()
}

// begin turns an absent or corrupt record into a new one. It keeps the fence, so that
// the next number is still higher.
func (r *Record) begin() { *r = Record{FencingToken: max(r.FencingToken, 0)} }

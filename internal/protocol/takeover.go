package protocol

import (
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Leases end during an outage although their owners are alive. When the store is back, these owners
// need a moment to renew or to record, and a take-over in that moment would run finished work again.
// So a first claim never takes over. If it meets a lapsed claim, the delivery takes over only when
// the store has been reachable for a grace period.

// Reachability is what a process knows about outages of the store. The zero value knows of none, and
// has last heard from the store at time 0. It is not safe for concurrent use.
type Reachability struct {
	Down     bool          // the latest call has failed
	Returned time.Duration // when the latest outage ended, or a silence that may have hidden one; 0: there was none

	answered time.Duration // when a call last succeeded
}

// Note takes the result of a call that has ended now. Two thirds of a lease without an answer count
// as an outage, because an owner's lease can end in that time.
func (r *Reachability) Note(now, lease time.Duration, err error) {
	failed := isOutage(err)
	if failed || r.Down || now-r.answered > lease*2/3 {
		r.Returned = now
	}
	if r.Down = failed; !failed {
		r.answered = now
	}
}

// NoteClaim is Note for the answer to a claim. Done proves nothing, because a cache may have said it.
func (r *Reachability) NoteClaim(in Input, lease time.Duration) {
	if in.Aborted == nil && (in.Err != nil || in.Verdict.State != store.Done) {
		r.Note(in.Now, lease, in.Err)
	}
}

// isOutage reports whether err may say that the store is unreachable.
func isOutage(err error) bool {
	return err != nil && !errors.Is(err, store.ErrNotOwner) && store.ErrorClassOf(err) != store.NotRetryable
}

// NoTakeOver reports whether the next claim must leave a lapsed claim to its owner.
func (m *Machine) NoTakeOver() bool { return m.Terms.Grace > 0 && !m.takesOver }

// lapsed takes the answer that another owner's lease has ended. It waits for one grace period at most, so
// that failures of other calls cannot block the key. That period begins again if this claim itself has
// taken more than half of it.
func (m *Machine) lapsed(in Input) Action {
	if m.GraceEnds == 0 || in.Now-m.Began > m.Terms.Grace/2 {
		m.GraceEnds = in.Now + m.Terms.Grace
	}
	if left := min(m.GraceEnds, in.StoreReturned+m.Terms.Grace) - in.Now; in.StoreReturned > 0 && left > 0 {
		m.Result.RetryAfter = left
		return m.end(Deferred, ErrGrace)
	}
	m.takesOver = true
	return Action{Kind: Claim}
}

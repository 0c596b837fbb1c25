package rule

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Claim answers c, which asks for the right to run.
func (r *Record) Claim(c *store.Claim, now int64) (changed bool) {
	changed, c.Result, c.Err = r.claim(c, now)
	return changed
}

// claim fails with [store.ErrNotOwner] for a late copy of a claim whose token was released.
func (r *Record) claim(q *store.Claim, now int64) (changed bool, v store.ClaimResult, err error) {
	switch {
	case r.Absent(now):
		r.begin()
		return r.grant(q, 1, now)
	case !r.known():
		return false, store.ClaimResult{State: store.Corrupt}, nil
	case r.Status == Parked && !r.Owner.Blocks(q.Owner):
		r.Runs = 0
		return r.grant(q, r.Attempts+1, now)
	case r.Status == Consumed, r.Status == Parked:
		v.State = store.Done
		if r.Status == Parked {
			v.State = store.DeadLettered
		}
		v.ExpiryRestored = r.rearm(now)
		return v.ExpiryRestored, v, nil
	case r.Owner == q.Owner && r.Status == Released:
		return false, v, store.ErrNotOwner
	case r.Owner == q.Owner:
		return r.grant(q, r.Attempts, now)
	}
	return r.claimFromAnother(q, now)
}

// claimFromAnother judges a claim on what another owner is running, or was.
func (r *Record) claimFromAnother(q *store.Claim, now int64) (bool, store.ClaimResult, error) {
	rearmed := r.Status == Consuming && r.rearm(now)
	if ends := r.leaseEnds(); r.Status == Consuming && (ends > now || q.NoTakeOver) {
		left := time.Duration(max(ends-now, 0)) * time.Millisecond
		return rearmed, store.ClaimResult{State: store.Busy, LeaseLeft: left, ExpiryRestored: rearmed}, nil
	}
	return r.grant(q, r.Attempts+1, now)
}

// leaseEnds is when the lease of a claim ends, or has ended. A release ends it.
func (r *Record) leaseEnds() int64 { return r.Expires - r.AttemptRetention }

func (r *Record) grant(q *store.Claim, attempt, now int64) (bool, store.ClaimResult, error) {
	r.Attempts, r.Lease, r.AttemptRetention = attempt, q.Lease.Milliseconds(), q.AttemptRetention.Milliseconds()
	r.become(Consuming, q.Owner, now)
	return true, store.ClaimResult{State: store.Claimed, Attempt: int(attempt), Runs: int(r.Runs)}, nil
}

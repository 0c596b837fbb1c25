package protocol

import (
	"errors"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Leases expire during an outage although their owners are alive. When the store is back, these owners need a
// moment to renew or to record their success, and a takeover in that moment would run the work twice. So the
// first claim of a delivery never takes over an expired claim. A second claim does, once the store has been
// reachable for a grace period. A forward jump of the store's clock also ends leases early, so it counts as an outage.

// Reachability tracks the store outages that a process has seen. The zero value assumes an outage that lasts until
// the store's first response, because a new process cannot know what happened before. It is safe for concurrent use.
type Reachability struct {
	mu          sync.Mutex    // guards the fields below
	down        bool          // the latest store call failed
	recoveredAt time.Duration // when the latest outage ended; 0 before the first call
	lastSuccess time.Duration // when a store call last succeeded
	storeEpoch  time.Time     // an upper bound for the store's time when our clock showed 0; zero if unknown
	skew        time.Duration // how far claims have shown the store's clock to be ahead of that bound
}

// Observe records the result of a store call, and returns when the latest outage ended. Two
// thirds of a lease without any response also count as an outage, because a lease can expire in that time.
func (r *Reachability) Observe(now, lease time.Duration, err error) (recoveredAt time.Duration) {
	return r.observe(now, lease, err, time.Time{})
}

// observe is Observe for a reply that may have the store's time, which can show a jump before the next heartbeat does.
func (r *Reachability) observe(now, lease time.Duration, err error, storeTime time.Time) (recoveredAt time.Duration) {
	failed := err != nil && isOutage(err)
	r.mu.Lock()
	defer r.mu.Unlock()
	jumped := !r.storeEpoch.IsZero() && storeTime.After(r.storeEpoch.Add(now+r.skew))
	if jumped { // It counts once. Behind a proxy, heartbeats may never reach the server whose clock is ahead.
		r.skew = storeTime.Sub(r.storeEpoch) - now + time.Second
	}
	if failed || jumped || r.down || r.recoveredAt == 0 || now-r.lastSuccess > lease*2/3 {
		r.recoveredAt = max(now, 1)
	}
	r.down = failed
	if !failed {
		r.lastSuccess = now
	}
	return r.recoveredAt
}

// ObserveClaim records a claim's result and fills in its RecoveredAt. It ignores "done" results, which
// a cache can return while the store is down, and claims whose caller has given up. Neither leads to a takeover.
func (r *Reachability) ObserveClaim(in *Input, lease time.Duration) {
	if in.Aborted == nil && (in.Err != nil || in.ClaimResult.State != store.Done) {
		in.RecoveredAt = r.observe(in.Now, lease, in.Err, in.ClaimResult.Time)
	}
}

// ObserveClock records what a heartbeat found: the latest time that the store's clock can show now, or zero, and
// whether that clock has jumped forward.
func (r *Reachability) ObserveClock(now time.Duration, latest time.Time, jumped bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if jumped {
		r.recoveredAt = now
		r.skew = 0
	}
	if !latest.IsZero() {
		r.storeEpoch = latest.Add(-now)
	}
}

// IsDown reports whether the latest store call failed.
func (r *Reachability) IsDown() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.down
}

// isOutage reports whether a store error may mean that the store is unreachable.
func isOutage(err error) bool {
	return !errors.Is(err, store.ErrNotOwner) && store.ErrorClassOf(err) != store.NotRetryable
}

// NoTakeOver reports whether the next claim must leave an expired claim to its owner.
func (m *Machine) NoTakeOver() bool { return m.Config.Grace > 0 && !m.mayTakeOver }

// ClockJumped makes a renewal due immediately, if the lease started before the jump. This also applies to a lease that
// would need no renewals otherwise. A failed renewal keeps its delay. Call Wake afterwards.
func (m *Machine) ClockJumped(at time.Duration) {
	if m.leaseStart < at && !m.renewalFailed && !m.Config.InTx {
		m.leaseCutShort = true
		m.renewAt = 0
	}
}

// leaseExpired takes over a key whose owner's lease has expired. Just after a store outage it first waits up to
// Config.Grace, so that an owner that is still alive can renew its lease or record its result.
func (m *Machine) leaseExpired(in Input) Action {
	sawOutage := m.retries > 0 || in.Now-m.Started > m.Config.Grace/2 // This delivery's own claim failed or was slow.
	if m.GraceEnds == 0 || sawOutage {
		m.GraceEnds = in.Now + m.Config.Grace
	}
	if left := min(m.GraceEnds, in.RecoveredAt+m.Config.Grace) - in.Now; in.RecoveredAt > 0 && left > 0 {
		m.Result.RetryAfter = left
		return m.end(Deferred, ErrGrace)
	}
	m.mayTakeOver = true
	return Action{Kind: Claim}
}

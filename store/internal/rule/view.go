package rule

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// InFlight reports whether the lease of a claim is running.
func (r *Record) InFlight(now int64) bool {
	return !r.Absent(now) && r.Status == Consuming && r.leaseEnds() > now
}

// Known is for how long the record says done, 0 if it does not.
func (r *Record) Known(now int64) time.Duration {
	if r.Status != Consumed || r.Absent(now) {
		return 0
	}
	return time.Duration(min(r.Expires-now, r.Retention)) * time.Millisecond
}

// Shown is the record for people and tools to read; the caller adds the key. An
// expiry that was lost shows as the one that the next step would give.
func (r *Record) Shown(now int64) store.Record {
	seen := *r
	if !seen.known() {
		return store.Record{Status: store.StatusCorrupt}
	}
	seen.rearm(now)
	v := store.Record{
		Status: seen.status(now), Owner: seen.Owner, Attempt: int(seen.Attempts), Runs: int(seen.Runs),
		FencingToken: seen.FencingToken, ExpiresIn: time.Duration(seen.Expires-now) * time.Millisecond,
	}
	if seen.Status == Consuming || seen.Status == Released {
		v.Lease = time.Duration(seen.Lease) * time.Millisecond
		v.AttemptRetention = time.Duration(seen.AttemptRetention) * time.Millisecond
		v.LeaseLeft = time.Duration(seen.leaseEnds()-now) * time.Millisecond
	} else {
		v.Retention = time.Duration(seen.Retention) * time.Millisecond
	}
	return v
}

func (r *Record) status(now int64) store.Status {
	switch {
	case r.Status == Consumed:
		return store.StatusDone
	case r.Status == Parked:
		return store.StatusDead
	case r.InFlight(now):
		return store.StatusRunning
	}
	return store.StatusRetrying
}

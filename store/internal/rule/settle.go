package rule

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Settle answers s, which ends a claim.
func (r *Record) Settle(s *store.Settlement, now int64) (changed bool) {
	s.Result, s.Err = 0, nil
	switch s.End {
	case store.Complete:
		s.Result = r.complete(s.Owner, s.Retention, now)
		return true
	case store.Release:
		changed, s.Err = r.release(s.Owner, s.Ran, now)
	case store.DeadLetter:
		changed, s.Err = r.park(s.Owner, s.Retention, now)
	}
	return changed
}

// complete records that the effect happened, whatever the record says. The longer
// keep stays, and so does who completed first.
func (r *Record) complete(t store.Owner, keep time.Duration, now int64) (found store.CompleteResult) {
	ms := keep.Milliseconds()
	switch {
	case r.Absent(now):
		r.begin()
		found = store.Recreated
	case !r.known():
		r.begin()
		found = store.Repaired
	case r.Status == Consumed:
		r.rearm(now)
		r.Retention, r.Expires = max(r.Retention, ms), max(r.Expires, now+ms)
		if r.Owner == t {
			return store.Completed
		}
		return store.CompletedByOther
	case r.owned(t, now):
		found = store.Completed
	default:
		found = store.Late
	}
	r.Retention = ms
	r.become(Consumed, t, now)
	return found
}

// release gives the claim back. If the callback ran, that is on record; if not, the
// attempt is given back, too. The error is [store.ErrNotOwner] or nil, as for every step that acts
// for the owner.
func (r *Record) release(t store.Owner, ran bool, now int64) (changed bool, err error) {
	if !r.owned(t, now) {
		return r.repeated(t, Released, now)
	}
	if ran {
		r.Runs++
	} else {
		r.Attempts = max(r.Attempts-1, 0)
	}
	r.become(Released, t, now)
	return true, nil
}

// park takes the key out of circulation.
func (r *Record) park(t store.Owner, keep time.Duration, now int64) (changed bool, err error) {
	if !r.owned(t, now) {
		return r.repeated(t, Parked, now)
	}
	r.Retention = keep.Milliseconds()
	r.become(Parked, t, now)
	return true, nil
}

// repeated accepts a step that t itself has made before.
func (r *Record) repeated(t store.Owner, status string, now int64) (changed bool, err error) {
	if r.Absent(now) || r.Status != status || r.Owner != t {
		return false, store.ErrNotOwner
	}
	return r.rearm(now), nil
}

// Renew starts the stored lease anew.
func (r *Record) Renew(t store.Owner, now int64) (changed bool, err error) {
	if !r.owned(t, now) {
		return false, store.ErrNotOwner
	}
	r.become(Consuming, t, now)
	return true, nil
}

// Draw draws the next number for the owner. It is above every earlier one of the
// row and not below the time.
func (r *Record) Draw(t store.Owner, now int64) (fence int64, err error) {
	if !r.owned(t, now) {
		return 0, store.ErrNotOwner
	}
	r.rearm(now)
	r.FencingToken = max(r.FencingToken+1, now)
	return r.FencingToken, nil
}

package memstore

import (
	"context"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errFull = errors.New("the store is full: raise MaxRecords, or wait until records expire")

// Claim answers one claim after the other. It allocates nothing when the answer
// is Busy, Done or Parked.
func (s *Store) Claim(ctx context.Context, claims []store.Claim) {
	for i := range claims {
		c := &claims[i]
		c.Result, c.Err = store.ClaimResult{}, check(ctx, "claim", c.Validate())
		if c.Err != nil {
			continue
		}
		s.on(c.Key, func(r *record, now int64) (changed bool) {
			if r.queue == nil && len(s.records.byKey) >= s.max {
				c.Err = failed("claim", errFull)
				return false
			}
			return r.Claim(c, now)
		})
	}
}

// Settle ends one claim after the other.
func (s *Store) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		t := &settlements[i]
		t.Result, t.Err = 0, check(ctx, t.End.String(), t.Validate())
		if t.Err == nil {
			s.on(t.Key, func(r *record, now int64) (changed bool) { return r.Settle(t, now) })
		}
	}
}

// Renew restarts the stored lease of each claim.
func (s *Store) Renew(ctx context.Context, renewals []store.Renewal) {
	for i := range renewals {
		n := &renewals[i]
		if n.Err = check(ctx, "renew", n.Validate()); n.Err != nil {
			continue
		}
		s.on(n.Key, func(r *record, now int64) (changed bool) {
			changed, n.Err = r.Renew(n.Owner, now)
			return changed
		})
	}
}

// FencingToken returns a higher number than every one before for k, and at least the time in
// milliseconds, by the wall clock at New plus the time since then.
func (s *Store) FencingToken(ctx context.Context, k store.Key, t store.Owner) (fence int64, err error) {
	if err := check(ctx, "fence", k.ValidateOwned(t)); err != nil {
		return 0, err
	}
	s.on(k, func(r *record, now int64) (changed bool) {
		fence, err = r.Draw(t, now)
		return err == nil
	})
	return fence, err
}

// sweepPerCall is how many expired records of each kind a call removes: more than one,
// so that the number of expired records falls while calls add new ones.
const sweepPerCall = 2

// on lets act change the record of k. If there is none, act gets an empty one, which is
// added if act changes it.
func (s *Store) on(k store.Key, act func(r *record, now int64) (changed bool)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	s.records.sweep(now, sweepPerCall)
	if r := s.records.find(k.Bounded()); act(r, now) {
		s.records.put(r)
	}
}

// check returns why a call must not begin: an argument is invalid, or ctx has ended.
func check(ctx context.Context, op string, invalid error) error {
	if invalid != nil {
		return invalid
	}
	if err := ctx.Err(); err != nil {
		return failed(op, err)
	}
	return nil
}

func failed(op string, err error) error {
	return &store.Error{Driver: "memstore", Op: op, Class: store.NotApplied, Err: err}
}

package memstore

import (
	"context"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// recordsPerLock is how many records Scan and Sweep handle before they release the lock for other calls.
const recordsPerLock = 1024

// Sweep removes up to limit expired records, the oldest first. You need it only to free memory while the store is
// idle: Claim, Settle, Renew and FencingToken also remove expired records.
func (s *Store) Sweep(ctx context.Context, limit int) (int, error) {
	if limit < 1 {
		return 0, fmt.Errorf("memstore: sweep: %w: limit is %d, want 1 or more", store.ErrInvalid, limit)
	}
	removed := 0
	for removed < limit {
		if err := check(ctx, "sweep", nil); err != nil {
			return removed, err
		}
		step := min(limit-removed, recordsPerLock)
		n := s.sweepSome(step)
		removed += n
		if n < step {
			break
		}
	}
	return removed, nil
}

func (s *Store) sweepSome(most int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	for n := range most {
		r := s.records.next()
		if r == nil || r.Expires > now {
			return n
		}
		s.records.remove(r)
	}
	return most
}

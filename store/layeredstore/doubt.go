package layeredstore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// doubt is when the index may have lost records last.
type doubt struct{ latest atomic.Pointer[time.Time] }

func (d *doubt) note(at time.Time) {
	for {
		known := d.latest.Load()
		if known != nil && !known.Before(at) || d.latest.CompareAndSwap(known, &at) {
			return
		}
	}
}

// within reports whether that was less than t ago.
func (d *doubt) within(t time.Duration) bool {
	at := d.latest.Load()
	return at != nil && time.Since(*at) < t
}

// Heartbeat passes the heartbeat on to the index. If the heartbeat or a reply says that the index may have lost
// records, Transact stops trusting the cache.
func (s *Store) Heartbeat(ctx context.Context, h store.Heartbeat) ([]store.HeartbeatReply, error) {
	if h.LossSuspected {
		s.recent.doubt.note(time.Now())
	}
	replies, err := s.index.Heartbeat(ctx, h)
	for _, r := range replies {
		if r.SinceLossSuspected >= 0 {
			s.recent.doubt.note(time.Now().Add(-r.SinceLossSuspected))
		}
	}
	return replies, err
}

// PutMetadata saves the entries in the index.
func (s *Store) PutMetadata(ctx context.Context, entries []store.Metadata) error {
	return s.index.PutMetadata(ctx, entries)
}

// GetMetadata reads the entries from the index.
func (s *Store) GetMetadata(ctx context.Context, groups []string) ([]store.Metadata, error) {
	return s.index.GetMetadata(ctx, groups)
}

package memstore

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// node is a user that counts its pulses.
type node struct {
	application string
	token       store.Owner
}

// pulse is the latest of a node.
type pulse struct {
	number  int64
	expires int64
}

// Heartbeat returns one beat. It is useful only in tests, because this store loses no
// records while the process runs.
func (s *Store) Heartbeat(ctx context.Context, p store.Heartbeat) ([]store.HeartbeatReply, error) {
	if err := check(ctx, "pulse", p.Validate()); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	for n, latest := range s.pulses {
		if latest.expires <= now {
			delete(s.pulses, n)
		}
	}
	b := store.HeartbeatReply{Run: s.run, Time: time.UnixMilli(now), SinceLossSuspected: -1}
	if p.LossSuspected {
		s.doubts[p.Application] = now
	}
	if since, ok := s.doubts[p.Application]; ok {
		b.SinceLossSuspected = time.Duration(now-since) * time.Millisecond
	}
	n := node{p.Application, p.Node}
	b.Before = s.pulses[n].number
	s.pulses[n] = pulse{p.Number, now + limits.HeartbeatRetention.Milliseconds()}
	return []store.HeartbeatReply{b}, nil
}

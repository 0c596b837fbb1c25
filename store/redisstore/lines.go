package redisstore

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

// lineTo carries the calls of concurrent callers to one server, a group as one
// pipeline. They are not kept apart by record: the server takes them one by one.
//
// AutoPipeline of go-redis 9.23 is as fast for many callers and half as fast for
// one, who waits for two goroutines. It is not used, because it is experimental,
// cannot take back what has not been sent, and is shared with everybody else who uses the client.
type lineTo = batcher.Batcher[string, redis.Cmder]

func (s *Store) newLine() *lineTo {
	limits := batcher.Limits{
		MaxInFlight: 2, FullSize: 16,
		SlowAfter: 20 * time.Millisecond, MaxSlow: 8, // another connection may be fine
		MinTimeout: s.limits.read,
	}
	return batcher.New[string](limits, &s.background, nil, s.execute)
}

// lines holds one batcher for each server, so that an unresponsive cluster master delays only its own keys.
type lines struct {
	one *lineTo // serves the only server, or in a cluster the keys whose master is unknown

	mu       sync.RWMutex // guards byServer
	byServer map[string]*lineTo
}

// line returns the batcher for the server that stores the named Redis key.
func (s *Store) line(ctx context.Context, name string) *lineTo {
	cluster, ok := s.client.(masters)
	if !ok {
		return s.lines.one
	}
	node, err := cluster.MasterForKey(ctx, name)
	if err != nil {
		return s.lines.one // Sending the call will report the same error.
	}
	server := node.Options().Addr
	s.lines.mu.RLock()
	l := s.lines.byServer[server]
	s.lines.mu.RUnlock()
	if l != nil {
		return l
	}
	s.lines.mu.Lock()
	defer s.lines.mu.Unlock()
	if s.lines.byServer[server] == nil {
		s.lines.byServer[server] = s.newLine()
	}
	return s.lines.byServer[server]
}

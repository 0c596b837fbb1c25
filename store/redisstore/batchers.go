package redisstore

import (
	"context"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

// cmdBatcher combines the commands of concurrent callers into pipelines to one server. Commands for the same
// key may be in flight together, because Redis executes them one at a time.
//
// AutoPipeline of go-redis 9.23 is not used: it is experimental, half as fast for a single caller, cannot drop
// a command that has not been sent, and is shared with other users of the client.
type cmdBatcher = batcher.Batcher[string, redis.Cmder]

func (s *Store) newBatcher() *cmdBatcher {
	limits := batcher.Limits{
		MaxInFlight: 2, FullSize: 16,
		SlowAfter: 20 * time.Millisecond, MaxSlow: 8, // A slow connection must not block the others.
		MinTimeout: s.settings.timeout,
	}
	return batcher.New[string](limits, &s.background, nil, s.executeBatch)
}

// backgroundCmd wraps a batched command when the Store runs round trips in goroutines to enforce its own timeout.
type backgroundCmd struct {
	redis.Cmder
	gaveUp error // not nil if the Store stopped waiting for the reply; the command must then not be read
}

// executeBatch sends one batch of a batcher.
func (s *Store) executeBatch(ctx context.Context, batch []redis.Cmder) {
	if !s.settings.background {
		_ = s.execute(ctx, batch) // Only a round trip in the background returns an error.
		return
	}
	cmds := make([]redis.Cmder, len(batch))
	for i, cmd := range batch {
		cmds[i] = cmd.(*backgroundCmd).Cmder
	}
	err := s.execute(ctx, cmds)
	for _, cmd := range batch {
		cmd.(*backgroundCmd).gaveUp = err
	}
}

// serverBatchers holds one batcher for each server, so that an unresponsive cluster master delays only its own keys.
type serverBatchers struct {
	fallback *cmdBatcher // serves the only server, or in a cluster the keys whose master is unknown

	mu       sync.RWMutex // guards byServer
	byServer map[string]*cmdBatcher
}

// batcherFor returns the batcher for the server that stores the named Redis key.
func (s *Store) batcherFor(ctx context.Context, name string) *cmdBatcher {
	cluster, ok := s.client.(clusterClient)
	if !ok {
		return s.batchers.fallback
	}
	node, err := s.masterFor(ctx, cluster, name)
	if err != nil {
		return s.batchers.fallback // Sending the call will report the same error.
	}
	server := node.Options().Addr
	s.batchers.mu.RLock()
	l := s.batchers.byServer[server]
	s.batchers.mu.RUnlock()
	if l != nil {
		return l
	}
	s.batchers.mu.Lock()
	defer s.batchers.mu.Unlock()
	if s.batchers.byServer[server] == nil {
		s.batchers.byServer[server] = s.newBatcher()
	}
	return s.batchers.byServer[server]
}

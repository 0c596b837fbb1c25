package redisstore

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// repairConnections reacts to the errors of one try. If a server did not reply, a cluster client
// reloads its slot map. If an error points to bad connections, the idle connections are closed. That includes an
// unknown error reply, because a proxy may report a demoted master in its own words.
func (s *Store) repairConnections(ctx context.Context, calls []*call) {
	if slices.ContainsFunc(calls, func(c *call) bool { return c.err != nil && !isServerError(c.err) }) {
		s.reloadSlots(ctx)
	}
	badConn := func(c *call) bool { return isConnectionError(c.err) || isUnknownReply(c.err) }
	if i := slices.IndexFunc(calls, badConn); i >= 0 {
		s.resetConns(calls[i].name, calls[i].err)
	} else if calls[0].err == nil {
		s.resets.Succeeded()
	}
}

// reloadSlots makes a cluster client fetch the slot map in the background. By itself go-redis does so
// only once a minute or after a redirection, and a dead server sends no redirections.
func (s *Store) reloadSlots(ctx context.Context) {
	if cluster, ok := s.client.(interface{ ReloadState(context.Context) }); ok {
		cluster.ReloadState(ctx)
	}
}

// closeIdleConns closes the idle connections to the server of the named key if a new connection might avoid err, as
// after a failover. go-redis closes a connection only after it has failed, so each stale connection would otherwise
// fail one call.
func (s *Store) closeIdleConns(name string, err error) {
	if isConnectionError(err) {
		s.resetConns(name, err)
	}
}

// resetConns closes the idle connections to the server of the named key after err, at most once a second.
func (s *Store) resetConns(name string, err error) {
	if !s.resets.Allow(isServerError(err)) {
		return
	}
	// The call's context may have ended. This timeout ends the wait if others take the idle connections first.
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	_ = s.await(ctx, func() { s.failIdleConns(ctx, name) }) // After the timeout, the other connections stay open.
}

// failIdleConns makes a command fail on each idle connection to the server of the named key.
func (s *Store) failIdleConns(ctx context.Context, name string) {
	client := s.client
	if cluster, ok := client.(clusterClient); ok {
		master, err := cluster.MasterForKey(ctx, name)
		if err != nil {
			return
		}
		client = master
	}
	stats := client.PoolStats()
	for range stats.IdleConns {
		_ = client.Process(ctx, noRetry{redis.NewCmd(ctx, "ping", unsendable{})}) // The failure closes the connection.
	}
	if stats.PipelineStats == nil { // The client has no second pool for pipelines.
		return
	}
	for range stats.PipelineStats.IdleConns {
		pipe := client.Pipeline()
		_ = pipe.Process(ctx, noRetry{redis.NewCmd(ctx, "ping", unsendable{})}) // Queuing cannot fail.
		_, _ = pipe.Exec(ctx)                                                   // The failure closes the connection.
	}
}

// isConnectionError reports whether a new connection might avoid the error.
func isConnectionError(err error) bool {
	switch errorCode(err) {
	case "READONLY", "MASTERDOWN", "LOADING", "NOAUTH":
		return true
	}
	timeout, ok := backport.AsType[net.Error](err) // context.DeadlineExceeded is a net.Error, too.
	return ok && timeout.Timeout() && !neterr.IsNotSent(err) && !neterr.IsOp(err, "dial")
}

// unsendable is a command argument that cannot be encoded. go-redis has no method that closes a pooled
// connection, but it closes the connection on which encoding fails, without sending anything.
type unsendable struct{}

// MarshalBinary always fails.
func (unsendable) MarshalBinary() ([]byte, error) {
	return nil, errors.New("redisstore: closing a connection after a failure or a timeout")
}

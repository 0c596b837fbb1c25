package redisstore

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// repairConnections reacts to the errors of one try. If a server did not reply, a cluster client
// reloads its slot map. If an error points to bad connections, the idle connections are closed.
func (s *Store) repairConnections(ctx context.Context, calls []*call) {
	if slices.ContainsFunc(calls, func(c *call) bool { return c.err != nil && !isReply(c.err) }) {
		s.reload(ctx)
	}
	if i := slices.IndexFunc(calls, func(c *call) bool { return ofConnection(c.err) }); i >= 0 {
		s.reconnect(calls[i].name, calls[i].err)
	} else if calls[0].err == nil {
		s.resets.Succeeded()
	}
}

// reload makes a cluster client fetch the slot map in the background. By itself go-redis does so
// only once a minute or after a redirection, and a dead server sends no redirections.
func (s *Store) reload(ctx context.Context) {
	if cluster, ok := s.client.(interface{ ReloadState(context.Context) }); ok {
		cluster.ReloadState(ctx)
	}
}

// reconnect closes the idle connections to the server of a name if err shows that they may be open and
// useless. go-redis closes only a connection that has failed, so each of the others would cost a call.
// It does so at most once a second, and after a timeout only if no call has succeeded in the last second.
func (s *Store) reconnect(name string, err error) {
	if !ofConnection(err) || !s.resets.Allow(isReply(err)) {
		return
	}
	// The call's context may have ended. This timeout ends the wait if others take the idle connections first.
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	client := s.client
	if cluster, ok := client.(masters); ok {
		if client, err = cluster.MasterForKey(ctx, name); err != nil {
			return
		}
	}
	stats := client.PoolStats()
	for range stats.IdleConns {
		_ = client.Process(ctx, once{redis.NewCmd(ctx, "ping", unsendable{})}) // it is meant to fail
	}
	if stats.PipelineStats == nil {
		return
	}
	for range stats.PipelineStats.IdleConns {
		pipe := client.Pipeline()
		_ = pipe.Process(ctx, once{redis.NewCmd(ctx, "ping", unsendable{})}) // only queues
		_, _ = pipe.Exec(ctx)                                                // it is meant to fail
	}
}

// ofConnection reports whether connecting again might cure this error.
func ofConnection(err error) bool {
	switch errorCode(err) {
	case "READONLY", "MASTERDOWN", "LOADING", "NOAUTH":
		return true
	}
	timeout, ok := errors.AsType[net.Error](err) // context.DeadlineExceeded is a net.Error, too.
	return ok && timeout.Timeout() && !neterr.IsNotSent(err) && !neterr.IsOp(err, "dial")
}

// unsendable is an argument that cannot be encoded. go-redis has no call that closes a pooled connection,
// but it closes the one on which such a command fails, and sends nothing.
type unsendable struct{}

// MarshalBinary fails.
func (unsendable) MarshalBinary() ([]byte, error) {
	return nil, errors.New("redisstore: closing an idle connection after a failure")
}

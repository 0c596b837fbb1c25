package conn

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// A go-redis client with default options ignores the deadline of a context. If the server stops responding, the client
// waits so long that no time is left to renew a lease over another connection. The Client must not change the options
// of a client that the application shares. With such a client it therefore runs each round trip in a goroutine, and
// enforces the timeout itself.

// Send sends the commands in one round trip. If it returns nil, each command holds its own reply or error.
// Otherwise it has stopped waiting, and the commands must not be read, because go-redis may still write to them.
func (c *Client) Send(ctx context.Context, cmds ...redis.Cmder) error {
	return c.SendTo(ctx, nil, cmds...)
}

// SendTo is like [Client.Send], but sends to one cluster master and does not follow redirections. If master is nil, it
// behaves like Send.
func (c *Client) SendTo(ctx context.Context, master *redis.Client, cmds ...redis.Cmder) error {
	var client processor = c.redis
	if master != nil {
		client = master
	}
	cmds = expand(cmds)
	if c.settings.background {
		return c.sendInBackground(ctx, client, cmds)
	}
	process(ctx, client, cmds)
	return nil
}

// NeedsPipelinePerMaster reports whether commands for different masters of a cluster must be sent separately. Once
// [Client.Send] stops waiting for a pipeline, none of its replies can be read, so one unresponsive master would fail
// every command.
func (c *Client) NeedsPipelinePerMaster() bool { return c.cluster != nil && c.settings.background }

// SendBatched is like [Client.Send], but sends one command for the named key. Other callers' commands may share its
// pipeline. If pending is not nil, the server may still execute cmd until pending is closed.
func (c *Client) SendBatched(ctx context.Context, name string, cmd redis.Cmder) (pending <-chan struct{}, err error) {
	if c.settings.background {
		cmd = &backgroundCmd{Cmder: cmd}
	}
	pending, err = c.batcherFor(ctx, name).Do(ctx, cmd)
	switch {
	case pending != nil:
		return pending, err
	case err != nil:
		return nil, neterr.NotSent(err)
	case c.settings.background:
		return nil, cmd.(*backgroundCmd).gaveUp
	}
	return nil, nil
}

// cmdBatcher combines the commands of concurrent callers into pipelines to one server. Commands for the same
// key may be in flight together, because Redis executes them one at a time.
//
// AutoPipeline of go-redis 9.23 is not used: it is experimental, half as fast for a single caller, cannot drop
// a command that has not been sent, and is shared with other users of the client.
type cmdBatcher = batcher.Batcher[string, redis.Cmder]

// serverBatchers holds one batcher for each server, so that an unresponsive cluster master delays only its own keys.
type serverBatchers struct {
	fallback *cmdBatcher // serves the only server, or in a cluster the keys whose master is unknown

	mu       sync.RWMutex // guards byServer
	byServer map[string]*cmdBatcher
}

func (c *Client) newBatcher() *cmdBatcher {
	limits := batcher.Limits{
		MaxInFlight: 2, FullSize: 16,
		SlowAfter: 20 * time.Millisecond, MaxSlow: 8, // A slow connection must not block the others.
		MinTimeout: c.settings.timeout,
		MaxDistant: func() int { return c.settings.maxDistant },
	}
	return batcher.New[string](limits, &c.background, nil, c.sendBatch)
}

// batcherFor returns the batcher for the server that stores the named Redis key.
func (c *Client) batcherFor(ctx context.Context, name string) *cmdBatcher {
	if c.cluster == nil {
		return c.batchers.fallback
	}
	node, err := c.MasterFor(ctx, name)
	if err != nil {
		return c.batchers.fallback // Sending the call will report the same error.
	}
	server := node.Options().Addr
	c.batchers.mu.RLock()
	l := c.batchers.byServer[server]
	c.batchers.mu.RUnlock()
	if l != nil {
		return l
	}
	c.batchers.mu.Lock()
	defer c.batchers.mu.Unlock()
	if c.batchers.byServer[server] == nil {
		c.batchers.byServer[server] = c.newBatcher()
	}
	return c.batchers.byServer[server]
}

// sendBatch sends one batch of a batcher.
func (c *Client) sendBatch(ctx context.Context, batch []redis.Cmder) {
	if !c.settings.background {
		process(ctx, c.redis, expand(batch))
		return
	}
	cmds := make([]redis.Cmder, len(batch))
	for i, cmd := range batch {
		cmds[i] = cmd.(*backgroundCmd).Cmder
	}
	err := c.Send(ctx, cmds...)
	for _, cmd := range batch {
		cmd.(*backgroundCmd).gaveUp = err
	}
}

// sendInBackground waits for a round trip until the deadline of ctx or the timeout of one try. Like go-redis, it
// keeps waiting when ctx is canceled: the caller would otherwise release a claim that has yet to arrive.
func (c *Client) sendInBackground(ctx context.Context, client processor, cmds []redis.Cmder) error {
	if err := ctx.Err(); err != nil {
		return neterr.NotSent(err)
	}
	until := time.Now().Add(c.settings.timeout)
	deadline, ok := ctx.Deadline()
	endsAtDeadline := ok && deadline.Before(until)
	if endsAtDeadline {
		until = deadline
	}
	try, cancel := context.WithDeadline(context.WithoutCancel(ctx), until)
	defer cancel()
	wrappers := make([]expiringCmd, len(cmds))
	wrapped := make([]redis.Cmder, len(cmds))
	for i, cmd := range cmds {
		wrappers[i] = expiringCmd{cmd, try.Done()}
		wrapped[i] = &wrappers[i]
	}
	err := c.background.Await(try, func() {
		pool.Stack()
		process(try, client, wrapped)
	})
	if err == nil || endsAtDeadline {
		return err
	}
	return fmt.Errorf("no response within %v: %w", c.settings.timeout, os.ErrDeadlineExceeded)
}

// process hands the commands to go-redis. Each command holds its own reply or error afterwards.
func process(ctx context.Context, client processor, cmds []redis.Cmder) {
	if len(cmds) == 1 {
		_ = client.Process(ctx, cmds[0]) // The command holds the error, too.
		return
	}
	pipe := client.Pipeline()
	for _, cmd := range cmds {
		_ = pipe.Process(ctx, cmd) // Queuing cannot fail.
	}
	_, err := pipe.Exec(ctx)
	if err != nil && !slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Err() != nil }) {
		for _, cmd := range cmds { // A hook failed the pipeline without sending it.
			cmd.SetErr(err)
		}
	}
}

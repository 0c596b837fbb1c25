package redisstore

import (
	"context"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// exchange sends the calls in one round trip: one alone together with those of
// other callers, several in a pipeline of their own.
func (s *Store) exchange(ctx context.Context, calls []*call, verb string) {
	if len(calls) == 1 && !s.options.NoPipelining {
		s.single(ctx, calls[0], verb)
		return
	}
	cmds := make([]redis.Cmder, len(calls))
	for i, c := range calls {
		cmds[i] = s.command(ctx, c, verb)
	}
	s.execute(ctx, cmds)
	for i, c := range calls {
		s.read(c, cmds[i])
	}
}

// execute executes commands in one round trip.
func (s *Store) execute(ctx context.Context, cmds []redis.Cmder) {
	if slices.ContainsFunc(cmds, isDated) {
		cmds = withDates(cmds)
	}
	if len(cmds) == 1 {
		_ = s.client.Process(ctx, cmds[0]) // the command has the error, too
		return
	}
	pipe := s.client.Pipeline()
	_ = pipe.BatchProcess(ctx, cmds...) // only queues
	_, err := pipe.Exec(ctx)
	if err != nil && !slices.ContainsFunc(cmds, func(cmd redis.Cmder) bool { return cmd.Err() != nil }) {
		for _, cmd := range cmds { // a hook of the client has not sent them
			cmd.SetErr(err)
		}
	}
}

// single makes one call. If its caller gives up, only go-redis still uses the command.
func (s *Store) single(ctx context.Context, c *call, verb string) {
	cmd := s.command(ctx, c, verb)
	behind, err := s.line(ctx, c.name).Do(ctx, cmd, c.patience)
	switch {
	case err == nil:
		s.read(c, cmd)
	case behind == nil:
		c.err = neterr.NotSent(err)
	default:
		c.err = err
		if c.script == claimScript {
			s.leave(owner{c.name, c.token}, behind)
		}
	}
}

// read stores the reply of an executed command in its call. A call uses the fast path only once:
// a retry may find the value that the first try wrote, and only the script handles that case.
func (s *Store) read(c *call, cmd redis.Cmder) {
	c.open = false
	if c.fast == nil {
		c.answer, c.err = cmd.(once).Cmder.(*redis.IntSliceCmd).Result()
		return
	}
	if d, ok := cmd.(*dated); ok {
		c.left = d.left.Val()
	}
	met, err := c.fast.Result()
	c.fast = nil
	switch {
	case err == nil, err == redis.Nil:
		c.answer, c.err = c.judge(c, met, err == nil), nil
		c.open = c.answer == nil
	case isReply(err) && errorCode(err) != "WRONGTYPE":
		// A server that is out of memory or cannot save refuses every SET, but the script
		// can still report that a key is done.
		c.answer, c.err, c.open = nil, nil, true
		if strings.HasPrefix(err.Error(), "ERR syntax error") {
			s.fast.Store(refused)
		}
	default:
		c.err = err
	}
}

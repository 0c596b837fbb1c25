package redisstore

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
)

// exchange sends the calls in one round trip: one alone together with those of
// other callers, several in a pipeline of their own.
func (s *Store) exchange(ctx context.Context, calls []*call, verb string) {
	if len(calls) == 1 {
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
	if s.options.NoPipelining {
		s.execute(ctx, []redis.Cmder{cmd})
		s.read(c, cmd)
		return
	}
	behind, err := s.line(ctx, c.name).Do(ctx, cmd, c.patience)
	switch {
	case err == nil:
		s.read(c, cmd)
	case behind == nil:
		c.err = notSent{err}
	default:
		c.err = err
		if c.script == claimScript {
			s.leave(owner{c.name, c.token}, behind)
		}
	}
}

// read takes the answer from a command that has been executed.
func (s *Store) read(c *call, cmd redis.Cmder) {
	c.open = false
	if c.fast == nil {
		c.answer, c.err = cmd.(once).Cmder.(*redis.IntSliceCmd).Result()
		return
	}
	if d, ok := cmd.(*dated); ok {
		c.left = d.left.Val()
	}
	s.readFast(c)
}

package redisstore

import (
	"context"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// roundTrip sends the calls once and stores their replies. A single call goes through the batcher, to share a
// pipeline with other callers; several calls get a pipeline of their own.
func (s *Store) roundTrip(ctx context.Context, calls []*call, verb string) {
	if len(calls) == 1 {
		s.sendBatched(ctx, calls[0], verb)
		return
	}
	if cluster, ok := s.client.(clusterClient); ok && s.settings.background && len(calls) > 1 {
		s.sendByMaster(ctx, cluster, calls, verb)
		return
	}
	s.sendPipeline(ctx, calls, verb)
}

// sendPipeline sends the calls in one pipeline and stores their replies.
func (s *Store) sendPipeline(ctx context.Context, calls []*call, verb string) {
	cmds := make([]redis.Cmder, len(calls))
	for i, c := range calls {
		cmds[i] = s.command(ctx, c, verb)
	}
	err := s.execute(ctx, cmds)
	for i, c := range calls {
		if err != nil {
			c.giveUp(err)
			continue
		}
		s.readReply(c, cmds[i])
	}
}

// execute sends cmds with [Store.send], after expanding those that stand for several commands.
func (s *Store) execute(ctx context.Context, cmds []redis.Cmder) error {
	if !slices.ContainsFunc(cmds, isCompound) {
		return s.send(ctx, s.client, cmds...)
	}
	all := make([]redis.Cmder, 0, 2*len(cmds))
	for _, cmd := range cmds {
		all = appendCommands(all, cmd)
	}
	return s.send(ctx, s.client, all...)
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

// sendBatched sends one call through the batcher. If the caller stops waiting for a claim that was already sent, its
// next claim or release of that key is held back until the first request has ended.
func (s *Store) sendBatched(ctx context.Context, c *call, verb string) {
	cmd := s.command(ctx, c, verb)
	queued := cmd
	if s.settings.background {
		queued = &backgroundCmd{Cmder: cmd}
	}
	pending, err := s.batcherFor(ctx, c.name).Do(ctx, queued, c.linger)
	switch b, _ := queued.(*backgroundCmd); {
	case err == nil && b != nil && b.gaveUp != nil:
		c.giveUp(b.gaveUp)
	case err == nil:
		s.readReply(c, cmd)
	case pending == nil:
		c.err = neterr.NotSent(err)
	default:
		c.err = err
		if c.script == claimScript {
			s.abandonClaim(claimID{c.name, c.owner}, pending)
		}
	}
}

// giveUp marks the current try as failed because its reply did not arrive in time. A retry uses the Lua script, because
// only the script handles a value that this try may have written.
func (c *call) giveUp(err error) {
	c.err = err
	c.fast = nil
	c.needsScript = false
}

// readReply stores the reply of an executed command in its call. After a plain command such as SET, any retry uses
// the Lua script, because only the script handles a value that the first try may have written.
func (s *Store) readReply(c *call, cmd redis.Cmder) {
	if all, ok := cmd.(*chain); ok {
		for i, a := range c.attached {
			s.readReply(a, all.before[i])
		}
		cmd = all.Cmder
	}
	c.needsScript = false
	if c.wantsSteps {
		c.reply, c.steps, c.err = numbersAndSteps(cmd.(noRetry).Cmder.(*redis.SliceCmd))
		return
	}
	if c.fast == nil {
		c.reply, c.err = cmd.(noRetry).Cmder.(*redis.IntSliceCmd).Result()
		return
	}
	if d, ok := cmd.(*getWithTTL); ok {
		c.ttl = d.ttl.Val()
	}
	previous, err := c.fast.Result()
	c.fast = nil
	switch {
	case err == nil, err == redis.Nil:
		c.reply = c.interpret(c, previous, err == nil)
		c.err = nil
		c.needsScript = c.reply == nil
	case isServerError(err) && errorCode(err) != "WRONGTYPE":
		// A server that is out of memory or cannot save refuses every SET, but the script
		// can still report that a key is done.
		c.reply = nil
		c.err = nil
		c.needsScript = true
		if strings.HasPrefix(err.Error(), "ERR syntax error") {
			s.fastPath.Store(fastPathUnsupported)
		}
	default:
		c.err = err
	}
}

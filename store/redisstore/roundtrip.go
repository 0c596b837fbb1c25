package redisstore

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// roundTrip sends the calls once and stores their replies. A single call goes through the batcher, to share a
// pipeline with other callers; several calls get a pipeline of their own.
func (e *executor) roundTrip(ctx context.Context, calls []*call, verb string) {
	if len(calls) > 1 && e.client.NeedsPipelinePerMaster() {
		e.sendByMaster(ctx, calls, verb)
		return
	}
	if len(calls) > 1 {
		e.sendPipeline(ctx, calls, verb)
		return
	}
	c := calls[0]
	cmd := e.command(ctx, c, verb)
	pending, err := e.client.SendBatched(ctx, c.name, cmd)
	if err == nil {
		e.readReply(c, cmd)
		return
	}
	c.giveUp(err)
	if pending != nil && c.script == claimScript {
		e.abandonClaim(claimID{c.name, c.owner}, pending)
	}
}

// sendByMaster gives the calls for each master of a cluster a pipeline of their own.
func (e *executor) sendByMaster(ctx context.Context, calls []*call, verb string) {
	byMaster := map[*redis.Client][]*call{}
	for _, c := range calls {
		master, err := e.client.MasterFor(ctx, c.name)
		if err != nil {
			e.sendPipeline(ctx, calls, verb) // Sending the calls will report the same error.
			return
		}
		byMaster[master] = append(byMaster[master], c)
	}
	var wg sync.WaitGroup
	for _, part := range byMaster {
		wg.Go(func() { e.sendPipeline(ctx, part, verb) })
	}
	wg.Wait()
}

// sendPipeline sends the calls in one pipeline and stores their replies.
func (e *executor) sendPipeline(ctx context.Context, calls []*call, verb string) {
	cmds := make([]redis.Cmder, len(calls))
	for i, c := range calls {
		cmds[i] = e.command(ctx, c, verb)
	}
	err := e.client.Send(ctx, cmds...)
	for i, c := range calls {
		if err != nil {
			c.giveUp(err)
			continue
		}
		e.readReply(c, cmds[i])
	}
}

// command returns the Redis command for the next try of a call: a plain command such as SET if the call has one,
// otherwise its Lua script. The verb is "evalsha" or "eval".
func (e *executor) command(ctx context.Context, c *call, verb string) redis.Cmder {
	if c.attached != nil && !c.attachedSent {
		c.attachedSent = true
		all := &chain{Cmder: e.command(ctx, c, verb)}
		all.before = all.buffer[:0]
		for _, a := range c.attached {
			all.before = append(all.before, e.command(ctx, a, verb))
		}
		return all
	}
	if c.fast != nil {
		return c.fast
	}
	return e.scriptCommand(ctx, c, verb)
}

// scriptCommand returns the command that runs the script of c, in the variant for the Store's format and server.
func (e *executor) scriptCommand(ctx context.Context, c *call, verb string) redis.Cmder {
	script := cmp.Or(e.variants[c.script], c.script)
	c.sent = script
	if e.noFlags.Load() && script.noFlags != nil {
		c.sent = script.noFlags
	}
	args := append(make([]any, 0, 6+len(c.args)), verb, c.sent.text(verb), 1, c.name)
	if script.secondKey != nil {
		args[2] = 2
		args = append(args, script.secondKey(c.name))
	}
	args = append(args, c.owner)
	for _, n := range c.args[:script.numArgs] {
		args = append(args, n)
	}
	if c.fingerprint != 0 {
		args = append(args, appendFingerprint(nil, c.fingerprint))
	}
	if c.script == saveStepsScript {
		args = append(args, string(c.steps))
	}
	var cmd redis.Cmder
	if c.wantsSteps {
		cmd = redis.NewSliceCmd(ctx, append(args, "steps")...)
	} else {
		cmd = redis.NewIntSliceCmd(ctx, args...)
	}
	cmd.SetFirstKeyPos(3)
	return conn.Once{Cmder: cmd}
}

// readReply stores the reply of an executed command in its call. After a plain command such as SET, any retry uses
// the Lua script, because only the script handles a value that the first try may have written.
func (e *executor) readReply(c *call, cmd redis.Cmder) {
	if all, ok := cmd.(*chain); ok {
		for i, a := range c.attached {
			e.readReply(a, all.before[i])
		}
		cmd = all.Cmder
	}
	c.needsScript = false
	if c.wantsSteps {
		c.reply, c.steps, c.err = numbersAndSteps(cmd.(conn.Once).Cmder.(*redis.SliceCmd))
		return
	}
	if c.fast == nil {
		c.reply, c.err = cmd.(conn.Once).Cmder.(*redis.IntSliceCmd).Result()
		return
	}
	if d, ok := cmd.(*getWithTTL); ok {
		c.ttl = d.ttl.Val()
	}
	previous, err := c.fast.Result()
	c.fast = nil
	switch {
	case err == nil, errors.Is(err, redis.Nil):
		c.reply = c.interpret(c, previous, err == nil)
		c.err = nil
		c.needsScript = c.reply == nil
	case conn.IsServerError(err) && conn.ErrorCode(err) != "WRONGTYPE":
		// A server that is out of memory or cannot save rejects every SET, but the script
		// can still report that a key is done.
		c.reply = nil
		c.err = nil
		c.needsScript = true
		if text, _ := conn.ServerError(err); strings.HasPrefix(text, "ERR syntax error") {
			e.fastPath.state.Store(fastPathUnsupported)
		}
	default:
		c.err = err
	}
}

// numbersAndSteps splits a reply of lua/get.lua into its numbers and the steps that may follow them.
func numbersAndSteps(cmd *redis.SliceCmd) (numbers []int64, steps store.Steps, err error) {
	for _, value := range cmd.Val() {
		switch value := value.(type) {
		case int64:
			numbers = append(numbers, value)
		case string:
			steps = store.Steps(value)
		}
	}
	return numbers, steps, cmd.Err()
}

package redisstore

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// Command objects are never reused: a client hook may keep a reference to a command, and go-redis still writes
// to commands whose callers have given up.

// noRetry wraps a command so that go-redis does not retry it. go-redis still follows cluster redirections,
// which is safe because a redirected command has not run.
type noRetry struct{ redis.Cmder }

func (noRetry) NoRetry() bool { return true }

// An older go-redis would ignore NoRetry. This line keeps a replace directive from selecting one unnoticed.
var _ = redis.Cmder.NoRetry

// textCmd is a command with a string reply. It embeds its arguments to save an allocation.
//
// A granted claim has a nil reply, which go-redis turns into the error [redis.Nil]. go-redis examines that error
// with 20 allocations for a single command and one or two in a pipeline, which costs about a tenth of a claim's
// time. Only redis.RawCmd, which leaves the parsing of the reply to its caller, would avoid this.
type textCmd struct {
	redis.StringCmd
	args [7]any
}

func newTextCmd(ctx context.Context, args ...any) *textCmd {
	cmd := new(textCmd)
	cmd.StringCmd = *redis.NewStringCmd(ctx, append(cmd.args[:0], args...)...)
	return cmd
}

func (*textCmd) NoRetry() bool { return true }

// chain is a call's command together with those of its attached calls (see compact.go), which are sent just before it.
type chain struct {
	redis.Cmder
	before []redis.Cmder
}

// appendCommands appends the Redis commands that cmd stands for.
func appendCommands(all []redis.Cmder, cmd redis.Cmder) []redis.Cmder {
	switch cmd := cmd.(type) {
	case *chain:
		return appendCommands(append(all, cmd.before...), cmd.Cmder)
	case *getWithTTL:
		all = append(all, noRetry{cmd.ttl})
	}
	return append(all, cmd)
}

// isCompound reports whether cmd stands for several Redis commands.
func isCompound(cmd redis.Cmder) bool {
	switch cmd.(type) {
	case *chain, *getWithTTL:
		return true
	}
	return false
}

// command returns the Redis command for the next try of a call: a plain command such as SET if the call has one,
// otherwise its Lua script. The verb is "evalsha" or "eval".
func (s *Store) command(ctx context.Context, c *call, verb string) redis.Cmder {
	if c.attached != nil && !c.attachedSent {
		c.attachedSent = true
		all := &chain{Cmder: s.command(ctx, c, verb)}
		for _, a := range c.attached {
			all.before = append(all.before, s.command(ctx, a, verb))
		}
		return all
	}
	if c.fast != nil {
		return c.fast
	}
	script := c.script
	if s.noFlags.Load() && script.plain != nil {
		script = script.plain
	}
	if s.compat {
		script = script.compat
	}
	c.sent = script
	text := script.sha
	if verb == "eval" {
		text = script.source
	}
	args := append(make([]any, 0, 6+len(c.args)), verb, text, 1, c.name)
	if s.compat {
		args[2] = 2
		args = append(args, companion(c.name))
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
	return noRetry{cmd}
}

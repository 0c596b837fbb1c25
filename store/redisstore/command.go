package redisstore

import (
	"bytes"
	"context"

	"github.com/redis/go-redis/v9"
)

// Command objects are never reused: a client hook may keep a reference to a command, and go-redis still writes
// to commands whose callers have given up.

// noRetry wraps a command so that go-redis does not retry it. go-redis still follows cluster redirections,
// which is safe because a redirected command has not run.
type noRetry struct{ redis.Cmder }

func (noRetry) NoRetry() bool { return true }

// textCmd is a command with a string reply. It embeds its arguments to save an allocation.
type textCmd struct {
	redis.StringCmd
	args [6]any
}

func newTextCmd(ctx context.Context, args ...any) *textCmd {
	cmd := new(textCmd)
	cmd.StringCmd = *redis.NewStringCmd(ctx, append(cmd.args[:0], args...)...)
	return cmd
}

func (*textCmd) NoRetry() bool { return true }

// rawCmd is a command whose reply is usually nil. It parses the reply itself, because go-redis is slow at turning
// nil into an error. As a result go-redis does not follow MOVED or ASK for it; the call then falls back to its Lua
// script, for which go-redis does.
type rawCmd struct {
	redis.RawCmd
	args [7]any
}

func newRawCmd(ctx context.Context, args ...any) *rawCmd {
	cmd := new(rawCmd)
	cmd.RawCmd = *redis.NewRawCmd(ctx, append(cmd.args[:0], args...)...)
	return cmd
}

func (*rawCmd) NoRetry() bool { return true }

// Result parses the raw reply and returns it as [redis.StringCmd.Result] would.
func (cmd *rawCmd) Result() (string, error) {
	raw, err := cmd.RawCmd.Result()
	switch {
	case err != nil:
		return "", err
	case string(raw) == "$-1\r\n", string(raw) == "_\r\n": // RESP2, RESP3
		return "", redis.Nil
	}
	head, rest, _ := bytes.Cut(bytes.TrimSuffix(raw, []byte("\r\n")), []byte("\r\n"))
	if bytes.HasPrefix(head, []byte("$")) {
		return string(rest), nil
	}
	return "", otherReply(bytes.TrimPrefix(head, []byte("-")))
}

// otherReply is a raw Redis reply that is neither a string nor nil. It is usually an error reply.
type otherReply string

func (r otherReply) Error() string { return string(r) }

// RedisError marks the type as a [redis.Error].
func (otherReply) RedisError() {}

// command returns the Redis command for the next try of a call: a plain command such as SET if the call has one,
// otherwise its Lua script. The verb is "evalsha" or "eval".
func (s *Store) command(ctx context.Context, c *call, verb string) redis.Cmder {
	if c.fast != nil {
		return c.fast
	}
	script := c.script
	c.sentPlain = s.noFlags.Load()
	if c.sentPlain && script.plain != nil {
		script = script.plain
	}
	if s.compat {
		script = script.compat
	}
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
	cmd := redis.NewIntSliceCmd(ctx, args...)
	cmd.SetFirstKeyPos(3)
	return noRetry{cmd}
}

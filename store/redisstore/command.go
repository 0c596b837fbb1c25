package redisstore

import (
	"bytes"
	"context"

	"github.com/redis/go-redis/v9"
)

// Commands are never used again: a hook of the client may keep them, and go-redis still has
// those whose callers have given up.

// once is a command that go-redis sends once. It still follows redirections of
// a cluster, which mean that the command was not run.
type once struct{ redis.Cmder }

// NoRetry is asked by go-redis.
func (once) NoRetry() bool { return true }

// textCmd answers the value of a record. It is allocated together with its arguments.
type textCmd struct {
	redis.StringCmd
	args [6]any
}

func newTextCmd(ctx context.Context, args ...any) *textCmd {
	cmd := new(textCmd)
	cmd.StringCmd = *redis.NewStringCmd(ctx, append(cmd.args[:0], args...)...)
	return cmd
}

// NoRetry is asked by go-redis.
func (*textCmd) NoRetry() bool { return true }

// rawCmd is a textCmd whose usual answer is nil. Otherwise go-redis would make an error of that
// and compare it with a dozen others. It does not see real errors either, such as a redirection:
// the script that follows meets them again.
type rawCmd struct {
	redis.RawCmd
	args [7]any
}

func newRawCmd(ctx context.Context, args ...any) *rawCmd {
	cmd := new(rawCmd)
	cmd.RawCmd = *redis.NewRawCmd(ctx, append(cmd.args[:0], args...)...)
	return cmd
}

// NoRetry is asked by go-redis.
func (*rawCmd) NoRetry() bool { return true }

// Result is that of a StringCmd.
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

// otherReply is an answer that is neither a value nor nil, usually an error.
type otherReply string

func (r otherReply) Error() string { return string(r) }

// RedisError makes it a [redis.Error].
func (otherReply) RedisError() {}

// command returns the next command of c: that of its fast path, or its script.
func (s *Store) command(ctx context.Context, c *call, verb string) redis.Cmder {
	if c.fast != nil {
		return c.fast
	}
	script := c.script
	c.plain = s.noFlags.Load()
	if c.plain && script.plain != nil {
		script = script.plain
	}
	if s.compat {
		script = script.compat
	}
	text := script.sha
	if verb == "eval" {
		text = script.source
	}
	args := append(make([]any, 0, 6+len(c.numbers)), verb, text, 1, c.name)
	if s.compat {
		args[2] = 2
		args = append(args, companion(c.name))
	}
	args = append(args, c.token)
	for _, n := range c.numbers[:script.takes] {
		args = append(args, n)
	}
	cmd := redis.NewIntSliceCmd(ctx, args...)
	cmd.SetFirstKeyPos(3)
	return once{cmd}
}

package redisstore

import (
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore/internal/conn"
)

// call is one operation on one record, such as a claim or a renewal, together with its result.
type call struct {
	op     string
	script *script
	name   string
	owner  string

	args [3]int64 // the numeric arguments of the script, which follow the owner ID

	fingerprint store.Fingerprint // for a complete; unless it is 0, it follows the numeric arguments

	steps      store.Steps // the steps to save, or those that the get script has returned
	wantsSteps bool        // the get script must also return the steps

	// fast is a plain command that is tried before the script; it is nil if only the script runs. interpret
	// turns the value that this command found into the reply that the script would have given, or into nil if
	// the script must decide.
	fast                 fastCmd
	interpret            func(c *call, previous string, found bool) []int64
	overwrittenRetention int64 // a longer retention that the fast path replaced, or 0

	lookUp bool  // the fast command only reads (PTTL and GETEX), so every Redis version supports it
	ttl    int64 // the reply to PTTL, in milliseconds

	// These fields are for compact records.
	retention    int64   // for a complete that writes a digest, in milliseconds; the full record gets a shorter one
	marker       *marker // the marker that says where the digest may be
	attached     []*call // the calls on the digest, which the first try sends just before this call
	attachedSent bool

	sent *script // the variant of the script that the last try sent, or nil

	reply        []int64
	err          error
	needsScript  bool  // the fast path could not decide, so the script must run
	invalid      bool  // the caller's arguments were invalid, so nothing was sent
	maybeApplied bool  // a failed try may have changed the record
	earlierErr   error // the error of the last try that was retried, or nil
}

// setTarget sets the call's Redis key and owner ID, and returns the value to store. All three are cut from text,
// which holds the key name followed by the value, to save allocations.
func (c *call) setTarget(name, text []byte) (value string) {
	all := string(text)
	c.name = all[:len(name)]
	value = all[len(name):]
	c.owner = value[len("P|"):][:2*len(store.Owner{})]
	return value
}

func (c *call) unresolved() bool { return c.err != nil || c.needsScript }

// shouldRetry reports whether the last try failed with a temporary error. Call it after every failed try, because it
// also remembers whether the try may have changed the record.
func (c *call) shouldRetry() bool {
	if c.err == nil {
		return false
	}
	class, retry := conn.Classify(c.err)
	c.maybeApplied = c.maybeApplied || class == store.MaybeApplied
	if retry && (c.earlierErr == nil || !neterr.IsContext(c.err)) { // A timeout says less than any other error.
		c.earlierErr = c.err
	}
	return retry
}

// result returns the script's reply, or the call's error as a [store.Error] that does not contain the key.
func (c *call) result() ([]int64, error) {
	if c.invalid {
		return nil, c.err
	}
	if more := len(c.reply) - c.script.replyLen; c.err == nil && more != 0 && more != 2 { // A fingerprint or time adds 2.
		c.err = fmt.Errorf("the script returned %d numbers, expected %d", len(c.reply), c.script.replyLen)
	}
	if c.err == nil {
		return c.reply, nil
	}
	class, _ := conn.Classify(c.err)
	if c.maybeApplied && class == store.NotApplied {
		class = store.MaybeApplied
	}
	cause := conn.Redacted(c.cause())
	if c.sent != nil {
		cause = withCommandName(cause, c.sent.source)
	}
	if c.name != "" && strings.Contains(cause.Error(), c.name) { // A server or proxy has echoed the key.
		cause = errors.New(strings.ReplaceAll(cause.Error(), c.name, "…"))
	}
	return nil, &store.Error{Driver: "redisstore", Op: c.op, Class: class, Err: cause}
}

// cause returns the error of the last try. If that is only a timeout or a cancellation, it adds the error of
// the try before, such as "connection refused".
func (c *call) cause() error {
	if c.earlierErr == nil || errors.Is(c.err, c.earlierErr) || !neterr.IsContext(c.err) {
		return c.err
	}
	//nolint:errorlint // Only the last error decides the class.
	return fmt.Errorf("%w, after an earlier error: %v", c.err, conn.Redacted(c.earlierErr))
}

func (c *call) scriptMissing() bool { return conn.ErrorCode(c.err) == "NOSCRIPT" }

// flagsRejected reports whether the server has rejected the script's "#!lua" line. Redis before 7.0 cannot compile
// it, and Kvrocks does not support the flag.
func (c *call) flagsRejected() bool {
	if c.err == nil || c.sent == nil || !strings.HasPrefix(c.sent.source, allowOOM) {
		return false
	}
	return strings.Contains(c.err.Error(), "compiling script") || strings.Contains(c.err.Error(), "allow-oom")
}

// giveUp marks the current try as failed because its reply did not arrive in time. A retry uses the Lua script, because
// only the script handles a value that this try may have written.
func (c *call) giveUp(err error) {
	c.err = err
	c.fast = nil
	c.needsScript = false
}

// replied reports whether the call has succeeded with the same result code as reply.
func (c *call) replied(reply []int64) bool {
	return c.err == nil && len(c.reply) >= len(reply) && c.reply[0] == reply[0]
}

// elementOrZero returns list[i], or the zero value if i, a result code from a Lua script, is out of range. A zero
// result causes the message to be redelivered.
func elementOrZero[T any](list []T, i int64) (value T) {
	if 0 <= i && i < int64(len(list)) {
		value = list[i]
	}
	return value
}

// ownerError returns err, or ErrNotOwner if a script that checks the owner ID has returned 0.
func ownerError(reply []int64, err error) error {
	if err == nil && reply[0] == 0 {
		return store.ErrNotOwner
	}
	return err
}

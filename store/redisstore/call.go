package redisstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// call is one operation on one record, such as a claim or a renewal, together with its result.
type call struct {
	op     string
	script *script
	name   string
	owner  string

	args [3]int64 // the numeric arguments of the script, which follow the owner ID

	fingerprint store.Fingerprint // of a complete; unless it is 0, it follows the numeric arguments

	steps      store.Steps // the steps to save, or those that the get script has returned
	wantsSteps bool        // the get script must also return the steps

	linger time.Duration // how long the call may wait for other calls to share its pipeline

	// fast is a plain command that is tried before the script; it is nil if only the script runs. interpret
	// turns the value that this command found into the reply that the script would have given, or into nil if
	// the script must decide.
	fast                 fastCmd
	interpret            func(c *call, previous string, found bool) []int64
	overwrittenRetention int64 // a longer retention that the fast path replaced, or 0

	lookUp bool  // the fast command only reads (PTTL and GETEX), so every Redis version supports it
	ttl    int64 // the reply to PTTL, in milliseconds

	// These fields are for compact records.
	retention    int64   // of a complete that writes a digest, in milliseconds; the full record gets a shorter one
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

// doEach executes one call for each element of list. The prepare function builds the call, or returns an error
// to skip it; the take function copies the result into the element. Nothing writes to list after doEach has
// returned.
func doEach[T any](
	ctx context.Context, s *Store, list []T, prepare func(context.Context, *call, *T) error, take func(*T, *call),
) {
	buf := s.callPool.Get().(*[]call)
	*buf = slices.Grow(*buf, len(list))
	all := (*buf)[:len(list)]
	calls := make([]*call, 0, len(list))
	for i := range all {
		c := &all[i]
		c.err = prepare(ctx, c, &list[i])
		if c.err != nil {
			c.invalid = true
			continue
		}
		calls = append(calls, c)
	}
	s.doWithDigests(ctx, calls)
	s.restoreRetention(ctx, calls)
	for i := range all {
		take(&list[i], &all[i])
	}
	clear(all)
	s.callPool.Put(buf)
}

// run executes one call and returns its result.
func (s *Store) run(ctx context.Context, c *call) ([]int64, error) {
	s.do(ctx, []*call{c})
	return c.result()
}

// do executes the calls, normally in one round trip. A claim or release is sent later if an earlier claim of the
// same key and owner is still unanswered, so that it cannot overtake that claim.
func (s *Store) do(ctx context.Context, calls []*call) {
	if len(calls) == 0 {
		return
	}
	var waiting []*call
	if s.abandoned.count.Load() > 0 {
		calls, waiting = s.abandoned.partition(calls)
	}
	s.sendWithRetries(ctx, calls)
	for _, c := range waiting {
		c.err = s.abandoned.wait(ctx, c)
		if c.err == nil {
			s.sendWithRetries(ctx, []*call{c})
		}
	}
}

// sendWithRetries sends the calls and retries temporary failures as often as the client's options allow. The
// retries of go-redis are turned off, because the Store must see every failed try: if the first try may have
// been applied, a refused second try does not prove that nothing changed.
func (s *Store) sendWithRetries(ctx context.Context, calls []*call) {
	if s.fastPath.Load() != fastPathSupported && ctx.Err() == nil {
		s.selectPath(ctx, calls)
	}
	if err := ctx.Err(); err != nil {
		for _, c := range calls {
			c.err = neterr.NotSent(err)
		}
		return
	}
	for try := 0; len(calls) > 0; try++ {
		s.roundTrip(ctx, calls, "evalsha")
		if !slices.ContainsFunc(calls, (*call).unanswered) {
			s.resets.Succeeded()
			return
		}
		s.fallBackToScripts(ctx, calls)
		s.repairConnections(ctx, calls)
		calls = batcher.Filter(calls, (*call).shouldRetry)
		if len(calls) > 0 && (try == s.settings.retries || !s.backoff(ctx, try)) {
			return
		}
	}
}

// backoff sleeps before a retry, as the client's options say. It returns false if ctx ends first.
func (s *Store) backoff(ctx context.Context, try int) bool {
	return batcher.Backoff(ctx, try, s.settings.minBackoff, s.settings.maxBackoff)
}

func (c *call) unanswered() bool { return c.err != nil || c.needsScript }

// shouldRetry reports whether the last try failed with a temporary error. Call it after every failed try, because it
// also remembers whether the try may have changed the record.
func (c *call) shouldRetry() bool {
	if c.err == nil {
		return false
	}
	class, retry := classify(c.err)
	c.maybeApplied = c.maybeApplied || class == store.MaybeApplied
	if retry {
		c.earlierErr = c.err
	}
	return retry
}

// result returns the script's reply, or the call's error as a [store.Error] that does not contain the key.
func (c *call) result() ([]int64, error) {
	if c.invalid {
		return nil, c.err
	}
	if more := len(c.reply) - c.script.replyLen; c.err == nil && more != 0 && more != 2 { // 2 are a fingerprint.
		c.err = fmt.Errorf("the script answered %d numbers, want %d", len(c.reply), c.script.replyLen)
	}
	if c.err == nil {
		return c.reply, nil
	}
	class, _ := classify(c.err)
	if c.maybeApplied && class == store.NotApplied {
		class = store.MaybeApplied
	}
	cause := redacted(c.cause())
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
	if c.earlierErr == nil || !neterr.IsContext(c.err) {
		return c.err
	}
	return fmt.Errorf("%w, after: %v", c.err, redacted(c.earlierErr))
}

// fallBackToScripts resends the calls that have no result yet: as a Lua script if a plain command was not enough,
// with EVAL after NOSCRIPT, and without the "#!lua" line if the server is too old for it.
func (s *Store) fallBackToScripts(ctx context.Context, calls []*call) {
	if open := batcher.Filter(calls, func(c *call) bool { return c.needsScript }); len(open) > 0 {
		s.roundTrip(ctx, open, "evalsha")
	}
	if missing := batcher.Filter(calls, (*call).lacksScript); len(missing) > 0 {
		s.roundTrip(ctx, missing, "eval")
	}
	if flagged := batcher.Filter(calls, (*call).flagsRejected); len(flagged) > 0 {
		s.noFlags.Store(true)
		s.roundTrip(ctx, flagged, "evalsha")
		s.fallBackToScripts(ctx, flagged)
	}
}

func (c *call) lacksScript() bool { return errorCode(c.err) == "NOSCRIPT" }

// flagsRejected reports whether the server has rejected the script's "#!lua" line. Redis before 7.0 cannot compile
// it, and Kvrocks does not support the flag.
func (c *call) flagsRejected() bool {
	if c.err == nil || c.sent == nil || !strings.HasPrefix(c.sent.source, allowOOM) {
		return false
	}
	return strings.Contains(c.err.Error(), "compiling script") || strings.Contains(c.err.Error(), "allow-oom")
}

// redacted removes the arguments that Redis echoes in an "unknown command" error. They may include a password.
func redacted(err error) error {
	if text, _, found := strings.Cut(err.Error(), "with args beginning with"); found {
		return errors.New(text + "with args […]")
	}
	return err
}

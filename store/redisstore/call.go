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

// call is one step of one record, and what came of it.
type call struct {
	op     string
	script *script
	name   string
	token  string

	numbers [3]int64 // what the script takes beside the token

	patience time.Duration // how long it may wait for others to go with it

	// The fast path, if there is one: a SET, and what turns the value that it
	// met into the script's answer, or into nil if the script must decide.
	fast   fastCmd
	judge  func(c *call, met string, found bool) []int64
	longer int64 // the keep that a fast complete has overwritten, or 0

	asks bool  // the fast path is a question: a PTTL and then a GETEX
	left int64 // the answer to PTTL, in milliseconds

	answer  []int64
	err     error
	open    bool  // the fast path has left it to the script
	plain   bool  // the last try was made without script flags
	invalid bool  // the caller's mistake, as err says: nothing was sent
	applied bool  // perhaps: a try failed in a way that leaves this open
	earlier error // of a try that was repeated, or nil
}

// address cuts the name of c from the text that begins with it, and returns the
// rest: a string of its own for each would cost as much as all else in a call.
func (c *call) address(name, text []byte) (value string) {
	all := string(text)
	c.name, value = all[:len(name)], all[len(name):]
	c.token = value[len("P|"):][:2*len(store.Owner{})]
	return value
}

// ask makes a call for each element of list, as prepare says, and has take read its
// result. The calls of those that prepare refuses are not made. Nothing writes into list
// after ask has returned.
func ask[T any](
	ctx context.Context, s *Store, list []T, prepare func(context.Context, *call, *T) error, take func(*T, *call),
) {
	room := s.rooms.Get().(*[]call)
	*room = slices.Grow(*room, len(list))
	all, calls := (*room)[:len(list)], make([]*call, 0, len(list))
	for i := range all {
		c := &all[i]
		c.err = prepare(ctx, c, &list[i])
		if c.err != nil {
			c.invalid = true
			continue
		}
		calls = append(calls, c)
	}
	s.do(ctx, calls)
	s.prolong(ctx, calls)
	for i := range all {
		take(&list[i], &all[i])
	}
	clear(all)
	s.rooms.Put(room)
}

// run makes one call.
func (s *Store) run(ctx context.Context, op string, script *script, name, token string,
	numbers ...int64) ([]int64, error) {
	c := &call{op: op, script: script, name: name, token: token}
	copy(c.numbers[:], numbers)
	s.do(ctx, []*call{c})
	return c.result()
}

// do makes all calls, in one round trip if all goes well. What must wait for a
// claim on the wire goes after the others.
func (s *Store) do(ctx context.Context, calls []*call) {
	var held []*call
	if s.left.count.Load() > 0 {
		calls, held = s.left.hold(calls)
	}
	s.repeat(ctx, calls)
	for _, c := range held {
		c.err = s.left.wait(ctx, c)
		if c.err == nil {
			s.repeat(ctx, []*call{c})
		}
	}
}

// repeat makes all calls, and repeats those that are worth it as often as the
// client's options say. It does so itself, and keeps go-redis from it, because
// only then every failed try is seen: when the first one may have been applied,
// a second that was refused proves nothing.
func (s *Store) repeat(ctx context.Context, calls []*call) {
	if s.fast.Load() != works && ctx.Err() == nil {
		s.checkFastPath(ctx, calls)
	}
	if err := ctx.Err(); err != nil {
		for _, c := range calls {
			c.err = neterr.NotSent(err)
		}
		return
	}
	for try := 0; len(calls) > 0; try++ {
		s.exchange(ctx, calls, "evalsha")
		if !slices.ContainsFunc(calls, (*call).unanswered) {
			s.resets.Succeeded()
			return
		}
		s.fallBackToScripts(ctx, calls)
		s.repairConnections(ctx, calls)
		calls = batcher.Filter(calls, (*call).again)
		if len(calls) > 0 && (try == s.limits.retries || !batcher.Backoff(ctx, try, s.limits.minPause, s.limits.maxPause)) {
			return
		}
	}
}

func (c *call) unanswered() bool { return c.err != nil || c.open }

// again reports whether to repeat the call, after each try.
func (c *call) again() bool {
	if c.err == nil {
		return false
	}
	class, again := classify(c.err)
	c.applied = c.applied || class == store.MaybeApplied
	if again {
		c.earlier = c.err
	}
	return again
}

// result is the answer of the script, or the error in the form that the
// contract asks for.
func (c *call) result() ([]int64, error) {
	if c.invalid {
		return nil, c.err
	}
	if c.err == nil && len(c.answer) != c.script.answers {
		c.err = fmt.Errorf("the script answered %d numbers, want %d", len(c.answer), c.script.answers)
	}
	if c.err == nil {
		return c.answer, nil
	}
	class, _ := classify(c.err)
	if c.applied && class == store.NotApplied {
		class = store.MaybeApplied
	}
	cause := redacted(c.cause())
	if c.name != "" && strings.Contains(cause.Error(), c.name) { // a server or a proxy has repeated the key
		cause = errors.New(strings.ReplaceAll(cause.Error(), c.name, "…"))
	}
	return nil, &store.Error{Driver: "redisstore", Op: c.op, Class: class, Err: cause}
}

// cause is the last error. When that is only the end of the time for the call,
// it also says what an earlier try met, such as a port that nobody listens on.
func (c *call) cause() error {
	if c.earlier == nil || !neterr.IsContext(c.err) {
		return c.err
	}
	return fmt.Errorf("%w, after: %v", c.err, redacted(c.earlier))
}

// send makes one try of each call: the fast path where there is one, and the
// script of what that leaves open. A server that does not have a script is sent
// its source, one that cannot read its flags is sent the script without them.
func (s *Store) fallBackToScripts(ctx context.Context, calls []*call) {
	if open := batcher.Filter(calls, func(c *call) bool { return c.open }); len(open) > 0 {
		s.exchange(ctx, open, "evalsha")
	}
	if missing := batcher.Filter(calls, (*call).lacksScript); len(missing) > 0 {
		s.exchange(ctx, missing, "eval")
	}
	if flagged := batcher.Filter(calls, (*call).flagged); len(flagged) > 0 {
		s.noFlags.Store(true)
		s.exchange(ctx, flagged, "evalsha")
		s.fallBackToScripts(ctx, flagged)
	}
}

func (c *call) lacksScript() bool { return errorCode(c.err) == "NOSCRIPT" }

// flagged reports whether the server refused the script because of its flags.
func (c *call) flagged() bool {
	return c.err != nil && c.script.plain != nil && !c.plain && strings.Contains(c.err.Error(), "compiling script")
}

// redacted removes what a server repeats of a command it does not know: the
// arguments of AUTH among them.
func redacted(err error) error {
	if text, _, found := strings.Cut(err.Error(), "with args beginning with"); found {
		return errors.New(text + "with args […]")
	}
	return err
}

package redisstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// Store keeps the records in Redis. Make one with [New]. It is safe for concurrent
// use and needs no closing. Before you close its client, call [Store.Wait] to let
// calls in the background finish.
type Store struct {
	client  redis.UniversalClient
	options Options
	limits  limits
	compat  bool // records are shared with the Java original

	noFlags atomic.Bool  // the server knows no script flags; found out by running one
	fast    atomic.Int32 // what is known of the fast path

	resets     neterr.ResetLimiter
	rooms      sync.Pool // of empty *[]call
	lines      lines
	left       leftClaims
	background batcher.Tasks
}

var (
	_ store.Store     = (*Store)(nil)
	_ store.Monitor   = (*Store)(nil)
	_ store.Inspector = (*Store)(nil)
)

// New returns a Store that uses client. You may share the client, and you close it.
// New does no I/O and reports all mistakes in client and o at once. Use
// [Store.Check] to test the server.
func New(client redis.UniversalClient, o Options) (*Store, error) {
	o = o.withDefaults()
	l, err := limitsOf(client)
	if err == nil {
		err = l.validate(o.MinLease)
	}
	if err := errors.Join(err, o.validate()); err != nil {
		return nil, fmt.Errorf("redisstore: %w", err)
	}
	s := &Store{client: client, options: o, limits: l}
	s.rooms.New = func() any { return new([]call) }
	s.lines.one, s.lines.byServer = s.newLine(), map[string]*lineTo{}
	return s, nil
}

// Wait returns when s has no calls in the background any more: calls whose callers
// have given up, and releases that wait for them. Call it before you close the client.
// It takes at most ReadTimeout plus MinLease / 3 after the last call has returned, or
// after the deadline of a cancelled call. It also waits for calls that you make
// meanwhile. If ctx ends first, Wait returns its error.
func (s *Store) Wait(ctx context.Context) error { return s.background.Wait(ctx) }

// states are the verdicts of lua/claim.lua; its 0 is not one.
var states = [...]store.State{
	1: store.Claimed, 2: store.Busy, 3: store.Done, 4: store.DeadLettered, 5: store.Corrupt,
}

// Claim asks for the keys, all in one round trip (one per server of a cluster). Claims
// of the same key are handled in their order. If the name of a record holds a value of
// another Redis type, the answer is Corrupt.
func (s *Store) Claim(ctx context.Context, claims []store.Claim) {
	ask(ctx, s, claims, s.claim, func(r *store.Claim, c *call) { r.Result, r.Err = verdict(c.result()) })
}

// claim makes c the claim of r.
func (s *Store) claim(ctx context.Context, c *call, r *store.Claim) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("redisstore: claim: %w", err)
	}
	lease, horizon := r.Lease.Milliseconds(), r.AttemptRetention.Milliseconds()
	var text [textSize]byte
	name := s.appendName(text[:0], r.Key)
	value := c.address(name, appendClaim(name, r.Owner, lease, horizon))
	c.op, c.script, c.patience = "claim", claimScript, r.Linger
	c.numbers = [3]int64{lease, horizon}
	if r.NoTakeOver {
		c.numbers[2] = 1
	}
	c.fast, c.judge = fastClaim(ctx, c.name, value, lease, horizon), judgeClaim
	return nil
}

// verdict reads the answer to a claim.
func verdict(answer []int64, err error) (store.ClaimResult, error) {
	switch {
	case err != nil && errorCode(err) == "WRONGTYPE":
		return store.ClaimResult{State: store.Corrupt}, nil
	case err != nil:
		return store.ClaimResult{}, err
	case answer[0] == 0:
		return store.ClaimResult{}, store.ErrNotOwner
	}
	v := store.ClaimResult{State: at(states[:], answer[0]), ExpiryRestored: answer[2] == 1}
	switch v.State {
	case store.Claimed:
		v.Attempt, v.Runs, v.ExpiryRestored = int(answer[1]), int(answer[2]), false
	case store.Busy:
		v.LeaseLeft = time.Duration(answer[1]) * time.Millisecond
	}
	return v, nil
}

// completions are the results of lua/complete.lua.
var completions = [...]store.CompleteResult{
	1: store.Completed, 2: store.CompletedByOther, 3: store.Late, 4: store.Recreated, 5: store.Repaired,
}

// Settle ends the claims, all in one round trip (one per server of a cluster). On Redis
// 7.0 and later it works even when the server's memory is full. A Complete replaces a
// string that is not a record. A value of another Redis type stays, and Err is Permanent.
func (s *Store) Settle(ctx context.Context, settlements []store.Settlement) {
	ask(ctx, s, settlements, s.settle, func(t *store.Settlement, c *call) {
		answer, err := c.result()
		t.Result, t.Err = 0, err
		if t.End != store.Complete {
			t.Err = owned(answer, err)
		} else if err == nil {
			t.Result = at(completions[:], answer[0])
		}
	})
}

// settle makes c the end of a claim.
func (s *Store) settle(ctx context.Context, c *call, t *store.Settlement) error {
	c.op = t.End.String()
	if err := t.Validate(); err != nil {
		return fmt.Errorf("redisstore: %s: %w", c.op, err)
	}
	switch t.End {
	case store.Complete:
		ms := t.Retention.Milliseconds()
		var text [textSize]byte
		name := s.appendName(text[:0], t.Key)
		value := c.address(name, appendDone(name, t.Owner, ms))
		c.script, c.numbers[0] = completeScript, ms
		c.fast, c.judge = fastComplete(ctx, c.name, value, ms), judgeComplete
		return nil
	case store.DeadLetter:
		c.script, c.numbers[0] = parkScript, t.Retention.Milliseconds()
	case store.Release:
		c.script = releaseScript
		if t.Ran {
			c.numbers[0] = 1
		}
	}
	c.name, c.token = s.name(t.Key), t.Owner.String()
	return nil
}

// at is list[i], or the zero value, which means "deliver again", when a script
// has answered what it never should.
func at[T any](list []T, i int64) (value T) {
	if 0 <= i && i < int64(len(list)) {
		value = list[i]
	}
	return value
}

// owned turns the answer 0 of a script that acts for the owner into an error.
func owned(answer []int64, err error) error {
	if err == nil && answer[0] == 0 {
		return store.ErrNotOwner
	}
	return err
}

// textSize is room for a record's name and value of a usual length.
const textSize = 256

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
	client   redis.UniversalClient
	options  Options
	settings clientSettings
	compat   bool // records are shared with the Java original

	noFlags  atomic.Bool  // the server has rejected script flags, as Redis before 7.0 and Kvrocks do
	fastPath atomic.Int32 // whether the server supports the fast path; see fastPathUnknown

	hasSlotMap atomic.Bool // the cluster client has read the slot map at least once

	layout  layout                                         // in which the Store writes compact records, or noLayout
	recent  time.Duration                                  // recentLife, except in tests
	headers *headerCache                                   // nil with noLayout
	markers [slotCount / slotStride]atomic.Pointer[marker] // see markerFor

	copiedUntil atomic.Int64 // when the layout expires from the markers that copyMarker has written

	resets     neterr.ResetLimiter
	callPool   sync.Pool // holds zeroed *[]call buffers
	batchers   serverBatchers
	abandoned  abandonedClaims
	background batcher.Tasks
}

var (
	_ store.Store     = (*Store)(nil)
	_ store.Monitor   = (*Store)(nil)
	_ store.Inspector = (*Store)(nil)
)

// New returns a Store that uses client. You may share the client, and you close it.
// A client with default options works; see "Clients" in the package comment.
// New does no I/O and reports all mistakes in client and o at once. Use
// [Store.Check] to test the server.
func New(client redis.UniversalClient, o Options) (*Store, error) {
	o = o.withDefaults()
	l, err := settingsOf(client)
	if err == nil {
		err = l.validate()
	}
	if err := errors.Join(err, o.validate()); err != nil {
		return nil, fmt.Errorf("redisstore: %w", err)
	}
	s := &Store{client: client, options: o, settings: l.fitted(o.MinLease)}
	s.layout = layoutFor(o.Compact)
	s.recent = recentLife
	if s.layout != noLayout {
		s.headers = new(headerCache)
	}
	s.callPool.New = func() any { return new([]call) }
	s.batchers.fallback = s.newBatcher()
	s.batchers.byServer = map[string]*cmdBatcher{}
	return s, nil
}

// Wait blocks until the Store has no background work: calls whose callers have given up, and releases that
// wait for those calls. Call it before you close the client. It takes at most ReadTimeout plus MinLease / 3
// after the last call has returned, or after the deadline of a cancelled call. It also waits for calls that
// you make meanwhile. If ctx ends first, Wait returns its error.
func (s *Store) Wait(ctx context.Context) error { return s.background.Wait(ctx) }

// claimStates maps the first number in the reply of lua/claim.lua to a state. The number 0 means "not owner".
var claimStates = [...]store.State{
	1: store.Claimed, 2: store.Busy, 3: store.Done, 4: store.DeadLettered, 5: store.Corrupt,
}

// Claim asks for the keys, all in one round trip (one per server of a cluster). Claims
// of the same key are handled in their order. If the name of a record holds a value of
// another Redis type, the answer is Corrupt.
func (s *Store) Claim(ctx context.Context, claims []store.Claim) {
	doEach(ctx, s, claims, s.prepareClaim, func(r *store.Claim, c *call) {
		r.Result, r.Err = parseClaimResult(c.result())
	})
}

func (s *Store) prepareClaim(ctx context.Context, c *call, r *store.Claim) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("redisstore: claim: %w", err)
	}
	lease := r.Lease.Milliseconds()
	attemptRetention := r.AttemptRetention.Milliseconds()
	var text [bufferSize]byte
	name := s.appendName(text[:0], r.Key)
	value := c.setTarget(name, appendClaim(name, r.Owner, lease, attemptRetention))
	c.op = "claim"
	c.script = claimScript
	c.linger = r.Linger
	c.args = [3]int64{lease, attemptRetention}
	if r.NoTakeOver {
		c.args[2] = 1
	}
	if r.SameMessageOnly {
		c.args[2] += 2
	}
	c.fast = fastClaim(ctx, c.name, value, lease, attemptRetention)
	c.interpret = interpretClaim
	return nil
}

func parseClaimResult(answer []int64, err error) (store.ClaimResult, error) {
	switch {
	case err != nil && errorCode(err) == "WRONGTYPE":
		return store.ClaimResult{State: store.Corrupt}, nil
	case err != nil:
		return store.ClaimResult{}, err
	case answer[0] == 0:
		return store.ClaimResult{}, store.ErrNotOwner
	case answer[0] == 6:
		return store.ClaimResult{State: store.Busy, OtherMessage: true}, nil
	}
	v := store.ClaimResult{State: elementOrZero(claimStates[:], answer[0]), ExpiryRestored: answer[2] == 1}
	switch v.State {
	case store.Claimed:
		v.Attempt = int(answer[1])
		v.Runs = int(answer[2])
		v.ExpiryRestored = false
	case store.Busy:
		v.LeaseLeft = time.Duration(answer[1]) * time.Millisecond
	case store.Done:
		v.Fingerprint = fingerprintOf(answer[claimScript.replyLen:])
	}
	return v, nil
}

// completeResults maps the reply of lua/complete.lua to a CompleteResult.
var completeResults = [...]store.CompleteResult{
	1: store.Completed, 2: store.CompletedByOther, 3: store.Late, 4: store.Recreated, 5: store.Repaired,
}

// Settle ends the claims, all in one round trip (one per server of a cluster). On Redis 7.0 and later it works
// even when the server's memory is full. A Complete replaces a string that is not a record. A value of another
// Redis type stays, and Err is NotRetryable.
func (s *Store) Settle(ctx context.Context, settlements []store.Settlement) {
	doEach(ctx, s, settlements, s.prepareSettle, func(t *store.Settlement, c *call) {
		answer, err := c.result()
		t.Result = 0
		t.Err = err
		if t.End != store.Complete {
			t.Err = ownerError(answer, err)
		} else if err == nil {
			t.Result = elementOrZero(completeResults[:], answer[0])
		}
	})
}

func (s *Store) prepareSettle(ctx context.Context, c *call, t *store.Settlement) error {
	c.op = t.End.String()
	if err := t.Validate(); err != nil {
		return fmt.Errorf("redisstore: %s: %w", c.op, err)
	}
	switch t.End {
	case store.Complete:
		if !s.compat {
			c.fingerprint = t.Fingerprint
		}
		ms := t.Retention.Milliseconds()
		if s.layout != noLayout && t.Retention > s.recent && t.Retention <= maxCompactRetention {
			c.retention = ms
			ms = s.recent.Milliseconds()
		}
		var text [bufferSize]byte
		name := s.appendName(text[:0], t.Key)
		value := c.setTarget(name, appendDone(name, t.Owner, ms, c.fingerprint))
		c.script = completeScript
		c.args[0] = ms
		c.fast = fastComplete(ctx, c.name, value, ms)
		c.interpret = interpretComplete
		return nil
	case store.DeadLetter:
		c.script = deadLetterScript
		c.args[0] = t.Retention.Milliseconds()
	case store.Release:
		c.script = releaseScript
		if t.Ran {
			c.args[0] = 1
		}
	}
	c.name = s.name(t.Key)
	c.owner = t.Owner.String()
	return nil
}

// elementOrZero returns list[i], or the zero value if i, a result code from a Lua script, is out of range. A zero
// result makes the consumer have the message redelivered.
func elementOrZero[T any](list []T, i int64) (value T) {
	if 0 <= i && i < int64(len(list)) {
		value = list[i]
	}
	return value
}

// ownerError returns err, or ErrNotOwner if a script that checks the owner ID has returned 0.
func ownerError(answer []int64, err error) error {
	if err == nil && answer[0] == 0 {
		return store.ErrNotOwner
	}
	return err
}

// bufferSize is the size of a stack buffer that holds the key name and the value of a typical record.
const bufferSize = 256

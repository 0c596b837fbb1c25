package mysqlstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// The operations on a record. Error messages show these names.
const (
	opClaim    = "claim"
	opRenew    = "renew"
	opFence    = "fencing token"
	opTransact = "transact" // inserts a done record inside the user's transaction
)

// The operations that end a claim take their names from package store.
var opComplete, opRelease, opPark = store.Complete.String(), store.Release.String(), store.DeadLetter.String()

// call is one step of one record, and what came of it.
type call struct {
	op    string
	id    [sha256.Size]byte // of the key as it is stored
	parts store.Key         // as they are stored
	token store.Owner

	lease, horizon, keep int64         // in milliseconds
	ran                  bool          // for a release
	noTakeOver           bool          // for a claim
	patience             time.Duration // how long it may wait for others to go with it

	verdict    store.ClaimResult
	completion store.CompleteResult
	fence      int64
	err        error

	applied bool  // perhaps: a try failed in a way that leaves this open
	earlier error // of a try that was repeated, or nil
}

func (c *call) record() [sha256.Size]byte { return c.id }

func (s *Store) call(c *call, op string, k store.Key, t store.Owner) {
	c.op, c.token = op, t
	c.parts, c.id = s.stored(k)
}

// ask makes c a step that a caller asks for, unless invalid tells what is wrong with its
// arguments.
func (s *Store) ask(c *call, op string, k store.Key, t store.Owner, invalid error) {
	if invalid != nil {
		c.err = fmt.Errorf("mysqlstore: %s: %w", op, invalid)
		return
	}
	s.call(c, op, k, t)
}

// run makes the calls whose arguments are valid, and returns all with their answers. A
// single call travels with those of other callers; several go by themselves. So does a
// single renewal: read back with others after its brief lease, it would look lost.
func (s *Store) run(ctx context.Context, calls []call) []call {
	if len(calls) == 1 && calls[0].err == nil && calls[0].op != opRenew {
		return s.do(ctx, calls)
	}
	valid := make([]*call, 0, len(calls))
	for i := range calls {
		if calls[i].err == nil {
			valid = append(valid, &calls[i])
		}
	}
	s.doAll(ctx, valid)
	return calls
}

// do makes one call together with those of other callers, and repeats it when
// that is worth it.
func (s *Store) do(ctx context.Context, one []call) []call {
	for try := 0; ; try++ {
		one = s.once(ctx, one)
		if !one[0].again() || try == s.options.Retries || !batcher.Backoff(ctx, try, leastPause, mostPause) {
			return one
		}
	}
}

// once makes one try of a call that travels with others. If the caller leaves before it
// is back, the answer is in another call: the first one may still change.
func (s *Store) once(ctx context.Context, one []call) []call {
	c := &one[0]
	if err := ctx.Err(); err != nil {
		c.err = neterr.NotSent(err)
		return one
	}
	c.err = nil
	behind, err := s.line.Do(ctx, c, c.patience)
	if err == nil {
		return one
	}
	if behind == nil {
		err = neterr.NotSent(err)
	}
	return []call{{op: c.op, err: err, applied: c.applied, earlier: c.earlier}}
}

// doAll makes the calls of one caller together, apart from those of others.
func (s *Store) doAll(ctx context.Context, calls []*call) {
	for try := 0; len(calls) > 0; try++ {
		fail(calls, nil)
		leave, err := s.gate.enter(ctx)
		if err != nil {
			fail(calls, neterr.NotSent(err))
			return
		}
		s.exchange(ctx, calls)
		leave()
		calls = batcher.Filter(calls, (*call).again)
		if len(calls) > 0 && (try == s.options.Retries || !batcher.Backoff(ctx, try, leastPause, mostPause)) {
			return
		}
	}
}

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

// failure is the error of the call in the form that the contract asks for.
func (c *call) failure() error {
	if c.err == nil || c.err == store.ErrNotOwner || errors.Is(c.err, store.ErrInvalid) {
		return c.err
	}
	class, _ := classify(c.err)
	if c.applied && class == store.NotApplied {
		class = store.MaybeApplied
	}
	return &store.Error{Driver: "mysqlstore", Op: c.op, Class: class, Err: cause(c.err, c.earlier)}
}

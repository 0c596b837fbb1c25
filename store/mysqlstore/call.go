package mysqlstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// The operations on a record. Error messages show these names.
const (
	opClaim        = "claim"
	opRenew        = "renew"
	opFencingToken = "fencing token"
	opSaveSteps    = "save steps"
	opLoadSteps    = "load steps"
	opTransact     = "transact" // inserts a done record inside the user's transaction
)

// opComplete, opRelease and opDeadLetter are the names of the three operations that end a claim.
var (
	opComplete   = store.Complete.String()
	opRelease    = store.Release.String()
	opDeadLetter = store.DeadLetter.String()
)

// call is one operation on one record, such as a claim or a renewal, together with its result.
type call struct {
	op      string
	parts   store.Key // the key, with long parts hashed
	columns rowKey
	owner   store.Owner

	claim      store.Claim      // for a claim or a transaction: the request and its result
	settlement store.Settlement // for the end of a claim or a transaction: the request and its result
	steps      store.Steps      // for a save of steps
	err        error            // if it is not nil, the results above are not valid

	row               row         // the key's row, if the call has read it
	record            rule.Record // the record that the call writes
	contentionRetries int         // how many times the row has changed between the read and the write

	maybeWritten bool // a statement for several calls has changed some rows, perhaps this call's

	// Only the caller's goroutine uses these two, because it may give up while the batcher still has the call.
	maybeApplied bool  // a failed try may have changed the record
	earlierErr   error // the error of the last try that was retried, or nil
}

// rowKey holds the values of a row's key columns, in the order of layout.keyColumns. Our own table uses three.
type rowKey [4]string

func (c *call) key() rowKey { return c.columns }

func (s *Store) initCall(c *call, op string, k store.Key, t store.Owner) {
	c.op = op
	c.owner = t
	c.parts = s.boundedKey(k)
	c.columns = s.columnsOf(c.parts)
}

// initValidCall initializes a call if its arguments are valid. Otherwise it stores the validation error in the
// call, which is then not sent.
func (s *Store) initValidCall(c *call, op string, k store.Key, t store.Owner, invalid error) {
	if invalid != nil {
		c.err = fmt.Errorf("mysqlstore: %s: %w", op, invalid)
		return
	}
	s.initCall(c, op, k, t)
}

// run executes the valid calls and returns all calls with their results. A single call goes through the batcher, to
// share a statement with other callers. Several calls are sent directly. So is a renewal, which must not
// wait for other calls.
func (s *Store) run(ctx context.Context, calls []call) []call {
	if len(calls) == 1 && calls[0].err == nil && calls[0].op != opRenew {
		return s.doBatched(ctx, calls)
	}
	valid := make([]*call, 0, len(calls))
	for i := range calls {
		if calls[i].err == nil {
			valid = append(valid, &calls[i])
		}
	}
	s.doDirect(ctx, valid)
	return calls
}

// doBatched executes one call through the batcher and retries temporary failures.
func (s *Store) doBatched(ctx context.Context, one []call) []call {
	for try := 0; ; try++ {
		one = s.tryBatched(ctx, one)
		if !one[0].shouldRetry() || try == s.options.retries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return one
		}
	}
}

// tryBatched sends one call through the batcher once. If the caller gives up, it returns the error in a new
// call, because the batcher may still write to the original one.
func (s *Store) tryBatched(ctx context.Context, one []call) []call {
	c := &one[0]
	if err := ctx.Err(); err != nil {
		c.err = neterr.NotSent(err)
		return one
	}
	c.err = nil
	pending, err := s.batcher.Do(ctx, c, c.claim.Linger)
	if err == nil {
		return one
	}
	if pending == nil {
		err = neterr.NotSent(err)
	}
	return []call{{op: c.op, err: err, maybeApplied: c.maybeApplied, earlierErr: c.earlierErr}}
}

// doDirect executes the calls of one caller without the batcher and retries temporary failures. Either all of them are
// claims, or none is.
func (s *Store) doDirect(ctx context.Context, calls []*call) {
	for try := 0; len(calls) > 0; try++ {
		setErrors(calls, nil)
		slots := s.otherSlots
		if calls[0].op == opClaim {
			slots = s.claimSlots
		}
		release, err := slots.acquire(ctx)
		if err != nil {
			setErrors(calls, neterr.NotSent(err))
			return
		}
		s.execBatch(ctx, calls)
		release()
		calls = batcher.Filter(calls, (*call).shouldRetry)
		if len(calls) > 0 && (try == s.options.retries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff)) {
			return
		}
	}
}

// shouldRetry reports whether the last try failed with a temporary error. Call it after every try, because it also
// remembers whether a failed try may have changed the record.
func (c *call) shouldRetry() bool {
	if c.err == nil {
		return false
	}
	class, retry := classify(c.err)
	c.maybeApplied = c.maybeApplied || c.maybeWritten || class == store.MaybeApplied
	if retry {
		c.earlierErr = c.err
	}
	return retry
}

// lockedResult is the result of a claim that timed out waiting for a row lock. The remaining lease is a guess.
func lockedResult() store.ClaimResult {
	return store.ClaimResult{State: store.Busy, LeaseLeft: 2 * time.Second}
}

// setError stores the error of a statement that executed only this call. For a claim, a lock wait timeout
// becomes the result Busy.
func (c *call) setError(err error) {
	if c.op == opClaim && isLockTimeout(err) {
		c.claim.Result = lockedResult()
		err = nil
	}
	c.err = err
}

// resultOf returns the result of a call that has succeeded, and otherwise only its error.
func resultOf[T any](c *call, result T) (T, error) {
	if c.err != nil {
		var none T
		return none, c.storeError()
	}
	return result, nil
}

// storeError returns the call's error, wrapped in a classified [store.Error] unless it is ErrNotOwner or
// ErrInvalid.
func (c *call) storeError() error {
	if c.err == nil || c.err == store.ErrNotOwner || errors.Is(c.err, store.ErrInvalid) {
		return c.err
	}
	class, _ := classify(c.err)
	if c.maybeApplied && class == store.NotApplied {
		class = store.MaybeApplied
	}
	return &store.Error{Driver: "mysqlstore", Op: c.op, Class: class, Err: cause(c.err, c.earlierErr)}
}

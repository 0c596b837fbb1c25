package mysqlstore

import (
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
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
	contentionRetries int         // how many times the row changed between the read and the write

	maybeWritten bool // a statement for several calls has changed some rows, perhaps this call's

	// Only the caller's goroutine uses these two, because it may give up while the batcher still has the call.
	maybeApplied bool  // a failed try may have changed the record
	earlierErr   error // the error of the last try that was retried, or nil
}

// rowKey holds the values of a row's key columns, in the order of layout.keyColumns. Our own table uses three.
type rowKey [4]string

func (c *call) key() rowKey { return c.columns }

func (c *call) mayInsert() bool { return c.op == opClaim || c.op == opComplete || c.op == opTransact }

// decide applies the rule of the call's operation to its row, and sets the call's result and new record. If it returns
// true, the result holds only after the new record has been written. Without a row the time is 0, so the new record's
// expiry is relative to the time of its INSERT.
func (c *call) decide(f format) (changed bool) {
	old, now := c.row.record(f)
	if c.row.exists() {
		old.Steps = "not read" // The rules only keep or clear the steps, and sql/swap.sql does the same.
	}
	if c.row.hasSteps {
		old.Steps = store.NewSteps(1, "not read") // A version tells the rules that steps exist.
	}
	c.record = old
	switch c.op {
	case opClaim, opTransact:
		c.record.Claim(&c.claim, now)
		c.err = c.claim.Err
		if c.op == opTransact && c.claim.Result.State == store.Claimed {
			c.record.Settle(&c.settlement, now)
		}
	case opRenew:
		_, c.err = c.record.Renew(c.owner, now)
	case opFencingToken:
		_, c.err = c.record.NextFencingToken(c.owner, now)
	default:
		earlier := c.settlement.Result
		c.record.Settle(&c.settlement, now)
		c.err = c.settlement.Err
		if earlier != 0 && c.settlement.Result == store.Completed { // The call has found its own earlier write.
			c.settlement.Result = earlier
		}
	}
	return c.record != old
}

// shouldRetry reports whether the last try failed with a temporary error. Call it after every try, because it also
// remembers whether a failed try may have changed the record.
func (c *call) shouldRetry() bool {
	if c.err == nil {
		return false
	}
	class, retry := classify(c.err)
	c.maybeApplied = c.maybeApplied || c.maybeWritten || class == store.MaybeApplied
	if retry && (c.earlierErr == nil || !neterr.IsContext(c.err)) { // A timeout says less than any other error.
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
	if c.err == nil || errors.Is(c.err, store.ErrNotOwner) || errors.Is(c.err, store.ErrInvalid) {
		return c.err
	}
	class, _ := classify(c.err)
	if c.maybeApplied && class == store.NotApplied {
		class = store.MaybeApplied
	}
	return &store.Error{Driver: "mysqlstore", Op: c.op, Class: class, Err: cause(c.err, c.earlierErr)}
}

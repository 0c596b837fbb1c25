package mysqlstore

import (
	"context"
	"errors"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// maxContentionRetries is how many times a call may find that another consumer has changed the record between its read
// and its write. Then the call fails.
const maxContentionRetries = 32

var errContention = errors.New("others keep changing the record")

// claim executes claims. It first tries to insert their records, because most keys are new. If each of the last two
// batches had a key that already had a row, as during a replay, it reads first and so saves an INSERT that would fail.
func (s *Store) claim(ctx context.Context, calls []*call) {
	if len(calls) == 0 {
		return
	}
	pending := calls
	for _, c := range calls {
		c.row = row{}
	}
	if s.batchesWithRecords.Load() < 2 {
		pending = s.write(ctx, calls, maxRows)
	}
	s.readAndWrite(ctx, pending)
	if slices.ContainsFunc(calls, func(c *call) bool { return c.row.exists() }) {
		s.batchesWithRecords.Add(1)
	} else {
		s.batchesWithRecords.Store(0)
	}
}

// readAndWrite executes any calls except those that save or load steps: it reads their rows, decides, and writes. It
// repeats this for the calls whose rows have changed meanwhile. Each round writes smaller batches, so that a row that
// keeps failing does not fail the others.
func (s *Store) readAndWrite(ctx context.Context, calls []*call) {
	for size := maxRows; len(calls) > 0; size = max(size/2, 1) {
		slices.SortStableFunc(calls, s.compareKeys)
		calls = execChunks(ctx, calls, maxRows, func(ctx context.Context, calls []*call) ([]*call, error) {
			return calls, s.readRows(ctx, calls)
		})
		calls = s.write(ctx, calls, size)
	}
}

// write calls decide for each of the sorted calls, and writes the changed records, up to size in one statement. It
// returns the calls whose rows must be read again.
func (s *Store) write(ctx context.Context, calls []*call, size int) (pending []*call) {
	var writes, later []*call
	for _, c := range calls {
		switch {
		case len(writes) > 0 && writes[len(writes)-1].columns == c.columns: // Same key: read again after that write.
			later = append(later, c)
		case s.decide(c):
			writes = append(writes, c)
		}
	}
	return slices.Concat(
		execChunks(ctx, batcher.Filter(writes, func(c *call) bool { return !c.row.exists() }), size, s.insertOrSwap),
		execChunks(ctx, batcher.Filter(writes, func(c *call) bool { return c.row.exists() }), size, s.insertOrSwap),
		later)
}

// decide applies the rule of the call's operation to its row, and sets the call's result and new record. If it returns
// true, the result holds only after the new record has been written. Without a row the time is 0, so the new record's
// expiry is relative to the time of its INSERT.
func (s *Store) decide(c *call) (changed bool) {
	old, now := s.recordOf(&c.row)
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

// insertOrSwap writes the calls' new records: with an INSERT if none of the keys has a row, or with a compare-and-swap
// if all have one. If any row has changed since it was read, it returns all calls: repeating those that have succeeded
// does no harm.
func (s *Store) insertOrSwap(ctx context.Context, calls []*call) (pending []*call, err error) {
	if len(calls) > smallWrite && calls[0].op == opClaim {
		release, err := s.writeSlots.acquire(ctx)
		if err != nil {
			return nil, neterr.NotSent(err)
		}
		defer release()
	}
	pending, err = s.update(ctx, s.writeStatement(calls), calls)
	if errorNumber(err) == erDuplicate {
		pending = calls
	} else if err != nil {
		return nil, err
	}
	for _, c := range pending {
		c.contentionRetries++
		if c.contentionRetries%maxContentionRetries == 0 {
			c.err = errors.Join(errContention, err)
		}
	}
	return batcher.Filter(pending, func(c *call) bool { return c.err == nil }), nil
}

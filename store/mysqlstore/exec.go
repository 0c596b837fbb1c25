package mysqlstore

import (
	"context"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

const (
	maxRows            = 128 // the most rows that one statement handles
	maxSaves           = 16  // the most saves of steps in one statement, which then stays below 1 MiB
	maxConflictRetries = 8   // how often a statement is retried after a conflict; see isConflict
)

// executor passes each call of a batch to the part of the Store that handles its operation.
type executor struct {
	pool   *pool
	scopes scopeRegistry
	claims *claimWriter
	steps  *stepStore
}

// execBatch tries once to execute the calls, grouped by operation. Claims go last, so that a claim is not rejected for
// a key that another call in the same batch releases.
func (e *executor) execBatch(ctx context.Context, calls []*call) {
	release, err := e.pool.limiter.Load().AcquireConn(ctx)
	if err != nil {
		setErrors(calls, err)
		return
	}
	defer release()
	defer e.pool.repairConnections(ctx, calls)
	calls = e.scopes.register(ctx, calls)
	slices.SortStableFunc(calls, compareKeys)
	of := func(ops ...string) []*call {
		return batcher.Filter(calls, func(c *call) bool { return slices.Contains(ops, c.op) })
	}
	execChunks(ctx, of(opSaveSteps), maxSaves, e.steps.save)
	e.claims.readAndWrite(ctx, slices.Concat(
		execChunks(ctx, of(opRenew), maxRows, e.claims.renew),
		execChunks(ctx, of(opComplete), maxRows, e.claims.complete),
		of(opRelease, opDeadLetter, opFencingToken)))
	e.claims.claim(ctx, of(opClaim))
}

// compareKeys orders calls by the table's unique key. Statements that lock rows in the same order cannot
// deadlock with each other.
func compareKeys(a, b *call) int { return slices.Compare(a.columns[:], b.columns[:]) }

// execFunc executes one statement for the calls. It returns the calls that need another statement.
type execFunc func(ctx context.Context, calls []*call) (pending []*call, err error)

// execChunks executes the calls with up to size of them in each statement. It returns the calls that need another
// statement; each of the others has its result or its error.
//
// If a single row may have failed a statement, its calls are retried in halves, or one by one after a lock wait
// timeout, so that the other calls succeed. They also go one by one if the server rejects a multi-row statement.
func execChunks(ctx context.Context, calls []*call, size int, exec execFunc) (pending []*call) {
	for chunk := range slices.Chunk(calls, size) {
		left, err := exec(ctx, chunk)
		err = withoutKeys(err, chunk...)
		switch {
		case err == nil:
			pending = append(pending, left...)
		case len(chunk) == 1:
			chunk[0].setError(err)
		case (isLockTimeout(err) || isMultiRowRejection(err)) && ctx.Err() == nil:
			pending = append(pending, execChunks(ctx, chunk, 1, exec)...)
		case isRowError(err) && ctx.Err() == nil:
			pending = append(pending, execChunks(ctx, chunk, (len(chunk)+1)/2, exec)...)
		default:
			setErrors(chunk, err)
		}
	}
	return pending
}

func setErrors(calls []*call, err error) {
	for _, c := range calls {
		c.err = err
	}
}

package mysqlstore

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

const (
	maxRows            = 128 // the most rows that one statement handles
	maxSaves           = 16  // the most saves of steps in one statement, which then stays below 1 MiB
	maxDeadlockRetries = 8   // how often a statement is retried after a deadlock
)

// execBatch tries once to execute the calls, grouped by operation. Claims go last, so that a claim is not refused a
// key that another call of the same batch releases.
func (s *Store) execBatch(ctx context.Context, calls []*call) {
	defer s.repairConnections(ctx, calls)
	calls = s.registerScopes(ctx, calls)
	slices.SortStableFunc(calls, s.compareKeys)
	of := func(ops ...string) []*call {
		return batcher.Filter(calls, func(c *call) bool { return slices.Contains(ops, c.op) })
	}
	execChunks(ctx, of(opSaveSteps), maxSaves, s.saveSteps)
	s.readAndWrite(ctx, slices.Concat(
		execChunks(ctx, of(opRenew), maxRows, s.renew),
		execChunks(ctx, of(opComplete), maxRows, s.complete),
		of(opRelease, opDeadLetter, opFencingToken)))
	s.claim(ctx, of(opClaim))
}

// renew renews the calls' claims with one statement. It returns all calls if any row was not changed.
func (s *Store) renew(ctx context.Context, calls []*call) (pending []*call, err error) {
	return s.update(ctx, s.ownedStatement(s.statements.renew, calls...), calls)
}

// complete marks the calls' own claims as done with one statement. It returns all calls if any row was not changed.
func (s *Store) complete(ctx context.Context, calls []*call) (pending []*call, err error) {
	pending, err = s.update(ctx, s.completeStatement(calls), calls)
	if err == nil && pending == nil {
		for _, c := range calls {
			c.settlement.Result = store.Completed
		}
	}
	return pending, err
}

// update executes a statement that should change one row for each call. If it changes fewer, update returns all
// calls, because the server does not say which rows it has changed.
func (s *Store) update(ctx context.Context, q *statement, calls []*call) (pending []*call, err error) {
	var changed int64
	err = s.send(ctx, q, func(on sender) (err error) {
		changed, err = rowsAffected(on.exec(ctx))
		return err
	})
	if err != nil || changed == int64(len(calls)) {
		return nil, err
	}
	for _, c := range calls {
		c.maybeWritten = c.maybeWritten || changed > 0
	}
	return calls, nil
}

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// compareKeys orders calls by the table's unique key. Statements that lock rows in the same order cannot
// deadlock with each other.
func (s *Store) compareKeys(a, b *call) int { return slices.Compare(a.columns[:], b.columns[:]) }

// execFunc executes one statement for the calls. It returns the calls that need another statement.
type execFunc func(ctx context.Context, calls []*call) (pending []*call, err error)

// execChunks executes the calls with up to size of them in each statement. It returns the calls that need another
// statement; each of the others has its result or its error.
//
// If a single row may have failed a statement, its calls are retried in halves, or one by one after a lock wait
// timeout, so that the other calls succeed. They also go one by one if the server refuses the statement because of
// sql_safe_updates, which allows sql/swap.sql only for one row.
func execChunks(ctx context.Context, calls []*call, size int, exec execFunc) (pending []*call) {
	for chunk := range slices.Chunk(calls, size) {
		left, err := exec(ctx, chunk)
		err = withoutKeys(err, chunk...)
		switch {
		case err == nil:
			pending = append(pending, left...)
		case len(chunk) == 1:
			chunk[0].setError(err)
		case (isLockTimeout(err) || errorNumber(err) == erSafeUpdates) && ctx.Err() == nil:
			pending = append(pending, execChunks(ctx, chunk, 1, exec)...)
		case isRowError(err) && ctx.Err() == nil:
			pending = append(pending, execChunks(ctx, chunk, (len(chunk)+1)/2, exec)...)
		default:
			setErrors(chunk, err)
		}
	}
	return pending
}

// execute executes a statement and retries it after a deadlock.
func execute(ctx context.Context, conn *sql.Conn, text string) (result sql.Result, err error) {
	err = retryDeadlocks(ctx, func() (err error) {
		result, err = conn.ExecContext(ctx, text)
		return err
	})
	return result, err
}

func retryDeadlocks(ctx context.Context, execute func() error) error {
	for try := 0; ; try++ {
		err := execute()
		if !isDeadlock(err) || try == maxDeadlockRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return err
		}
	}
}

const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

func setErrors(calls []*call, err error) {
	for _, c := range calls {
		c.err = err
	}
}

// repairConnections fixes the session settings or closes idle connections if a call has failed
// because of its connection.
func (s *Store) repairConnections(ctx context.Context, calls []*call) {
	if slices.ContainsFunc(calls, func(c *call) bool { return isBadSession(c.err) }) {
		s.resetSessions(ctx)
	}
	if i := slices.IndexFunc(calls, func(c *call) bool { return c.err != nil && isConnectionError(c.err) }); i >= 0 {
		s.closeIdleConns(calls[i].err)
	} else if len(calls) > 0 && calls[0].err == nil {
		s.resets.Succeeded()
	}
}

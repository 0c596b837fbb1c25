package mysqlstore

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

const (
	maxRows            = 128 // the most rows that one statement handles
	maxSaves           = 16  // the most saves of steps in one statement, which then stays below 1 MiB
	maxDeadlockRetries = 8   // how often a statement is retried after a deadlock
)

// execBatch tries once to execute the calls. A single call uses its prepared statement, if it has one.
func (s *Store) execBatch(ctx context.Context, calls []*call) {
	if len(calls) == 1 {
		if stmt := s.prepare(ctx, calls[0]); stmt != nil {
			s.execPrepared(ctx, stmt, calls[0])
			s.repairConnections(ctx, calls)
			return
		}
	}
	s.execOnConn(ctx, calls)
	s.repairConnections(ctx, calls)
}

// execOnConn executes the calls on one connection, grouped by operation. Claims and completes go last, so that
// a claim is not refused a key that another call of the same batch releases.
func (s *Store) execOnConn(ctx context.Context, calls []*call) {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		setErrors(calls, s.noConn(err))
		return
	}
	defer conn.Close()
	slices.SortStableFunc(calls, s.compareKeys)
	for ran, fragments := range s.statements.release {
		releases := batcher.Filter(calls, func(c *call) bool { return c.op == opRelease && c.ran == (ran == 1) })
		s.execChunks(ctx, conn, releases, func(calls []*call) string { return s.ownedText(fragments, calls) })
	}
	s.execChunks(ctx, conn, batcher.Filter(calls, func(c *call) bool { return c.op == opRenew }),
		func(calls []*call) string { return s.ownedText(s.statements.renew, calls) })
	for saves := range slices.Chunk(batcher.Filter(calls, func(c *call) bool { return c.op == opSaveSteps }), maxSaves) {
		s.execOrSplit(ctx, conn, saves, s.saveStepsText)
	}
	for _, c := range calls {
		if c.op == opDeadLetter || c.op == opFencingToken {
			s.execOrSplit(ctx, conn, []*call{c}, s.singleRowUpdate)
		}
	}
	for _, c := range batcher.Filter(calls, (*call).shortLived) {
		s.execOrSplit(ctx, conn, []*call{c}, s.upsertText)
	}
	s.execChunks(ctx, conn, batcher.Filter(calls, func(c *call) bool {
		return (c.op == opClaim || c.op == opComplete) && !c.shortLived()
	}), s.upsertText)
}

// shortLived reports whether the call is a claim whose record expires within 10 seconds. Such a claim is sent alone:
// the results of a multi-row statement may need a SELECT, and the record could be gone by then.
func (c *call) shortLived() bool {
	const least = 10_000 // milliseconds; a statement times out sooner than this
	return c.op == opClaim && c.lease+c.attemptRetention < least
}

// compareKeys orders calls by the table's unique key. Statements that lock rows in the same order cannot
// deadlock with each other.
func (s *Store) compareKeys(a, b *call) int {
	if !s.compat() {
		return bytes.Compare(a.id[:], b.id[:])
	}
	for i, value := range s.keyValues(a) {
		if c := strings.Compare(value, s.keyValues(b)[i]); c != 0 {
			return c
		}
	}
	return 0
}

// singleRowUpdate returns the statement for one dead-letter call or one fencing-token call.
func (s *Store) singleRowUpdate(calls []*call) string {
	if calls[0].op == opFencingToken {
		return s.ownedText(s.statements.fencingToken, calls)
	}
	fragments, retention := s.statements.deadLetter, strconv.FormatInt(calls[0].retention, 10)
	return s.ownedText([]string{fragments[0] + retention + fragments[1] + retention + fragments[2], fragments[3]}, calls)
}

// execChunks executes calls of one operation, with up to maxRows calls in each statement.
func (s *Store) execChunks(ctx context.Context, conn *sql.Conn, calls []*call, statement func([]*call) string) {
	for chunk := range slices.Chunk(calls, maxRows) {
		s.execOrSplit(ctx, conn, chunk, statement)
	}
}

// execOrSplit executes the calls in one statement. If a single row may have failed the statement, the calls
// are retried in halves, or one by one after a lock wait timeout, so that the other calls succeed.
func (s *Store) execOrSplit(ctx context.Context, conn *sql.Conn, calls []*call, statement func([]*call) string) {
	err := withoutKeys(s.execStatement(ctx, conn, calls, statement), calls...)
	switch {
	case err == nil:
	case len(calls) == 1:
		calls[0].setError(err)
	case isLockTimeout(err) && ctx.Err() == nil:
		for _, c := range calls {
			s.execOrSplit(ctx, conn, []*call{c}, statement)
		}
	case isRowError(err) && ctx.Err() == nil:
		s.execOrSplit(ctx, conn, calls[:len(calls)/2], statement)
		s.execOrSplit(ctx, conn, calls[len(calls)/2:], statement)
	default:
		setErrors(calls, err)
	}
}

// lockedLeaseLeft is the remaining lease reported to a caller whose claim timed out waiting for a row lock. It is a
// guess, because the locked row cannot be read.
const lockedLeaseLeft = 2 * time.Second

// execStatement executes one statement and sets the results of its calls.
func (s *Store) execStatement(ctx context.Context, conn *sql.Conn, calls []*call, text func([]*call) string) error {
	if len(calls) > 1 && calls[0].op == opRelease {
		_, err := retryDeadlocks(ctx, func() (sql.Result, error) {
			return nil, s.execAndReadInTx(ctx, conn, calls, text(calls))
		})
		return err
	}
	result, err := execute(ctx, conn, text(calls))
	if err != nil {
		return err
	}
	return s.setResults(ctx, conn, result, calls...)
}

// execAndReadInTx executes a multi-row release and, in the same transaction, selects the rows to see which were
// released. Otherwise another consumer could claim a row in between, and its release would seem to have failed.
func (s *Store) execAndReadInTx(ctx context.Context, conn *sql.Conn, calls []*call, text string) error {
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() // This does nothing after the commit.
	if _, err := tx.ExecContext(ctx, text); err != nil {
		disableChainingIfNeeded(ctx, tx, err)
		return err
	}
	if err := s.readBack(ctx, tx, calls); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return errAfterWrite{err}
	}
	return nil
}

// execute executes a statement and retries it after a deadlock.
func execute(ctx context.Context, conn *sql.Conn, text string) (sql.Result, error) {
	return retryDeadlocks(ctx, func() (sql.Result, error) { return conn.ExecContext(ctx, text) })
}

func retryDeadlocks(ctx context.Context, execute func() (sql.Result, error)) (sql.Result, error) {
	for try := 0; ; try++ {
		result, err := execute()
		if !isDeadlock(err) || try == maxDeadlockRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return result, err
		}
	}
}

const minBackoff, maxBackoff = 2 * time.Millisecond, 250 * time.Millisecond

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

// errAfterWrite wraps an error of the SELECT or COMMIT that follows a successful write, which may thus be applied.
type errAfterWrite struct{ error }

func (e errAfterWrite) Unwrap() error { return e.error }

// errRecordGone means that a record expired or was deleted between a claim's write and the SELECT that fetches the
// claim's result. The claim is then retried.
var errRecordGone = errors.New("the record has expired or been removed meanwhile")

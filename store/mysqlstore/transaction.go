package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/txend"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// transaction is a user's transaction that also writes the record of a key.
type transaction struct {
	pool   *pool
	table  *table
	record call // the call that inserts the done record, or saves the steps
	tx     userTx

	shared bool // it belongs to a batchTransaction
}

// errRolledBack means that the server rolled back all or part of the transaction, but the handler returned
// nil.
var errRolledBack = errors.New("an error such as a deadlock or a lock wait timeout has ended the" +
	" transaction, but the handler returned nil: return the errors of your statements")

// checkHandler returns nil if the handler has succeeded, and its transaction can be committed. Otherwise it ends the
// transaction and returns the handler's failure or its own error. If the handler has ended the transaction itself, it
// adds an error of package txend.
func (x *transaction) checkHandler(ctx context.Context, failure error) error {
	if isReadOnly(failure) {
		x.rollback(ctx)
		x.pool.closeIdleConns(failure)
		return failure
	}
	ending, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
	defer cancel()
	blameless := failure != nil && x.serverRolledBack(ending, failure)
	open, err := x.tx.Release(ending)
	if ctx.Err() != nil && err != txwatch.ErrEnded {
		err = neterr.NotSent(ctx.Err()) // NotSent keeps the pool's idle connections open.
	}
	if failure == nil && err == nil && !open {
		err = x.checkOpen(ending)
	}
	if failure == nil && err == nil {
		return nil
	}
	isStep := x.record.op == opSaveSteps
	if failure == nil && !isStep && errorNumber(err) == erNoSavepoint && x.checkOpen(ending) == nil {
		// The handler has committed the record, so a rollback would lose what it has written after a BEGIN of its own.
		return txend.Join(x.tx.Commit(ending), txend.ErrCommitted)
	}
	x.rollback(ctx)
	var end error
	if !open {
		end = x.handlerEnd(ctx, err, blameless)
	}
	switch {
	case failure != nil, end == txend.ErrCommitted:
		return txend.Join(failure, end)
	case isStep && end == txend.ErrUnknown:
		return fmt.Errorf("mysqlstore: transact: %w: %w", store.ErrInvalid, end)
	}
	return x.pool.transactFailed(cmp.Or(end, err), store.NotApplied)
}

// serverRolledBack reports whether the handler has failed after an error such as a deadlock. The handler may have
// replaced that error by its own, so without a Connector it asks the server for the error of the last statement.
func (x *transaction) serverRolledBack(ctx context.Context, failure error) bool {
	if errorNumber(failure) == 0 && !x.tx.Watched() {
		var last mysql.MySQLError
		err := x.tx.SQL.QueryRowContext(ctx, "SHOW ERRORS").Scan(new(string), &last.Number, new(string))
		return err == nil && mayRollBack(&last)
	}
	return mayRollBack(failure)
}

// handlerEnd returns an error of package txend if the handler has ended the transaction, and otherwise nil. cause is
// the error of the check after the handler. If blameless is true, the server's rollback explains a missing savepoint.
func (x *transaction) handlerEnd(ctx context.Context, cause error, blameless bool) error {
	maybeCommitted := x.tx.MaybeCommitted()
	if maybeCommitted && x.record.op != opSaveSteps { // A step's own commit would not show in the record.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.pool.endTimeout)
		defer cancel()
		mine, err := x.committed(ctx, "")
		x.pool.closeIdleConns(err)
		if mine {
			return txend.ErrCommitted
		}
		maybeCommitted = err != nil
	}
	byCall := cause == txwatch.ErrEnded || errors.Is(cause, sql.ErrTxDone)
	switch {
	case byCall && !maybeCommitted:
		return txend.ErrRolledBack
	case byCall, errorNumber(cause) == erNoSavepoint && !blameless:
		return txend.ErrUnknown
	}
	return nil
}

// begin starts the transaction and calls setUp, which executes our own statements before the handler runs. If setUp
// fails, begin rolls back. After a deadlock or an unsafe session setting it then tries again.
func (x *transaction) begin(ctx context.Context, setUp func(context.Context) error) error {
	return x.retry(ctx, func() (err error) {
		x.tx, err = x.pool.beginUserTx(ctx)
		if err != nil {
			return err
		}
		err = setUp(ctx)
		if err != nil {
			disableChainingIfNeeded(ctx, x.tx.SQL, err)
			x.rollback(ctx)
		}
		return x.pool.checkTableLock(ctx, err)
	})
}

// retry calls do again after a deadlock or an unsafe session setting. Use it only before the handler has run.
func (x *transaction) retry(ctx context.Context, do func() error) error {
	for try := 0; ; try++ {
		err := do()
		if isBadSession(err) {
			x.pool.resetSessions(ctx)
		}
		temporary := isDeadlock(err) || isBadSession(err)
		if !temporary || try >= maxDeadlockRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return err
		}
	}
}

// write executes a statement in the transaction; stmt is its prepared form, or nil. It returns errContention
// if the statement changes no row.
func (x *transaction) write(ctx context.Context, q *statement, stmt *sql.Stmt) (err error) {
	var changed int64
	if stmt != nil {
		changed, err = rowsAffected(x.pool.observe(x.tx.SQL.StmtContext(ctx, stmt).ExecContext(ctx, q.args...)))
	}
	if stmt == nil || x.pool.prepared.refused(err) {
		changed, err = rowsAffected(x.pool.observe(x.tx.SQL.ExecContext(ctx, q.String())))
	}
	if err == nil && changed == 0 {
		return errContention
	}
	return err
}

// setSavepoint checks the session's settings and sets a savepoint, which exists for as long as the transaction does.
// Unlike a write to the record, a savepoint does not block renewals.
func (x *transaction) setSavepoint(ctx context.Context) error {
	if _, err := x.tx.SQL.ExecContext(ctx, "SELECT "+nowIfSafeSession); err != nil {
		return err
	}
	return x.tx.Guard(ctx, true)
}

// checkOpen verifies that the server has not rolled back the transaction, and with it the done record. It uses a
// locking read, so that proxies send it to the primary even if the transaction has ended.
func (x *transaction) checkOpen(ctx context.Context) error {
	if x.tx.Aborted() {
		return errRolledBack
	}
	if !x.tx.MaybeRolledBack() {
		return nil
	}
	found, err := x.hasWritten(ctx, x.tx.SQL, " FOR UPDATE")
	if err == nil && !found {
		return errRolledBack
	}
	return err
}

// commit commits the transaction. If the reply to COMMIT is lost, it reads the record to learn whether the
// commit happened.
func (x *transaction) commit(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return x.pool.transactFailed(err, store.NotApplied)
	}
	err := x.tx.Commit(ctx)
	if err == nil {
		return nil
	}
	if isReadOnly(err) { // The server has refused the commit and rolled back.
		return x.pool.transactFailed(err, store.NotApplied)
	}
	if x.record.op == opSaveSteps && x.record.steps == "" { // No record shows whether the commit happened.
		return x.pool.transactFailed(err, store.MaybeApplied)
	}
	x.pool.closeIdleConns(err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.pool.readBackTimeout)
	defer cancel()
	for try := 0; ; try++ {
		mine, errRead := x.committed(ctx, " LOCK IN SHARE MODE")
		switch {
		case errRead == nil && mine:
			return nil
		case errRead == nil && x.record.op == opSaveSteps: // Another owner may have taken over after the commit.
			return x.pool.transactFailed(err, store.MaybeApplied)
		case errRead == nil:
			return x.pool.transactFailed(err, store.NotApplied)
		}
		x.pool.closeIdleConns(errRead)
		if !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return x.pool.transactFailed(err, store.MaybeApplied)
		}
	}
}

// rollback rolls back with a timeout of its own, because ctx may have ended.
func (x *transaction) rollback(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.pool.endTimeout)
	defer cancel()
	x.tx.Rollback(ctx)
}

// endTimeout limits a commit or rollback, and readBackTimeout limits the check after a lost commit reply. The
// handler's context may have no deadline, so a lost reply would otherwise block until TCP gives up.
const (
	endTimeout      = 5 * time.Second
	readBackTimeout = 5 * time.Second
)

// committed does the check of hasWritten outside the transaction. With the locking clause LOCK IN SHARE MODE it first
// waits for the transaction to end on the server.
func (x *transaction) committed(ctx context.Context, lockingClause string) (bool, error) {
	return readFromPrimary(ctx, x.pool, func(conn *sql.Conn) (bool, error) {
		return x.hasWritten(ctx, conn, lockingClause)
	})
}

// hasWritten reports whether the record has the owner ID of this transaction, and is done or has its steps.
func (x *transaction) hasWritten(ctx context.Context, from sqlrows.Querier, lockingClause string) (bool, error) {
	q := newStatement("SELECT 1 FROM " + x.table.quotedName() + " WHERE ")
	x.table.addOwned(q, &x.record)
	if x.record.op == opSaveSteps {
		q.add(" AND data = ?", []byte(x.record.steps))
	} else {
		q.add(" AND status = 'CONSUMED'")
	}
	err := from.QueryRowContext(ctx, q.String()+lockingClause).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

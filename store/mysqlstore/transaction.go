package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/txcall"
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

	tx    *txwatch.Tx
	waits *lockWaits // those of the pool when the transaction began
}

// checkHandler returns nil if the handler has succeeded, and its transaction can be committed. Otherwise it ends the
// transaction and returns the handler's failure or its own error. If the handler has ended the transaction itself, it
// adds an error of package txend.
func (x *transaction) checkHandler(ctx context.Context, failure error) error {
	if isReadOnly(failure) {
		x.rollback(ctx)
		x.pool.closeIdleConns(failure)
		return failure
	}
	err := x.release(ctx)
	if failure == nil && err == nil && x.tx.MaybeRolledBack() { // A step never gets here, because it has a savepoint.
		err = x.checkRecord(ctx)
	}
	if failure == nil && err == nil {
		return nil
	}
	if failure == nil && !x.isStep() && errorNumber(err) == erNoSavepoint && x.checkRecord(ctx) == nil {
		// The savepoint is gone but the record is there, so a procedure has committed it. The key is done, and a rollback
		// would lose what the handler has written since.
		ctx, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
		defer cancel()
		return txend.Join(x.tx.Commit(ctx), txend.ErrCommitted)
	}
	x.rollback(ctx)
	end := x.handlerEnd(ctx, err)
	switch {
	case failure != nil, end == txend.ErrCommitted:
		return txend.Join(failure, end)
	case x.isStep() && end == txend.ErrUnknown:
		return fmt.Errorf("mysqlstore: transact: %w: %w", store.ErrInvalid, end)
	}
	return x.pool.transactFailed(cmp.Or(end, err), store.NotApplied)
}

// release returns an error if ctx has ended, or if the transaction is known to have ended inside the handler.
func (x *transaction) release(ctx context.Context) error {
	ending, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
	defer cancel()
	err := x.tx.Release(ending)
	if ctx.Err() != nil && err != txwatch.ErrEnded {
		return neterr.NotSent(ctx.Err()) // NotSent keeps the pool's idle connections open.
	}
	return err
}

// checkRecord returns an error if the done record is gone, because the server has rolled the transaction back. It uses
// a locking read, so that proxies send it to the primary even if the transaction has ended.
func (x *transaction) checkRecord(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, x.pool.endTimeout)
	defer cancel()
	found, err := x.hasWritten(ctx, x.tx.SQL, " FOR UPDATE")
	if err == nil && !found {
		return txwatch.ErrRolledBack
	}
	return err
}

// handlerEnd returns an error of package txend if the handler has ended the transaction, and otherwise nil. Call it
// after the rollback. cause is the error of release or checkRecord.
func (x *transaction) handlerEnd(ctx context.Context, cause error) error {
	maybeCommitted := x.tx.MaybeCommitted()
	if maybeCommitted && !x.isStep() { // A step's own commit would not show in the record.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.pool.endTimeout)
		defer cancel()
		mine, err := x.committed(ctx, "")
		x.pool.closeIdleConns(err)
		if mine {
			return txend.ErrCommitted
		}
		maybeCommitted = err != nil
	}
	endedDirectly := cause == txwatch.ErrEnded || errors.Is(cause, sql.ErrTxDone)
	switch {
	case endedDirectly && !maybeCommitted:
		return txend.ErrRolledBack
	case endedDirectly, errorNumber(cause) == erNoSavepoint:
		return txend.ErrUnknown
	}
	return nil
}

func (x *transaction) isStep() bool { return x.record.op == opSaveSteps }

// begin starts the transaction and calls setUp, which executes our own statements before the handler runs. If setUp
// fails, begin rolls back. After a deadlock or an unsafe session setting it then tries again.
func (x *transaction) begin(ctx context.Context, setUp func(context.Context) error) error {
	return x.retry(ctx, func() (err error) {
		x.waits, err = x.pool.knownLockWaits(ctx)
		if err != nil {
			return err
		}
		caller := txcall.From(ctx)
		x.tx, err = txwatch.Begin(ctx, x.pool.db, caller.Lease, caller.MaxConsumeTime)
		if errors.Is(err, txwatch.ErrNoConnector) {
			return err
		}
		if err != nil {
			return x.pool.noConn(err)
		}
		x.tx.EndAfter(&x.pool.failovers)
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

// writeRecords is write for the done records, which wait at most a second for a lock.
func (x *transaction) writeRecords(ctx context.Context, q *statement, stmt *sql.Stmt) error {
	if x.waits.perStatement {
		return x.write(ctx, newStatement(shortLockWaitsFor+q.String()), nil)
	}
	x.tx.SetLockWait(txwatch.ShortLockWait)
	return x.write(ctx, q, stmt)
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
	return x.tx.SetSavepoint(ctx)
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
	if x.isStep() && x.record.steps == "" { // No record shows whether the commit happened.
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
		case errRead == nil && x.isStep(): // Another owner may have taken over after the commit.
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
	if x.isStep() {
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

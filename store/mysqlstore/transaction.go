package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// transaction is a user's transaction that also writes the record of a key.
type transaction struct {
	pool   *pool
	table  *table
	record call // the call that inserts the done record, or saves the steps
	tx     userTx

	shared  bool // it belongs to a batchTransaction
	expired bool // it has inserted its records as expired; see batchTransaction
}

// errRolledBack means that the server rolled back all or part of the transaction, but the handler returned
// nil.
var errRolledBack = errors.New("a ROLLBACK, or an error such as a deadlock or a lock wait timeout, has ended the" +
	" transaction, but the handler returned nil: return the errors of your statements, and send no ROLLBACK")

// errCommitted means that the handler failed after it had committed the transaction, including the done
// record.
var errCommitted = errors.New("mysqlstore: the key is done although the handler failed, because the handler had" +
	" committed its transaction, with Commit or with a statement such as CREATE TABLE: remove that")

// abort rolls back after the handler has failed, and returns the handler's error. It adds errCommitted if the
// handler had already committed the transaction itself, which marked the key as done.
func (x *transaction) abort(ctx context.Context, failure error) error {
	x.rollback(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), x.pool.endTimeout)
	defer cancel()
	if isReadOnly(failure) {
		x.pool.closeIdleConns(failure)
		return failure
	}
	if x.record.op == opSaveSteps { // The steps are saved last, so the handler cannot have committed them.
		return failure
	}
	mine, err := x.committed(ctx, "")
	x.pool.closeIdleConns(err)
	if mine {
		return errors.Join(failure, errCommitted)
	}
	return failure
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
	_, err := x.tx.SQL.ExecContext(ctx, "SAVEPOINT dedup_step")
	return err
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

package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// Transact runs do in a transaction that also writes the record. Your tables must be
// reachable through the Store's pool, which needs one connection for each do that runs
// at the same time. Other claims of the key wait meanwhile, and get Busy after
// innodb_lock_wait_timeout.
//
// do must return the errors of its statements. If it hides a deadlock, after which the
// server has undone the transaction, Transact still notices and commits nothing. For
// this it reads the record again before the commit; with a [Connector] it does so only
// after an error, which saves time.
//
// do must not end the transaction itself. If it does, it gets an error, and with a
// Connector nothing is committed. A statement that commits, such as CREATE TABLE, cannot
// be undone: if do fails after one, the error says that the key is done already.
func (s *Store) Transact(ctx context.Context, r store.TxRequest,
	do func(ctx context.Context, tx *sql.Tx, attempt int) error) (store.ClaimResult, error) {
	if err := r.Validate(); err != nil {
		return store.ClaimResult{}, fmt.Errorf("mysqlstore: transact: %w", err)
	}
	x := &transaction{store: s}
	s.initCall(&x.record, opTransact, r.Key, r.Owner)
	x.record.retention = r.Retention.Milliseconds()
	s.prepare(ctx, &x.record) // Preparing needs a connection, and the pool may have only one.
	v, err := x.begin(ctx, x.insert)
	if err != nil {
		return store.ClaimResult{}, s.transactFailed(withoutKeys(err, &x.record), store.NotApplied)
	}
	defer x.rollback(ctx) // This does nothing after the commit.
	if v.State != store.Claimed {
		return v, nil
	}
	if err := do(ctx, x.tx, v.Attempt); err != nil {
		return v, x.abort(ctx, err)
	}
	ending, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	if err := x.complete(ending); err != nil && !errors.Is(err, sql.ErrTxDone) { // commit handles ErrTxDone.
		x.rollback(ctx)
		return v, s.transactFailed(err, store.NotApplied)
	}
	return v, x.commit(ending)
}

// transaction is a user's transaction that also writes the record of a key.
type transaction struct {
	store    *Store
	record   call // the call that inserts the done record, or saves the steps
	tx       *sql.Tx
	state    *txState
	inserted bool // the key had no record, so a done record was inserted at the start
}

// errRolledBack means that the server rolled back all or part of the transaction, but the handler returned
// nil.
var errRolledBack = errors.New("an error such as a deadlock or a lock wait timeout has ended the transaction, and the" +
	" handler did not return it: return the errors of your statements")

// errEnded means that the handler committed or rolled back the transaction itself.
var errEnded = errors.New("the handler has ended the transaction itself: remove its Commit or Rollback," +
	" and return nil or an error")

// errCommitted means that the handler failed after it had committed the transaction, including the done
// record.
var errCommitted = errors.New("mysqlstore: the key is done although the handler failed, because the handler had" +
	" committed its transaction, with Commit or with a statement such as CREATE TABLE: remove that")

// abort rolls back after the handler has failed, and returns the handler's error. It adds errCommitted if the
// handler had already committed the transaction itself, which marked the key as done.
func (x *transaction) abort(ctx context.Context, failure error) error {
	x.rollback(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	if isReadOnly(failure) {
		x.store.closeIdleConns(failure)
		return failure
	}
	if x.record.op == opSaveSteps { // The steps are saved last, so the handler cannot have committed them.
		return failure
	}
	mine, err := x.committed(ctx, "")
	x.store.closeIdleConns(err)
	if mine {
		return errors.Join(failure, errCommitted)
	}
	return failure
}

// begin starts the transaction and calls first in it. Transact first tries to insert a done record, because most
// keys are new. If the key has a record, begin starts a new transaction for the claim: the failed INSERT holds a
// shared lock on the row, and two such transactions would deadlock. Deadlocks are retried here, because the
// handler has not run yet.
func (x *transaction) begin(ctx context.Context,
	first func(context.Context) (store.ClaimResult, error)) (v store.ClaimResult, err error) {
	for try := 0; ; try++ {
		x.state = new(txState)
		x.tx, err = x.store.db.BeginTx(context.WithValue(ctx, txStateKey{}, x.state), nil)
		if err != nil {
			return v, x.store.noConn(err)
		}
		v, err = first(ctx)
		if err == nil {
			return v, nil
		}
		if ctx.Err() != nil && x.record.op == opTransact {
			err = fmt.Errorf("%w: another transaction may have locked the record; set innodb_lock_wait_timeout below"+
				" the deadline of this call", err)
		}
		disableChainingIfNeeded(ctx, x.tx, err)
		x.rollback(ctx)
		if errorNumber(err) == erDuplicate && x.inserted {
			x.store.prepare(ctx, &call{op: opClaim})
			x.store.prepare(ctx, &call{op: opComplete})
			first, x.inserted = x.claim, false
			continue
		}
		if isBadSession(err) {
			x.store.resetSessions(ctx)
		}
		temporary := isDeadlock(err) || isBadSession(err)
		if !temporary || try >= maxDeadlockRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return v, err
		}
	}
}

// insert inserts a done record. It fails with a duplicate-key error if the key already has a record.
func (x *transaction) insert(ctx context.Context) (v store.ClaimResult, err error) {
	x.inserted = true
	_, err = x.execute(ctx, &x.record, func() string {
		return x.store.statements.upsert[0] + string(x.store.appendRow(nil, &x.record, nowIfSafeSession))
	})
	if isLockTimeout(err) {
		return store.ClaimResult{State: store.Busy, LeaseLeft: lockedLeaseLeft}, nil
	}
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, err
}

// claim claims a key that already has a record, inside the transaction.
func (x *transaction) claim(ctx context.Context) (store.ClaimResult, error) {
	if _, err := x.tx.ExecContext(ctx, disableChaining); err != nil {
		return store.ClaimResult{}, err
	}
	claim := x.record
	claim.op, claim.retention = opClaim, 0
	claim.lease, claim.attemptRetention = time.Minute.Milliseconds(), time.Minute.Milliseconds() // never committed
	err := x.write(ctx, &claim, x.store.upsertText)
	return claim.claimResult, err
}

// complete verifies that the server has not rolled the transaction back, and then marks the record as done. It
// checks first, because after a rollback the write would be committed on its own.
func (x *transaction) complete(ctx context.Context) error {
	if x.state.aborted.Load() {
		return errRolledBack
	}
	if x.state.maybeRolledBack() {
		found, err := x.ownsRow(ctx, x.tx, " FOR UPDATE")
		if err != nil {
			return err
		}
		if !found {
			return errRolledBack
		}
	}
	if x.inserted {
		return nil
	}
	complete := x.record
	complete.op = opComplete
	if err := x.write(ctx, &complete, x.store.upsertText); err != nil {
		return err
	}
	if complete.completeResult != store.Completed {
		return errRolledBack
	}
	return nil
}

// write executes the call inside the transaction and sets its result.
func (x *transaction) write(ctx context.Context, c *call, text func([]*call) string) error {
	result, err := x.execute(ctx, c, func() string { return text([]*call{c}) })
	if err == nil {
		err = x.store.setResults(ctx, x.tx, result, c)
	}
	if err != nil {
		c.setError(err)
	}
	return c.err
}

// execute executes the call with its prepared statement if there is one, and otherwise as SQL text.
func (x *transaction) execute(ctx context.Context, c *call, text func() string) (sql.Result, error) {
	if stmt := x.store.prepare(ctx, c); stmt != nil {
		result, err := x.tx.StmtContext(ctx, stmt).ExecContext(ctx, x.store.preparedArgs(c)...)
		if !isPrepareRefused(err) {
			return result, err
		}
		x.store.disablePreparedIfRefused(c.op, err) // Nothing was executed, so the SQL text can be sent.
	}
	return x.tx.ExecContext(ctx, text())
}

// commit commits the transaction. If the reply to COMMIT is lost, it reads the record to learn whether the
// commit happened.
func (x *transaction) commit(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return x.store.transactFailed(err, store.NotApplied)
	}
	err := x.sendCommit(ctx)
	if err == nil {
		return nil
	}
	if isReadOnly(err) { // The server has refused the commit and rolled back.
		return x.store.transactFailed(err, store.NotApplied)
	}
	x.store.closeIdleConns(err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readBackTimeout)
	defer cancel()
	for try := 0; ; try++ {
		mine, errRead := x.committed(ctx, " LOCK IN SHARE MODE")
		switch {
		case errRead == nil && mine:
			return nil
		case errRead == nil && x.record.op == opSaveSteps: // Another owner may have taken over after the commit.
			return x.store.transactFailed(err, store.MaybeApplied)
		case errRead == nil:
			return x.store.transactFailed(err, store.NotApplied)
		}
		x.store.closeIdleConns(errRead)
		if !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return x.store.transactFailed(err, store.MaybeApplied)
		}
	}
}

// sendCommit sends COMMIT so that it can time out, although sql.Tx.Commit takes no context. A connection from
// [Connector] gets the context through txState; on other connections COMMIT is sent with ExecContext.
func (x *transaction) sendCommit(ctx context.Context) error {
	if x.state.watched.Load() {
		x.state.endCtx.Store(&ctx)
		return x.tx.Commit()
	}
	_, err := x.tx.ExecContext(ctx, "COMMIT")
	_ = x.tx.Rollback() // This only returns the connection to the pool.
	return err
}

// rollback sends ROLLBACK with a timeout. If the timeout passes, the driver closes the connection, and the
// server rolls back by itself.
func (x *transaction) rollback(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
	defer cancel()
	x.state.endCtx.Store(&ctx)
	if !x.state.watched.Load() {
		_, _ = x.tx.ExecContext(ctx, "ROLLBACK")
	}
	_ = x.tx.Rollback()
}

// endTimeout limits a commit or rollback, and readBackTimeout limits the check after a lost commit reply. The
// handler's context may have no deadline, so a lost reply would otherwise block until TCP gives up.
const endTimeout, readBackTimeout = 5 * time.Second, 5 * time.Second

// committed reports whether the record has the owner ID of this transaction, and is done or has its steps. With the
// locking clause LOCK IN SHARE MODE it first waits for the transaction to end on the server.
func (x *transaction) committed(ctx context.Context, lockingClause string) (bool, error) {
	written := " AND status = 'CONSUMED'"
	if x.record.op == opSaveSteps {
		written = string(appendHex([]byte(" AND note = "), x.record.steps))
	}
	return readFromPrimary(ctx, x.store, func(conn *sql.Conn) (bool, error) {
		return x.ownsRow(ctx, conn, written+lockingClause)
	})
}

// ownsRow reports whether the record exists with the owner ID of this transaction.
// The suffix is appended to the WHERE clause of the query.
func (x *transaction) ownsRow(ctx context.Context, from sqlrows.Querier, suffix string) (bool, error) {
	text := x.store.appendOwned([]byte("SELECT 1 FROM "+x.store.table()+" WHERE "), []*call{&x.record})
	err := from.QueryRowContext(ctx, string(text)+suffix).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

// transactFailed wraps the error of a transaction in a [store.Error] of the given class, or of the class
// NotRetryable if the error is known to be permanent.
func (s *Store) transactFailed(err error, class store.ErrorClass) error {
	s.closeIdleConns(err)
	if errors.Is(err, sql.ErrTxDone) {
		err = errEnded
	}
	if known, _ := classify(err); known == store.NotRetryable {
		class = known
	}
	if err == store.ErrNotOwner {
		return err
	}
	return &store.Error{Driver: "mysqlstore", Op: "transact", Class: class, Err: cause(err, nil)}
}

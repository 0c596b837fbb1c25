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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// Transact runs do in a transaction that also writes the record. Your tables must be
// reachable through the Store's pool, which needs one connection for each do that runs
// at the same time, and two more for other calls. With a smaller pool, transactions wait
// for each other. Other claims of the key wait while do runs, and get Busy after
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
	release, err := s.txLimiter.Load().acquire(ctx, s.db)
	if err != nil {
		return store.ClaimResult{}, s.transactFailed(err, store.NotApplied)
	}
	defer release()
	x := &transaction{store: s}
	s.initCall(&x.record, opTransact, r.Key, r.Owner)
	x.record.claim = store.Claim{Owner: r.Owner, Lease: r.Retention, AttemptRetention: r.Retention} // only for decide
	x.record.settlement = store.Settlement{
		Owner: r.Owner, End: store.Complete, Retention: r.Retention, Fingerprint: r.Fingerprint,
	}
	if len(s.registerScopes(ctx, []*call{&x.record})) == 0 {
		return store.ClaimResult{}, s.transactFailed(x.record.err, store.NotApplied)
	}
	v, err := x.beginWithRecord(ctx)
	if err != nil {
		return store.ClaimResult{}, s.transactFailed(withoutKeys(err, &x.record), store.NotApplied)
	}
	if v.State != store.Claimed {
		return v, nil
	}
	defer x.rollback(ctx) // This does nothing after the commit.
	if err := do(ctx, x.tx.SQL, v.Attempt); err != nil {
		return v, x.abort(ctx, err)
	}
	ending, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	if err := x.checkOpen(ending); err != nil && !errors.Is(err, sql.ErrTxDone) { // commit handles ErrTxDone.
		x.rollback(ctx)
		return v, s.transactFailed(err, store.NotApplied)
	}
	return v, x.commit(ending)
}

// transaction is a user's transaction that also writes the record of a key.
type transaction struct {
	store  *Store
	record call // the call that inserts the done record, or saves the steps
	tx     *txwatch.Tx
}

// errRolledBack means that the server rolled back all or part of the transaction, but the handler returned
// nil.
var errRolledBack = errors.New("an error such as a deadlock or a lock wait timeout has ended the transaction, and the" +
	" handler did not return it: return the errors of your statements")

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

// beginWithRecord starts the transaction and writes the done record in it, if the result is Claimed. Otherwise it
// leaves no transaction open.
//
// It first tries to insert the record, because most keys are new. If the key has a row, it reads the row outside the
// transaction: the failed INSERT holds a shared lock, so two such transactions would deadlock, and reading a row that
// was just deleted would lock its gap against new keys while the handler runs.
func (x *transaction) beginWithRecord(ctx context.Context) (store.ClaimResult, error) {
	s := x.store
	c := &x.record
	for range maxContentionRetries {
		s.decide(c)
		if c.err != nil || c.claim.Result.State != store.Claimed {
			c.claim.Result.ExpiryRestored = false // The restored expiry is not written here.
			return c.claim.Result, c.err
		}
		q := s.writeStatement([]*call{c})
		s.prepared.get(ctx, s.db, q) // Preparing needs a connection, and the pool may have only one.
		err := x.begin(ctx, func(ctx context.Context) error { return x.write(ctx, q) })
		if err == nil {
			return c.claim.Result, nil
		}
		if err == errContention || errorNumber(err) == erDuplicate {
			err = x.retry(ctx, func() error { return s.readRows(ctx, []*call{c}) })
		}
		switch {
		case isLockTimeout(err):
			return lockedResult(), nil
		case err != nil && ctx.Err() != nil:
			return store.ClaimResult{}, fmt.Errorf("%w: another transaction may have locked the record;"+
				" set innodb_lock_wait_timeout below the deadline of this call", err)
		case err != nil:
			return store.ClaimResult{}, err
		}
	}
	return store.ClaimResult{}, errContention
}

// begin starts the transaction and calls first in it. If first fails, the transaction is rolled back.
func (x *transaction) begin(ctx context.Context, first func(context.Context) error) error {
	return x.retry(ctx, func() (err error) {
		x.tx, err = txwatch.Begin(ctx, x.store.db)
		if err != nil {
			return x.store.noConn(err)
		}
		err = first(ctx)
		if err != nil {
			disableChainingIfNeeded(ctx, x.tx.SQL, err)
			x.rollback(ctx)
		}
		return err
	})
}

// retry calls do again after a deadlock or an unsafe session setting. Use it only before the handler has run.
func (x *transaction) retry(ctx context.Context, do func() error) error {
	for try := 0; ; try++ {
		err := do()
		if isBadSession(err) {
			x.store.resetSessions(ctx)
		}
		temporary := isDeadlock(err) || isBadSession(err)
		if !temporary || try >= maxDeadlockRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return err
		}
	}
}

// write executes a statement in the transaction. It returns errContention if the statement changes no row.
func (x *transaction) write(ctx context.Context, q *statement) (err error) {
	var changed int64
	stmt := x.store.prepared.get(ctx, nil, q)
	if stmt != nil {
		changed, err = rowsAffected(x.tx.SQL.StmtContext(ctx, stmt).ExecContext(ctx, q.args...))
	}
	if stmt == nil || x.store.prepared.refused(err) {
		changed, err = rowsAffected(x.tx.SQL.ExecContext(ctx, q.String()))
	}
	if err == nil && changed == 0 {
		return errContention
	}
	return err
}

// checkOpen verifies that the server has not rolled back the transaction, and with it the done record.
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
		return x.store.transactFailed(err, store.NotApplied)
	}
	err := x.tx.Commit(ctx)
	if err == nil {
		return nil
	}
	if isReadOnly(err) { // The server has refused the commit and rolled back.
		return x.store.transactFailed(err, store.NotApplied)
	}
	if x.record.op == opSaveSteps && x.record.steps == "" { // No record shows whether the commit happened.
		return x.store.transactFailed(err, store.MaybeApplied)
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

// rollback rolls back with a timeout of its own, because ctx may have ended.
func (x *transaction) rollback(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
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
	return readFromPrimary(ctx, x.store, func(conn *sql.Conn) (bool, error) {
		return x.hasWritten(ctx, conn, lockingClause)
	})
}

// hasWritten reports whether the record has the owner ID of this transaction, and is done or has its steps.
func (x *transaction) hasWritten(ctx context.Context, from sqlrows.Querier, lockingClause string) (bool, error) {
	q := newStatement("SELECT 1 FROM " + x.store.table() + " WHERE ")
	x.store.addOwned(q, &x.record)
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

// transactFailed wraps the error of a transaction in a [store.Error] of the given class. NotApplied becomes
// NotRetryable if the error is known to be permanent.
func (s *Store) transactFailed(err error, class store.ErrorClass) error {
	s.closeIdleConns(err)
	if errors.Is(err, sql.ErrTxDone) {
		err = txwatch.ErrEnded
	}
	if known, _ := classify(err); known == store.NotRetryable && class == store.NotApplied {
		class = known
	}
	if err == store.ErrNotOwner || errors.Is(err, store.ErrInvalid) {
		return err
	}
	return &store.Error{Driver: "mysqlstore", Op: "transact", Class: class, Err: cause(err, nil)}
}

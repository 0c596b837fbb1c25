package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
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
	s.call(&x.record, opTransact, r.Key, r.Owner)
	x.record.keep = r.Retention.Milliseconds()
	v, err := x.begin(ctx)
	if err != nil {
		return store.ClaimResult{}, s.transactFailed(withoutKeys(err, &x.record), store.NotApplied)
	}
	defer x.rollback(ctx) // does nothing after the commit
	if v.State != store.Claimed {
		return v, nil
	}
	if err := do(ctx, x.tx, v.Attempt); err != nil {
		return v, x.takeBack(ctx, err)
	}
	ending, cancel := context.WithTimeout(ctx, endTime)
	defer cancel()
	if err := x.complete(ending); err != nil && !errors.Is(err, sql.ErrTxDone) { // which commit looks into
		x.rollback(ctx)
		return v, s.transactFailed(err, store.NotApplied)
	}
	return v, x.commit(ending)
}

// transaction is one that the record of a key is part of.
type transaction struct {
	store  *Store
	record call // says done; its op is opTransact
	tx     *sql.Tx
	watch  *watch
	fresh  bool // there was no record: the new one says done already
}

// errUndone is a transaction whose record has gone, or a part of it.
var errUndone = errors.New("an error such as a deadlock or a lock wait timeout has ended the transaction, and the" +
	" callback did not return it: return the errors of your statements")

// errEnded is a transaction that its callback has ended.
var errEnded = errors.New("the callback has ended the transaction itself: remove its Commit or Rollback," +
	" and return nil or an error")

// errCommitted is what is left of a callback that has failed after such an end.
var errCommitted = errors.New("mysqlstore: the key is done although the callback failed, because the callback had" +
	" committed its transaction, with Commit or with a statement such as CREATE TABLE: remove that")

// takeBack rolls back because the callback has failed, and returns its error.
func (x *transaction) takeBack(ctx context.Context, failure error) error {
	x.rollback(ctx)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTime)
	defer cancel()
	if readOnly(failure) {
		x.store.reconnect(failure)
		return failure
	}
	mine, err := x.committed(ctx, "")
	x.store.reconnect(err)
	if mine {
		return errors.Join(failure, errCommitted)
	}
	return failure
}

// begin begins a transaction that claims. Nearly always there is no record: one
// that says done is inserted at once. Otherwise the transaction is begun again,
// because a refused INSERT keeps the row locked for readers, and two of them would
// deadlock. Before the callback has run a deadlock can be repeated.
func (x *transaction) begin(ctx context.Context) (v store.ClaimResult, err error) {
	x.store.prepared(ctx, &x.record) // before it is on a connection, of which there may be one
	claim := x.insert
	for try := 0; ; try++ {
		x.watch = new(watch)
		x.tx, err = x.store.db.BeginTx(context.WithValue(ctx, watchKey{}, x.watch), nil)
		if err != nil {
			return v, x.store.noConn(err)
		}
		v, err = claim(ctx)
		if err == nil {
			return v, nil
		}
		if ctx.Err() != nil {
			err = fmt.Errorf("%w: another transaction may have locked the record; set innodb_lock_wait_timeout below"+
				" the deadline of this call", err)
		}
		unchain(ctx, x.tx, err)
		x.rollback(ctx)
		if number(err) == erDuplicate && x.fresh {
			x.store.prepared(ctx, &call{op: opClaim})
			x.store.prepared(ctx, &call{op: opComplete})
			claim, x.fresh = x.claim, false
			continue
		}
		if unfit(err) {
			x.store.refit(ctx)
		}
		if !deadlock(err) && !unfit(err) || try >= deadlocks || !batcher.Backoff(ctx, try, leastPause, mostPause) {
			return v, err
		}
	}
}

// insert makes a record that says done.
func (x *transaction) insert(ctx context.Context) (v store.ClaimResult, err error) {
	x.fresh = true
	_, err = x.execute(ctx, &x.record, func() string {
		return x.store.texts.upsert[0] + string(x.store.appendRow(nil, &x.record, keptNow))
	})
	if lockTimeout(err) {
		return store.ClaimResult{State: store.Busy, LeaseLeft: lockedLeft}, nil
	}
	return store.ClaimResult{State: store.Claimed, Attempt: 1}, err
}

// claim takes over a record if it may.
func (x *transaction) claim(ctx context.Context) (store.ClaimResult, error) {
	if _, err := x.tx.ExecContext(ctx, unchained); err != nil {
		return store.ClaimResult{}, err
	}
	claim := x.record
	claim.op, claim.keep = opClaim, 0
	claim.lease, claim.horizon = time.Minute.Milliseconds(), time.Minute.Milliseconds() // which nobody ever sees
	err := x.upsert(ctx, &claim)
	return claim.verdict, err
}

// complete finds out whether everything is still there that the transaction has
// written, and has the record say done. It looks before it writes: where the server
// has undone the transaction what is written would be committed by itself.
func (x *transaction) complete(ctx context.Context) error {
	if x.watch.over.Load() {
		return errUndone
	}
	if x.watch.doubtful() {
		found, err := x.ownsRow(ctx, x.tx, " FOR UPDATE")
		if err != nil {
			return err
		}
		if !found {
			return errUndone
		}
	}
	if x.fresh {
		return nil
	}
	complete := x.record
	complete.op = opComplete
	if err := x.upsert(ctx, &complete); err != nil {
		return err
	}
	if complete.completion != store.Completed {
		return errUndone
	}
	return nil
}

// upsert makes a claim or a complete in the transaction.
func (x *transaction) upsert(ctx context.Context, c *call) error {
	result, err := x.execute(ctx, c, func() string { return x.store.upsert([]*call{c}) })
	if err == nil {
		err = x.store.answer(ctx, x.tx, result, c)
	}
	if err != nil {
		c.failed(err)
	}
	return c.err
}

// execute executes the prepared statement of c, or else its text.
func (x *transaction) execute(ctx context.Context, c *call, text func() string) (sql.Result, error) {
	if stmt := x.store.prepared(ctx, c); stmt != nil {
		result, err := x.tx.StmtContext(ctx, stmt).ExecContext(ctx, x.store.loneArgs(c)...)
		if !neverPrepares(err) {
			return result, err
		}
		x.store.unprepared(c.op, err) // nothing was executed
	}
	return x.tx.ExecContext(ctx, text())
}

// commit commits. When the answer is lost the record tells what has happened.
func (x *transaction) commit(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return x.store.transactFailed(err, store.NotApplied)
	}
	err := x.end(ctx)
	if err == nil {
		return nil
	}
	if readOnly(err) { // the server has refused the commit and rolled back
		return x.store.transactFailed(err, store.NotApplied)
	}
	x.store.reconnect(err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readBackTime)
	defer cancel()
	for try := 0; ; try++ {
		mine, errRead := x.committed(ctx, " LOCK IN SHARE MODE")
		switch {
		case errRead == nil && mine:
			return nil
		case errRead == nil:
			return x.store.transactFailed(err, store.NotApplied)
		}
		x.store.reconnect(errRead)
		if !batcher.Backoff(ctx, try, leastPause, mostPause) {
			return x.store.transactFailed(err, store.MaybeApplied)
		}
	}
}

// end sends COMMIT under ctx. Commit of package sql has no context, and a
// connection that does not give it one needs a Rollback to be free.
func (x *transaction) end(ctx context.Context) error {
	if x.watch.told.Load() {
		x.watch.ending.Store(&ctx)
		return x.tx.Commit()
	}
	_, err := x.tx.ExecContext(ctx, "COMMIT")
	_ = x.tx.Rollback() // ends the connection's part in it, whatever has become of that
	return err
}

// rollback sends ROLLBACK, as end sends COMMIT. The server does it by itself, too,
// when the connection is closed because that takes too long.
func (x *transaction) rollback(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTime)
	defer cancel()
	x.watch.ending.Store(&ctx)
	if !x.watch.told.Load() {
		_, _ = x.tx.ExecContext(ctx, "ROLLBACK")
	}
	_ = x.tx.Rollback()
}

// How long the end of a transaction may take, and how long it is looked for when
// its answer was lost. The callback's context may have no end, and then a lost reply
// would not be noticed before the network gives up.
const endTime, readBackTime = 5 * time.Second, 5 * time.Second

// committed reports whether the record is done and has the owner ID of this transaction. With the
// locking clause LOCK IN SHARE MODE it first waits for the transaction to end on the server.
func (x *transaction) committed(ctx context.Context, lockingClause string) (bool, error) {
	return reading(ctx, x.store, func(conn *sql.Conn) (bool, error) {
		return x.ownsRow(ctx, conn, " AND status = 'CONSUMED'"+lockingClause)
	})
}

// ownsRow reports whether the record exists with the owner ID of this transaction.
// The suffix is appended to the WHERE clause of the query.
func (x *transaction) ownsRow(ctx context.Context, from querier, suffix string) (bool, error) {
	text := x.store.appendOwned([]byte("SELECT 1 FROM "+x.store.table()+" WHERE "), []*call{&x.record})
	err := from.QueryRowContext(ctx, string(text)+suffix).Scan(new(int))
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

// transactFailed is the error of a transaction, of this class unless what the
// server said is known to be permanent.
func (s *Store) transactFailed(err error, class store.ErrorClass) error {
	s.reconnect(err)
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

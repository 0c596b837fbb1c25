// Package txwatch wraps the MySQL driver to watch transactions in which a user's handler runs. It notices errors that
// the handler ignores, rejects the handler's own Commit, and lets COMMIT and ROLLBACK time out. It also makes the
// server end the transaction of an unreachable client, and sets the timeouts of the store's own statements.
//
// Open the pool with [Connector], and start a transaction with [Begin]. The tests here use a fake driver; those of
// package mysqlstore cause real deadlocks and timeouts on a server.
package txwatch

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrNoConnector is returned for a transaction that does not go through [Connector].
var ErrNoConnector = fmt.Errorf("mysqlstore: %w: transactions need mysqlstore.Connector; use mysqlstore.Open, or open"+
	" the pool with sql.OpenDB(mysqlstore.Connector(c)), where c comes directly from mysql.NewConnector,"+
	" and apply any other driver wrappers to the result", store.ErrInvalid)

// ErrEnded means that the handler committed or rolled back the transaction itself.
var ErrEnded = errors.New("the handler ended the transaction itself; remove its Commit or Rollback call" +
	" and return nil or an error")

// ErrRolledBack means that the server has rolled back all or part of the transaction.
var ErrRolledBack = errors.New("an error such as a deadlock or a lock wait timeout aborted the" +
	" transaction, but the handler returned nil; return statement errors from the handler")

// Tx is a transaction that remembers whether any of its statements has failed.
type Tx struct {
	// SQL executes the statements. End the transaction with the methods of Tx, not with those of SQL.
	SQL *sql.Tx

	idleTimeout int64        // the session's wait_timeout during the transaction, in seconds
	aliveUntil  time.Time    // when the keep-alive statements end
	lockWait    atomic.Int32 // a LockWait
	ownRowLock  atomic.Int64 // see OwnRowLockTimeout; in seconds

	watched         atomic.Bool // the connection comes from Connector and reports errors here
	maybeRolledBack atomic.Bool // see MaybeRolledBack
	aborted         atomic.Bool // an error such as a deadlock has rolled back all or part of the transaction

	guarded      atomic.Bool // Guard was called, and Release was not
	shared       atomic.Bool // several messages share the transaction
	hasSavepoint atomic.Bool
	sentUnknown  atomic.Bool // a statement whose effect on the transaction is unknown was sent
	rejected     atomic.Bool // the handler's Commit, or a statement that ends the transaction, was rejected
	done         atomic.Bool // database/sql has ended the transaction

	unprobed         effect      // the latest statement's effect if it needs a probe; guarded by the connection's mutex
	endedByStatement atomic.Bool // the probe after such a statement has found no transaction

	overwritten values // what our statements have overwritten since the handler's; guarded by the connection's mutex

	rows atomic.Pointer[watchedRows] // the result that the driver is still reading, or nil

	failovers atomic.Pointer[Failovers] // see EndAfter
	cancels   []context.CancelCauseFunc // free the contexts of queries at the end; guarded by the connection's mutex

	endCtx atomic.Pointer[context.Context] // the context for COMMIT or ROLLBACK; nil before Tx.Commit or Tx.Rollback
}

// txKey is the context key under which Begin passes the Tx through database/sql to the connection.
type txKey struct{}

// Begin starts a transaction. As with [sql.DB.BeginTx], it is rolled back when ctx is done. The server also rolls it
// back if it receives nothing from this process for idleTimeout, which is rounded up to whole seconds. The connection
// is kept alive for maxTime. Begin returns [ErrNoConnector] if db does not use [Connector].
func Begin(ctx context.Context, db *sql.DB, idleTimeout, maxTime time.Duration) (_ *Tx, err error) {
	t := &Tx{idleTimeout: wholeSeconds(idleTimeout), aliveUntil: time.Now().Add(maxTime), overwritten: rowCount}
	t.SQL, err = db.BeginTx(context.WithValue(ctx, txKey{}, t), nil)
	if err != nil {
		return nil, err
	}
	if !t.watched.Load() {
		_ = t.SQL.Rollback() // The transaction is empty.
		return nil, ErrNoConnector
	}
	return t, nil
}

// SetLockWait sets how long subsequent statements wait for a lock. The default is [OwnLockWait].
func (t *Tx) SetLockWait(w LockWait) { t.lockWait.Store(int32(w)) }

// OwnRowLockTimeout returns how long a statement with [OwnLockWait] waits for a row, or 0 before the first statement.
func (t *Tx) OwnRowLockTimeout() time.Duration {
	return time.Duration(t.ownRowLock.Load()) * time.Second
}

// The savepoint exists for as long as the transaction does.
const (
	setSavepoint     = "SAVEPOINT dedup_handler"
	releaseSavepoint = "RELEASE SAVEPOINT dedup_handler"
)

// The savepoint of watchedConn.probe is released immediately.
const (
	setProbe     = "SAVEPOINT dedup_probe"
	releaseProbe = "RELEASE SAVEPOINT dedup_probe"
)

// IsNoSavepoint reports whether err is the server's error for a missing savepoint.
func IsNoSavepoint(err error) bool { return errors.Is(err, errNoSavepoint) }

var errNoSavepoint = &mysql.MySQLError{Number: 1305}

// SetSavepoint makes [Tx.Release] always check with the server whether the transaction is still open.
func (t *Tx) SetSavepoint(ctx context.Context) error {
	_, err := t.SQL.ExecContext(ctx, setSavepoint)
	t.hasSavepoint.Store(err == nil)
	return err
}

// Guard prepares the transaction for a handler. The connection then rejects statements that end the transaction, and
// sets a savepoint before the first one that might end it. After each of those it checks whether a transaction is open.
func (t *Tx) Guard() { t.guarded.Store(true) }

// GuardShared prepares the transaction for a batch handler. The connection then rejects any statement
// that might end the transaction. After such a rejection, it treats the transaction as rolled back.
func (t *Tx) GuardShared() { t.shared.Store(true) }

func (t *Tx) hasHandler() bool { return t.guarded.Load() || t.shared.Load() }

// Release ends the effect of Guard, and returns an error if the transaction is known to have ended: [ErrEnded],
// [sql.ErrTxDone], [ErrRolledBack], or the server's error for a missing savepoint. It first discards rows that the
// handler has left open, because they may contain an error such as a deadlock.
func (t *Tx) Release(ctx context.Context) error {
	if rows := t.rows.Load(); rows != nil {
		rows.discard()
	}
	t.guarded.Store(false)
	switch {
	case t.rejected.Load():
		return ErrEnded
	case t.done.Load():
		return sql.ErrTxDone
	case t.aborted.Load():
		return ErrRolledBack
	case !t.hasSavepoint.Load():
		return nil
	}
	if _, err := t.SQL.ExecContext(ctx, releaseSavepoint); err != nil {
		return err
	}
	t.sentUnknown.Store(false) // The savepoint has proved that no statement has committed.
	return nil
}

// MaybeRolledBack reports whether a statement has failed, or a savepoint was set. If Group Replication has rolled a
// transaction back because of a conflict, a savepoint can silently start it again, without its earlier writes.
func (t *Tx) MaybeRolledBack() bool { return t.maybeRolledBack.Load() }

// MaybeCommitted reports whether the handler has sent a statement that can commit, such as CALL, and Release could not
// confirm that the transaction is open.
func (t *Tx) MaybeCommitted() bool { return t.sentUnknown.Load() }

// EndedByStatement reports whether no transaction was open right after such a statement.
func (t *Tx) EndedByStatement() bool { return t.endedByStatement.Load() }

// Commit sends COMMIT and waits for the reply until ctx ends, although sql.Tx.Commit takes no context. It returns
// [ErrRolledBack] instead if an error has rolled back all or part of the transaction.
func (t *Tx) Commit(ctx context.Context) error {
	t.endCtx.Store(&ctx)
	return t.SQL.Commit()
}

// Rollback sends ROLLBACK, unless the transaction has ended. It returns no error: if ctx ends before the reply, the
// driver closes the connection, and the server rolls back automatically.
func (t *Tx) Rollback(ctx context.Context) {
	t.endCtx.Store(&ctx)
	_ = t.SQL.Rollback()
}

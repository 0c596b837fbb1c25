// Package txwatch wraps the MySQL driver to watch transactions in which a user's handler runs. It notices errors that
// the handler ignores, refuses the handler's own Commit, and lets COMMIT and ROLLBACK time out.
//
// Open the pool with [Connector], and start a transaction with [Begin]. Begin also works on other pools, but then sees
// no errors. The tests here use a fake driver; those of package mysqlstore cause real deadlocks on a server.
package txwatch

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
)

// ErrEnded means that the handler committed or rolled back the transaction itself.
var ErrEnded = errors.New("the handler has ended the transaction itself: remove its Commit or Rollback," +
	" and return nil or an error")

// Tx is a transaction that remembers whether any of its statements has failed.
type Tx struct {
	// SQL executes the statements. End the transaction with the methods of Tx, not with those of SQL.
	SQL *sql.Tx

	watched atomic.Bool // the connection comes from Connector and reports errors here
	failed  atomic.Bool // a statement failed or could not be watched, so a rollback is possible
	aborted atomic.Bool // an error such as a deadlock has rolled back all or part of the transaction

	guarded      atomic.Bool // Guard was called, and Release was not
	hasSavepoint atomic.Bool
	sentUnknown  atomic.Bool // a statement whose effect on the transaction is unknown was sent
	refused      atomic.Bool // the handler's Commit, or a statement that ends the transaction, was refused
	done         atomic.Bool // database/sql has ended the transaction

	shared  atomic.Bool                     // several messages share the transaction
	restore atomic.Pointer[string]          // the statement of RestoreWith, or nil
	endCtx  atomic.Pointer[context.Context] // the context for COMMIT or ROLLBACK; nil before Tx.Commit or Tx.Rollback
}

// txKey is the context key under which Begin passes the Tx through database/sql to the connection.
type txKey struct{}

// Beginner is a [sql.DB] or a [sql.Conn].
type Beginner interface {
	BeginTx(ctx context.Context, o *sql.TxOptions) (*sql.Tx, error)
}

// Begin starts a transaction. As with [sql.DB.BeginTx], the end of ctx rolls it back.
func Begin(ctx context.Context, db Beginner) (_ *Tx, err error) {
	t := new(Tx)
	t.SQL, err = db.BeginTx(context.WithValue(ctx, txKey{}, t), nil)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// Watched reports whether the transaction's connection comes from [Connector].
func (t *Tx) Watched() bool { return t.watched.Load() }

// Aborted reports whether the connection has seen an error, such as a deadlock, that rolls back all or part of a
// transaction.
func (t *Tx) Aborted() bool { return t.aborted.Load() }

// MaybeRolledBack reports whether the server may have rolled the transaction back. It is false only if the connection
// has seen every statement succeed. Use Guard for statements that can roll back without an error.
func (t *Tx) MaybeRolledBack() bool { return !t.Watched() || t.failed.Load() }

// The savepoint exists for as long as the transaction does.
const (
	setSavepoint     = "SAVEPOINT dedup_handler"
	releaseSavepoint = "RELEASE SAVEPOINT dedup_handler"
)

// Guard prepares the transaction for a handler. A watched connection then refuses statements that end the transaction,
// and sets a savepoint before the first one that might end it. Guard sets the savepoint at once if the connection
// cannot see every statement, or if alwaysCheck is true.
func (t *Tx) Guard(ctx context.Context, alwaysCheck bool) (err error) {
	if alwaysCheck || t.MaybeRolledBack() {
		_, err = t.SQL.ExecContext(ctx, setSavepoint)
		t.hasSavepoint.Store(err == nil)
	}
	t.guarded.Store(true)
	return err
}

// Release ends the effect of Guard. It reports whether the server has confirmed that the transaction is still open.
// If it is not, the error is [ErrEnded], [sql.ErrTxDone] or the server's error for a missing savepoint.
func (t *Tx) Release(ctx context.Context) (confirmed bool, err error) {
	t.guarded.Store(false)
	switch {
	case t.refused.Load():
		return false, ErrEnded
	case t.done.Load():
		return false, sql.ErrTxDone
	case t.Aborted(), !t.hasSavepoint.Load():
		return false, nil
	}
	_, err = t.SQL.ExecContext(ctx, releaseSavepoint)
	return err == nil, err
}

// MaybeCommitted reports whether the handler could have committed something since Guard.
func (t *Tx) MaybeCommitted() bool { return !t.Watched() || t.sentUnknown.Load() }

// Commit sends COMMIT and waits for the reply until ctx ends, although sql.Tx.Commit takes no context.
func (t *Tx) Commit(ctx context.Context) error {
	if t.Watched() {
		t.endCtx.Store(&ctx)
		return t.SQL.Commit()
	}
	_, err := t.SQL.ExecContext(ctx, "COMMIT")
	_ = t.SQL.Rollback() // This only returns the connection to the pool.
	return err
}

// Rollback sends ROLLBACK, unless the transaction has ended. It returns no error: if ctx ends before the reply, the
// driver closes the connection, and the server rolls back by itself.
func (t *Tx) Rollback(ctx context.Context) {
	t.endCtx.Store(&ctx)
	if !t.Watched() {
		_, _ = t.SQL.ExecContext(ctx, "ROLLBACK")
	}
	_ = t.SQL.Rollback()
}

package sqlitestore

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"

	"modernc.org/sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/txend"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// userTx is a transaction in which a handler runs. SQLite turns any commit of the handler into a rollback. This
// includes a write after the transaction has ended, which would otherwise be committed on its own.
type userTx struct {
	*sql.Tx
	conn    *sql.Conn
	release func() // lets the next transaction take a connection

	forbidden atomic.Bool // commits on conn are refused
	refused   atomic.Bool // a commit was refused
}

var errNoCommitHook = fmt.Errorf("%w: the driver of db cannot stop a handler's commit: for transactions, open db"+
	` with the driver "sqlite" of modernc.org/sqlite; a wrapper must embed driver.Conn or have a method Raw`,
	store.ErrInvalid)

// beginLocked begins a transaction and takes the database's write lock, with a DELETE that matches no row. Without
// the lock, a transaction that first reads could not write after another connection's commit.
func (s *Store) beginLocked(ctx context.Context) (*userTx, error) {
	release, err := s.limiter.AcquireTx(ctx)
	if err != nil {
		return nil, err
	}
	s.queue.yield()
	conn, err := s.db.Conn(ctx)
	if err != nil {
		release()
		return nil, err
	}
	t := &userTx{conn: conn, release: release}
	err = conn.Raw(t.forbidCommits)
	if err == nil {
		t.Tx, err = conn.BeginTx(ctx, nil)
	}
	if err == nil {
		err = s.retryWhileBusy(ctx, func() error {
			_, err := t.ExecContext(ctx, s.withTable(`DELETE FROM dedup_record WHERE application = x''`))
			return err
		})
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

// forbidCommits sets the commit hook of a driver's connection. The hook stays after close, and then allows all commits.
func (t *userTx) forbidCommits(driverConn any) error {
	switch c := driverConn.(type) {
	case sqlite.HookRegisterer:
		t.forbidden.Store(true)
		c.RegisterCommitHook(func() (refuse int32) {
			if !t.forbidden.Load() {
				return 0
			}
			t.refused.Store(true)
			return 1
		})
		return nil
	case interface{ Raw() driver.Conn }:
		return t.forbidCommits(c.Raw())
	}
	if inner := connField(driverConn); inner != nil {
		return t.forbidCommits(inner)
	}
	return errNoCommitHook
}

// connField returns the field Conn of a struct, or nil. A wrapper has that field if it embeds driver.Conn.
func connField(wrapper any) any {
	v := reflect.Indirect(reflect.ValueOf(wrapper))
	if v.Kind() != reflect.Struct {
		return nil
	}
	if field := v.FieldByName("Conn"); field.IsValid() {
		return field.Interface()
	}
	return nil
}

// run calls a handler. It returns nil if the handler has succeeded and the transaction is still open, which a savepoint
// shows. If SQLite itself has rolled back and the handler has then failed, run returns only the handler's error.
func (t *userTx) run(ctx context.Context, op string, handler func() error) error {
	if _, err := t.ExecContext(ctx, `SAVEPOINT dedup_handler`); err != nil {
		return storeError(op, classify(err), err)
	}
	failure := handler()
	_, err := t.ExecContext(ctx, `RELEASE dedup_handler`)
	endedByCall := errors.Is(err, sql.ErrTxDone) && ctx.Err() == nil // The end of ctx causes ErrTxDone, too.
	switch {
	case t.refused.Load(), endedByCall, failure == nil && resultCode(err) == codeError:
		return txend.Join(cmp.Or(failure, storeError(op, store.NotApplied, txend.ErrRolledBack)), txend.ErrRolledBack)
	case failure == nil && err != nil:
		return storeError(op, classify(err), err)
	}
	return failure
}

// Commit commits, and returns the connection to the pool.
func (t *userTx) Commit() error {
	defer t.close()
	t.forbidden.Store(false)
	return t.Tx.Commit()
}

// close rolls back, unless the transaction has ended, and returns the connection to the pool.
func (t *userTx) close() {
	if t.Tx != nil {
		_ = t.Rollback() // It fails if the transaction has ended.
	}
	t.forbidden.Store(false)
	_ = t.conn.Close() // It fails only if the connection is closed already.
	t.release()
}

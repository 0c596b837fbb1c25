package mysqlstore

import (
	"context"
	"database/sql"
	"errors"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// The server must end the lock waits of our statements. A deadline only closes the client's side of the connection:
// the statement goes on waiting, while the pool opens another connection, until the server has too many. So if the
// pool has long lock timeouts, we shorten them before our statements and restore them afterwards. The session keeps
// the old values in variables, because they can differ between connections.
const (
	shortenLockWaits = "SET @dedup_row_wait = @@innodb_lock_wait_timeout, @dedup_table_wait = @@lock_wait_timeout," +
		" SESSION innodb_lock_wait_timeout = 1, SESSION lock_wait_timeout = 1"
	restoreLockWaits = "SET SESSION innodb_lock_wait_timeout = @dedup_row_wait," +
		" SESSION lock_wait_timeout = @dedup_table_wait"
)

// hasLongLockWaits reports whether the pool's connections wait for a lock for more than a second. It asks the server
// at the first call, and again after the idle connections were closed.
func (p *pool) hasLongLockWaits(ctx context.Context) (bool, error) {
	if known := p.longLockWaits.Load(); known != nil {
		return *known, nil
	}
	var long bool
	// FOR UPDATE makes proxies ask the primary.
	const query = "SELECT @@innodb_lock_wait_timeout > 1 OR @@lock_wait_timeout > 1 FOR UPDATE"
	if err := p.db.QueryRowContext(ctx, query).Scan(&long); err != nil {
		return false, p.noConn(err)
	}
	p.longLockWaits.Store(&long)
	return long, nil
}

// withConn calls use with a connection that waits at most a second for each lock.
func (p *pool) withConn(ctx context.Context, use func(*sql.Conn) error) error {
	long, err := p.hasLongLockWaits(ctx)
	if err != nil {
		return err
	}
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return p.noConn(err)
	}
	defer conn.Close()
	if !long {
		return use(conn)
	}
	if _, err := conn.ExecContext(ctx, shortenLockWaits); err != nil {
		discard(conn) // Its settings are unknown.
		return noConnection{err}
	}
	defer restoreOrDiscard(ctx, conn)
	return use(conn)
}

// restoreOrDiscard restores the lock timeouts of a connection. If that fails, it closes the connection.
func restoreOrDiscard(ctx context.Context, conn *sql.Conn) {
	if _, err := conn.ExecContext(ctx, restoreLockWaits); err != nil {
		discard(conn)
	}
}

var errTableLocked = errors.New("the table of records is locked, for example by a backup, LOCK TABLES or ALTER TABLE:" +
	" look for that session in SHOW PROCESSLIST")

// checkTableLock returns errTableLocked in place of a lock wait timeout if the whole table is locked. That is an outage
// and not a busy key, but the server reports both with the same error. The failed statement must already have returned
// its connection to the pool.
func (p *pool) checkTableLock(ctx context.Context, err error) error {
	if !isLockTimeout(err) {
		return err
	}
	errProbe := p.withConn(ctx, func(conn *sql.Conn) error {
		_, err := conn.ExecContext(ctx, p.tableLockProbe)
		return err
	})
	switch {
	case isLockTimeout(errProbe):
		return errTableLocked
	case errProbe != nil:
		return noConnection{errProbe} // Neither statement has changed anything.
	}
	return err
}

// userTx is a transaction in which our statements have short lock timeouts, and the handler's have those of the pool.
type userTx struct {
	*txwatch.Tx

	// These fields are used only if the pool has long lock timeouts.
	conn   *sql.Conn                        // nil after it has been returned to the pool
	cancel func()                           // makes database/sql roll the transaction back
	repair func(context.Context, *sql.Conn) // restores the timeouts or discards conn; nil if they are unchanged
}

// beginUserTx starts a transaction. If the pool has long lock timeouts, cancelling ctx rolls it back only during BEGIN
// and runHandler. Otherwise database/sql could return the connection to the pool before its timeouts are restored.
func (p *pool) beginUserTx(ctx context.Context) (userTx, error) {
	long, err := p.hasLongLockWaits(ctx)
	if err != nil {
		return userTx{}, err
	}
	if !long {
		tx, err := txwatch.Begin(ctx, p.db)
		if err != nil {
			return userTx{}, p.noConn(err)
		}
		return userTx{Tx: tx}, nil
	}
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return userTx{}, p.noConn(err)
	}
	txCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	tx, err := txwatch.Begin(txCtx, conn)
	if !stop() {
		go conn.Close() // Close may wait for the rollback by database/sql, which has no deadline.
		return userTx{}, noConnection{ctx.Err()}
	}
	t := userTx{Tx: tx, conn: conn, cancel: cancel}
	if err != nil {
		t.release(ctx)
		return userTx{}, noConnection{err}
	}
	return t, nil
}

// withShortLockWaits calls execute, whose statements wait at most a second for each lock. After an error the caller
// must roll back.
func (t *userTx) withShortLockWaits(ctx context.Context, execute func() error) error {
	if t.conn == nil {
		return execute()
	}
	t.repair = func(_ context.Context, conn *sql.Conn) { discard(conn) }
	if _, err := t.SQL.ExecContext(ctx, shortenLockWaits); err != nil {
		return err
	}
	t.repair = restoreOrDiscard
	if err := execute(); err != nil {
		return err
	}
	if _, err := t.SQL.ExecContext(ctx, restoreLockWaits); err != nil {
		return err
	}
	t.repair = nil
	return nil
}

// runHandler calls handler. If ctx ends meanwhile, the transaction is rolled back and its connection returns to the
// pool, even if the handler never returns.
func (t *userTx) runHandler(ctx context.Context, handler func() error) error {
	conn := t.conn
	if conn == nil {
		return handler()
	}
	stop := context.AfterFunc(ctx, func() {
		t.cancel()
		_ = conn.Close() // It fails only if the connection is closed already.
	})
	defer func() {
		if !stop() {
			t.conn = nil
		}
	}()
	return handler()
}

// Commit commits and returns the connection to the pool.
func (t *userTx) Commit(ctx context.Context) error {
	defer t.release(ctx)
	return t.Tx.Commit(ctx)
}

// Rollback rolls back and returns the connection to the pool, unless the transaction has ended.
func (t *userTx) Rollback(ctx context.Context) {
	defer t.release(ctx)
	t.Tx.Rollback(ctx)
}

func (t *userTx) release(ctx context.Context) {
	if t.conn == nil {
		return
	}
	t.cancel()
	if t.repair != nil {
		t.repair(ctx, t.conn)
	}
	_ = t.conn.Close() // It fails only if the connection is closed already.
	t.conn = nil
}

package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// lockTimeouts are the seconds for which a session waits for a lock on a row and on a table.
//
// The server must end the lock waits of our statements. A deadline only closes the client's side of the connection:
// the statement goes on waiting, while the pool opens another connection, until the server has too many. So if the
// pool has long lock timeouts, we shorten them before our statements and restore them afterwards.
//
// We read the old values each time, because they can differ between connections. Saving them in user variables would
// need one round trip less, but ProxySQL then refuses the service's own queries that it would send to a replica.
type lockTimeouts struct{ row, table int64 }

var shortenLockWaits = lockTimeouts{row: 1, table: 1}.setStatement()

func (l lockTimeouts) setStatement() string {
	return fmt.Sprintf("SET innodb_lock_wait_timeout = %d, lock_wait_timeout = %d", l.row, l.table)
}

func readLockTimeouts(ctx context.Context, from sqlrows.Querier) (l lockTimeouts, err error) {
	// FOR UPDATE makes proxies ask the primary.
	const query = "SELECT @@innodb_lock_wait_timeout, @@lock_wait_timeout FOR UPDATE"
	err = from.QueryRowContext(ctx, query).Scan(&l.row, &l.table)
	return l, err
}

// hasLongLockWaits reports whether the pool's connections wait for a lock for more than a second. It asks the server
// at the first call, and again after the idle connections were closed.
func (p *pool) hasLongLockWaits(ctx context.Context) (bool, error) {
	if known := p.longLockWaits.Load(); known != nil {
		return *known, nil
	}
	timeouts, err := readLockTimeouts(ctx, p.db)
	if err != nil {
		return false, p.noConn(err)
	}
	long := timeouts.row > 1 || timeouts.table > 1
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
	old, err := readLockTimeouts(ctx, conn)
	if err != nil {
		return noConnection{err}
	}
	defer restoreOrDiscard(ctx, conn, old)
	if _, err := conn.ExecContext(ctx, shortenLockWaits); err != nil {
		return noConnection{err}
	}
	return use(conn)
}

// restoreOrDiscard restores the lock timeouts of a connection. If that fails, it closes the connection.
func restoreOrDiscard(ctx context.Context, conn *sql.Conn, old lockTimeouts) {
	if _, err := conn.ExecContext(ctx, old.setStatement()); err != nil {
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
	conn    *sql.Conn     // nil after it has been returned to the pool
	cancel  func()        // makes database/sql roll the transaction back
	restore *lockTimeouts // if it is not nil, conn needs these timeouts before it returns to the pool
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
	old, err := readLockTimeouts(ctx, t.SQL)
	if err != nil {
		return err
	}
	t.restore = &old
	if _, err := t.SQL.ExecContext(ctx, shortenLockWaits); err != nil {
		return err
	}
	if err := execute(); err != nil {
		return err
	}
	if _, err := t.SQL.ExecContext(ctx, old.setStatement()); err != nil {
		return err
	}
	t.restore = nil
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
	if t.restore != nil {
		restoreOrDiscard(ctx, t.conn, *t.restore)
	}
	_ = t.conn.Close() // It fails only if the connection is closed already.
	t.conn = nil
}

package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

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

// shortLockWaitsFor makes MariaDB shorten the lock timeouts for the statement that follows. It is a comment that only
// MariaDB executes, because ProxySQL treats a plain SET STATEMENT like a SET with user variables.
//
// It must not reach replicas, where a lock timeout can stop replication. So it is used only for statements that read
// @@autocommit, which the server logs as rows, and not at all with binlog_format=STATEMENT.
const shortLockWaitsFor = "/*M! SET STATEMENT innodb_lock_wait_timeout = 1, lock_wait_timeout = 1 FOR */ "

// lockWaits describes the connections of a pool.
type lockWaits struct {
	long         bool // they wait for a lock for more than a second
	perStatement bool // long is true, and shortLockWaitsFor can be used
}

// knownLockWaits returns the cached lockWaits. It asks the server at the first call, and again after the idle
// connections were closed.
func (p *pool) knownLockWaits(ctx context.Context) (*lockWaits, error) {
	if known := p.lockWaits.Load(); known != nil {
		return known, nil
	}
	timeouts, err := readLockTimeouts(ctx, p.db)
	if err != nil {
		return nil, p.noConn(err)
	}
	waits := &lockWaits{long: timeouts.row > 1 || timeouts.table > 1}
	if waits.long {
		const query = shortLockWaitsFor + "SELECT @@innodb_lock_wait_timeout = 1 AND @@lock_wait_timeout = 1" +
			" AND @@binlog_format <> 'STATEMENT' FOR UPDATE"
		err := p.db.QueryRowContext(ctx, query).Scan(&waits.perStatement)
		if err != nil && errorNumber(err) == 0 { // An error with a number is a refusal by the server or a proxy.
			return nil, p.noConn(err)
		}
	}
	p.lockWaits.CompareAndSwap(nil, waits)
	return cmp.Or(p.lockWaits.Load(), waits), nil // All callers need the same pointer; see shortenedConn.
}

// withSender borrows a connection for one SQL statement, and passes both to the function use, which executes the
// statement. The server lets that statement wait at most a second for each lock. If the pool's lock timeouts are
// longer, they are shortened: by a prefix to the statement where MariaDB allows it, and otherwise on the connection.
func (p *pool) withSender(ctx context.Context, text string, use func(sender) error) error {
	waits, err := p.knownLockWaits(ctx)
	if err != nil {
		return err
	}
	with := p.withConn
	if waits.perStatement && strings.Contains(text, "@@autocommit") {
		text = shortLockWaitsFor + text
		with = p.withUnchangedConn
	}
	return with(ctx, func(conn *sql.Conn) error { return use(sender{conn: conn, text: text}) })
}

func (p *pool) withUnchangedConn(ctx context.Context, use func(*sql.Conn) error) error {
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return p.noConn(err)
	}
	defer conn.Close()
	return use(conn)
}

// withConn calls use with a connection that waits at most a second for each lock.
func (p *pool) withConn(ctx context.Context, use func(*sql.Conn) error) error {
	waits, err := p.knownLockWaits(ctx)
	if err != nil {
		return err
	}
	if !waits.long {
		return p.withUnchangedConn(ctx, use)
	}
	c, err := p.takeShortened(ctx, waits)
	if err != nil {
		return err
	}
	succeeded := false
	defer func() {
		if succeeded && p.mayKeep(c) {
			p.keep(c)
		} else {
			c.release(ctx)
		}
	}()
	err = use(c.conn)
	succeeded = err == nil
	return err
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
	waits   lockWaits
	conn    *sql.Conn     // nil after it has been returned to the pool
	cancel  func()        // makes database/sql roll the transaction back
	restore *lockTimeouts // if it is not nil, conn needs these timeouts before it returns to the pool
}

// beginUserTx starts a transaction. If the pool has long lock timeouts, cancelling ctx rolls it back only during BEGIN
// and runHandler. Otherwise database/sql could return the connection to the pool before its timeouts are restored.
func (p *pool) beginUserTx(ctx context.Context) (userTx, error) {
	waits, err := p.knownLockWaits(ctx)
	if err != nil {
		return userTx{}, err
	}
	if !waits.long {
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
	t := userTx{Tx: tx, waits: *waits, conn: conn, cancel: cancel}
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

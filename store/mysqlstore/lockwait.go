package mysqlstore

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// timeouts are the seconds for which a session waits for a lock on a row, for a lock on a table, and for its client's
// next statement. This file shortens them for the Store's own statements, on any pool. Package txwatch does that inside
// the transactions of handlers.
//
// The server must end the lock waits of our statements. A deadline only closes the client's side of the connection:
// the statement goes on waiting, while the pool opens another connection, until the server has too many. The server
// must also end a transaction of ours if our machine vanishes, because it would keep its locks for hours.
//
// We read the old values each time, because they can differ between connections. Saving them in user variables would
// need one round trip less, but ProxySQL then refuses the service's own queries that it would send to a replica.
type timeouts struct{ row, table, idle int64 }

// idleTimeout is the wait_timeout for the Store's own transactions, which send their statements without a pause.
const idleTimeout = 10

func (t timeouts) setStatement() string {
	return fmt.Sprintf("SET innodb_lock_wait_timeout = %d, lock_wait_timeout = %d, wait_timeout = %d",
		t.row, t.table, t.idle)
}

func readTimeouts(ctx context.Context, from sqlrows.Querier) (t timeouts, err error) {
	// FOR UPDATE makes proxies ask the primary.
	const query = "SELECT @@innodb_lock_wait_timeout, @@lock_wait_timeout, @@wait_timeout FOR UPDATE"
	err = from.QueryRowContext(ctx, query).Scan(&t.row, &t.table, &t.idle)
	return t, err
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
	own, err := readTimeouts(ctx, p.db)
	if err != nil {
		return nil, p.noConn(err)
	}
	waits := &lockWaits{long: own.row > 1 || own.table > 1}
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
// statement outside a transaction. The server lets it wait at most a second for each lock. If the pool's lock timeouts
// are longer, they are shortened: by a prefix to the statement where MariaDB allows it, and else on the connection.
func (p *pool) withSender(ctx context.Context, text string, use func(sender) error) error {
	waits, err := p.knownLockWaits(ctx)
	if err != nil {
		return err
	}
	with := p.withConn
	switch {
	case !waits.long:
		with = p.withUnchangedConn
	case waits.perStatement && strings.Contains(text, "@@autocommit"):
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

// withConn calls use with a connection that waits at most a second for each lock, and idleTimeout for its client.
func (p *pool) withConn(ctx context.Context, use func(*sql.Conn) error) error {
	waits, err := p.knownLockWaits(ctx)
	if err != nil {
		return err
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

// restoreOrDiscard restores the timeouts of a connection. If that fails, it closes the connection.
func restoreOrDiscard(ctx context.Context, conn *sql.Conn, old timeouts) {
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

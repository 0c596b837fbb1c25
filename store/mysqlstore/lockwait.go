package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// Our lock waits must time out on the server. A deadline only closes the client's side of the connection:
// the statement keeps waiting, while the pool opens another connection, until the server has too many. The server
// must also end our transactions if our machine goes down, because they would hold their locks for hours. So the
// Store's own statements run with short timeouts.

// idleTimeout is the wait_timeout for the Store's own transactions, which send their statements without a pause.
const idleTimeout = 10

// shortLockWaitsFor makes MariaDB shorten the lock timeouts for the statement that follows. It is a comment that only
// MariaDB executes, because ProxySQL treats a plain SET STATEMENT like a SET with user variables.
//
// It must not reach replicas, where a lock timeout can stop replication. So it is used only for statements that read
// @@autocommit, which the server logs as rows, and not at all with binlog_format=STATEMENT.
const shortLockWaitsFor = "/*M! SET STATEMENT innodb_lock_wait_timeout = 1, lock_wait_timeout = 1 FOR */ "

// acceptsPrefix reports whether shortLockWaitsFor can be used. It asks the server at the first call, and again after
// the idle connections were closed.
func (p *pool) acceptsPrefix(ctx context.Context) (bool, error) {
	if known := p.prefixWorks.Load(); known != nil {
		return *known, nil
	}
	// FOR UPDATE makes proxies ask the primary.
	const query = shortLockWaitsFor + "SELECT @@innodb_lock_wait_timeout = 1 AND @@lock_wait_timeout = 1" +
		" AND @@version LIKE '%MariaDB%' AND @@binlog_format <> 'STATEMENT' FOR UPDATE"
	works := new(bool)
	err := p.db.QueryRowContext(ctx, query).Scan(works)
	if err != nil && errorNumber(err) == 0 { // An error with a number is a rejection by the server or a proxy.
		return false, p.noConn(err)
	}
	p.prefixWorks.Store(works)
	return *works, nil
}

// connFunc uses a borrowed connection. It must pass its context to the first statement, and close all its rows.
type connFunc func(context.Context, *sql.Conn) error

// withConn calls use with a connection that waits at most a second for each lock, and that the server closes after
// idleTimeout seconds of silence.
func (p *pool) withConn(ctx context.Context, use connFunc) error {
	return p.withUnchangedConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
		ctx, short := txwatch.WithShortTimeouts(ctx, p.idleTimeout)
		defer short.End()
		if !p.hasConnector.Load() {
			old, err := readTimeouts(ctx, conn)
			if err != nil {
				return noConnection{err}
			}
			if !short.Applied() {
				return p.setAndRestore(ctx, conn, old, use)
			}
			p.hasConnector.Store(true)
		}
		err := use(ctx, conn)
		if short.Failed() {
			return noConnection{err}
		}
		return err
	})
}

func (p *pool) withUnchangedConn(ctx context.Context, use connFunc) error {
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return p.noConn(err)
	}
	defer conn.Close()
	return use(ctx, conn)
}

// setAndRestore calls use with short timeouts on a pool without a Connector. If it cannot restore the old ones, it
// closes the connection.
func (p *pool) setAndRestore(ctx context.Context, conn *sql.Conn, old timeouts, use connFunc) error {
	defer func() {
		if err := setTimeouts(ctx, conn, old); err != nil {
			discard(conn)
		}
	}()
	if err := setTimeouts(ctx, conn, timeouts{row: 1, table: 1, idle: p.idleTimeout}); err != nil {
		return noConnection{err}
	}
	return use(ctx, conn)
}

// timeouts are the seconds for which a session waits for a lock on a row, for a lock on a table, and for its client's
// next statement.
type timeouts struct{ row, table, idle int64 }

// readTimeouts is needed each time, because the values can differ between connections. Saving them in user variables
// would need one less round trip, but ProxySQL then rejects the service's own queries that it would send to a replica.
func readTimeouts(ctx context.Context, conn *sql.Conn) (t timeouts, err error) {
	const query = "SELECT @@innodb_lock_wait_timeout, @@lock_wait_timeout, @@wait_timeout FOR UPDATE"
	err = conn.QueryRowContext(ctx, query).Scan(&t.row, &t.table, &t.idle)
	return t, err
}

func setTimeouts(ctx context.Context, conn *sql.Conn, t timeouts) error {
	const format = "SET innodb_lock_wait_timeout = %d, lock_wait_timeout = %d, wait_timeout = %d"
	_, err := conn.ExecContext(ctx, fmt.Sprintf(format, t.row, t.table, t.idle))
	return err
}

var errTableLocked = errors.New("the records table is locked, for example by a backup, LOCK TABLES or ALTER TABLE:" +
	" use SHOW PROCESSLIST to find the blocking session")

// checkTableLock returns errTableLocked instead of a lock wait timeout if the whole table is locked. That is an outage
// and not a busy key, but the server reports both with the same error. The failed statement must already have returned
// its connection to the pool. Both kinds of lock restart the cooldown.
func (p *pool) checkTableLock(ctx context.Context, err error) error {
	if !isLockTimeout(err) {
		return err
	}
	p.cooldown.Load().restart()
	errProbe := p.withConn(ctx, func(ctx context.Context, conn *sql.Conn) error {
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

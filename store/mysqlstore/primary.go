package mysqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// beginOnPrimary begins a transaction. A proxy that splits reads from writes sends all of it to the
// primary, and a read-only server refuses it unless the user may write there. A locking read would be
// routed in the same way, but would wait for the transactions of others.
const beginOnPrimary = "START TRANSACTION READ WRITE"

// onPrimary runs read, whose statements use conn, in a transaction that writes nothing.
func onPrimary(ctx context.Context, conn *sql.Conn, read func() error) error {
	_, err := conn.ExecContext(ctx, beginOnPrimary)
	if neverPrepares(err) { // a wrapper of the driver prepares every statement, and MySQL cannot prepare this one
		var tx *sql.Tx
		tx, err = conn.BeginTx(ctx, nil)
		if err == nil {
			defer tx.Rollback() // it has changed nothing
			return read()
		}
	}
	if err != nil {
		return err
	}
	err = read()
	if _, errEnd := conn.ExecContext(ctx, "ROLLBACK AND NO CHAIN NO RELEASE"); errEnd != nil {
		discard(conn) // later statements would be a part of the transaction
	}
	return err
}

// errReadOnly is what a read-only server would answer if the user had no privilege to write there.
var errReadOnly = &mysql.MySQLError{
	Number: erReadOnly, SQLState: [5]byte([]byte("HY000")), Message: "the server is read-only",
}

// writable fails on a read-only server, whatever privileges the user has. Statements that write
// cannot make this check: a replica would repeat it under binlog_format=STATEMENT, and stop.
func writable(ctx context.Context, on querier) error {
	var refuses bool
	err := on.QueryRowContext(ctx, "SELECT @@read_only OR @@innodb_read_only").Scan(&refuses)
	if err == nil && refuses {
		return errReadOnly
	}
	return err
}

// reading runs read on a connection of the pool, and makes sure that the primary answers.
func reading[T any](ctx context.Context, s *Store, read func(*sql.Conn) (T, error)) (result T, err error) {
	err = s.withPrimary(ctx, func(conn *sql.Conn) (err error) {
		if err := writable(ctx, conn); err != nil {
			return err
		}
		result, err = read(conn)
		return err
	})
	return result, err
}

// withPrimary takes a connection from the pool and runs read in a transaction, which proxies send to the primary.
func (s *Store) withPrimary(ctx context.Context, read func(*sql.Conn) error) error {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return s.noConn(err)
	}
	defer conn.Close() // gives it back to the pool
	return onPrimary(ctx, conn, func() error { return read(conn) })
}

// reconnect closes the idle connections if err shows that they may be open and useless, so that the
// next calls connect anew. Call it after the failed connection is back in the pool. Only a read-only
// server is a certain sign; for other errors the pool is emptied at most once a second, and after a
// timeout only if no call has succeeded in the last second.
func (s *Store) reconnect(err error) {
	if !ofConnection(err) || !readOnly(err) && !s.resets.Allow(number(err) != 0) {
		return
	}
	// The call's context may have ended. This timeout ends the wait if others take the idle connections first.
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	for n := s.db.Stats().Idle; n > 0 && s.db.Stats().Idle > 0; n-- {
		conn, err := s.db.Conn(ctx)
		if err != nil {
			return
		}
		discard(conn)
	}
}

// ofConnection reports whether connecting again might cure this error. A session keeps its server,
// its settings and some of its privileges, so most errors of a server count.
func ofConnection(err error) bool {
	switch n := number(err); {
	case neterr.IsNotSent(err), neterr.IsOp(err, "dial"), unfit(err), undoes(err), ofOneRow(err), n == erManyPrepared:
		return false
	case n == 1040, n == 1203, n == 1226, n == 1129, n == 1135, n == erAccessDenied:
		return false // the server refuses new connections: keep those that are open
	case n != 0:
		return true
	}
	return neterr.IsContext(err) || errors.Is(err, mysql.ErrInvalidConn) || errors.Is(err, driver.ErrBadConn) ||
		neterr.As[net.Error](err)
}

// discard closes a connection instead of giving it back to the pool.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // Raw returns that error
}

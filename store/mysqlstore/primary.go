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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// beginOnPrimary starts a read-write transaction. A proxy that splits reads from writes sends the whole
// transaction to the primary, and a read-only server refuses it unless the user may write there. A locking
// read would also reach the primary, but would wait for other transactions.
const beginOnPrimary = "START TRANSACTION READ WRITE"

// onPrimary calls read inside a transaction on conn, so that proxies send the queries of read to the primary.
// The transaction is rolled back afterwards.
func onPrimary(ctx context.Context, conn *sql.Conn, read func() error) error {
	_, err := conn.ExecContext(ctx, beginOnPrimary)
	if isPrepareRefused(err) { // A driver wrapper prepares every statement, but MySQL cannot prepare this one.
		var tx *sql.Tx
		tx, err = conn.BeginTx(ctx, nil)
		if err == nil {
			defer tx.Rollback()
			return read()
		}
	}
	if err != nil {
		return err
	}
	err = read()
	if _, errEnd := conn.ExecContext(ctx, "ROLLBACK AND NO CHAIN NO RELEASE"); errEnd != nil {
		discard(conn) // Later statements would otherwise run inside the open transaction.
	}
	return err
}

// errReadOnly imitates the error that a read-only server returns to users without the privilege to write
// there.
var errReadOnly = &mysql.MySQLError{Number: erReadOnly, Message: "the server is read-only"}

// checkWritable returns errReadOnly on a read-only server, even if the user is privileged to write there. It is a
// separate query, because with binlog_format=STATEMENT a check inside a write would also run on the read-only
// replicas, fail there and stop replication.
func checkWritable(ctx context.Context, on sqlrows.Querier) error {
	var refuses bool
	err := on.QueryRowContext(ctx, "SELECT @@read_only OR @@innodb_read_only").Scan(&refuses)
	if err == nil && refuses {
		return errReadOnly
	}
	return err
}

// readFromPrimary calls read on a connection to the primary. It fails on a read-only server, whose data may be
// stale, even if the user is privileged to write there.
func readFromPrimary[T any](ctx context.Context, s *Store, read func(*sql.Conn) (T, error)) (result T, err error) {
	err = s.withPrimary(ctx, func(conn *sql.Conn) (err error) {
		if err := checkWritable(ctx, conn); err != nil {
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
	defer conn.Close()
	return onPrimary(ctx, conn, func() error { return read(conn) })
}

// closeIdleConns closes the pool's idle connections if a new connection might avoid err, as after a failover. Call
// it after the failed connection is back in the pool. It acts on every "read-only server" error, but is rate-limited
// for other errors.
func (s *Store) closeIdleConns(err error) {
	if !isConnectionError(err) || (!isReadOnly(err) && !s.resets.Allow(errorNumber(err) != 0)) {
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

// isConnectionError reports whether a new connection might avoid the error. Most server errors count, because
// an open session keeps its server, its settings and some of its privileges.
func isConnectionError(err error) bool {
	switch n := errorNumber(err); {
	case neterr.IsNotSent(err), neterr.IsOp(err, "dial"),
		isBadSession(err), mayRollBack(err), isRowError(err), n == erManyPrepared:
		return false
	case n == 1040, n == 1203, n == 1226, n == 1129, n == 1135, n == erAccessDenied:
		return false // The server refuses new connections, so keep the open ones.
	case n != 0:
		return true
	}
	return neterr.IsContext(err) || errors.Is(err, mysql.ErrInvalidConn) || errors.Is(err, driver.ErrBadConn) ||
		neterr.As[net.Error](err)
}

// discard closes a connection instead of giving it back to the pool.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // Raw only returns the same error.
}

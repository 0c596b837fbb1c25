package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// A change to a global variable or to init_connect affects new connections of the pool. With some values a
// claim would never be committed, or be granted to every caller. Each statement therefore checks its own
// session, without an extra round trip, and fails before it writes. The Store then resets the sessions and
// retries the statement.

// nowIfAutocommit is an SQL expression for the current time that overflows, and so fails the statement, if
// autocommit is off. sql/upsert.sql uses the same overflow to detect simultaneous assignments.
const nowIfAutocommit = "(" + now + " * (~0 + (1 - @@autocommit) > 0))"

// nowIfSafeSession is like nowIfAutocommit, but also fails if completion_type is CHAIN. That setting starts a
// new transaction after each commit, and later statements would stay uncommitted. Claims skip this check,
// because this package never ends a transaction while CHAIN is set.
const nowIfSafeSession = "(" + now + " * (~0 + (1 - (@@autocommit AND @@completion_type <> 'CHAIN')) > 0))"

// disableChaining is run in transactions whose statements do not check completion_type themselves.
const disableChaining = "SET SESSION completion_type = 0"

// disableChainingIfNeeded turns CHAIN off if a statement has failed because of the session settings, so that
// the coming rollback does not start another transaction.
func disableChainingIfNeeded(ctx context.Context, tx *sql.Tx, err error) {
	if isBadSession(err) {
		_, _ = tx.ExecContext(ctx, disableChaining) // An error means a broken connection, which is not reused.
	}
}

// isBadSession reports whether a statement failed because of its session settings. It recognizes the
// deliberate overflow by the ~ in the message, and MariaDB's error for a column that is assigned twice under
// SIMULTANEOUS_ASSIGNMENT.
func isBadSession(err error) bool {
	serverErr, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && (serverErr.Number == erAssignedTwice ||
		serverErr.Number == erOutOfRangeResult && strings.Contains(serverErr.Message, "~"))
}

// resetSessions corrects the session settings of all idle connections.
func (s *Store) resetSessions(ctx context.Context) {
	for range s.db.Stats().Idle {
		conn, err := s.db.Conn(ctx)
		if err != nil {
			return
		}
		defer conn.Close() // Holding each connection until the end makes the loop get a different one.
		if resetSession(ctx, conn) != nil {
			return // The next try then fails with an error that names the settings.
		}
	}
}

// resetSession corrects the settings of one session, and ends any transaction that CHAIN has started.
func resetSession(ctx context.Context, conn *sql.Conn) error {
	for _, statement := range []string{
		disableChaining, "ROLLBACK", "SET SESSION autocommit = 1",
		"SET SESSION sql_mode = REPLACE(REPLACE(@@sql_mode, 'SIMULTANEOUS_ASSIGNMENT', ''), 'ORACLE', '')",
	} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// A change to a global variable or to init_connect affects new connections of the pool. With some values a
// claim would never be committed. Each statement therefore checks its own session, without an extra round trip, and
// fails before it writes. The Store then resets the sessions and retries the statement. No statement depends on
// sql_mode or on the order in which the server evaluates assignments.

// nowIfAutocommit is an SQL expression for the current time that fails the statement if autocommit is off. An
// expression cannot raise an error directly, so it causes a BIGINT overflow (~0 + 1).
const nowIfAutocommit = now + " * (~0 + (1 - @@autocommit) > 0)"

// nowIfSafeSession is an SQL expression for the current time that fails the statement if autocommit is off or
// completion_type is CHAIN. CHAIN starts a new transaction after each commit, so later statements would stay
// uncommitted. Claims and completes check only autocommit, because
// this package never ends a transaction while CHAIN is set.
const nowIfSafeSession = now + " * (~0 + (1 - (@@autocommit AND @@completion_type <> 'CHAIN')) > 0)"

// disableChaining keeps COMMIT and ROLLBACK from starting a new transaction, which would never be committed.
const disableChaining = "SET SESSION completion_type = 0"

// disableChainingIfNeeded turns completion_type=CHAIN off if a statement has failed because of the session settings,
// so that the rollback that follows does not start another transaction.
func disableChainingIfNeeded(ctx context.Context, tx *sql.Tx, err error) {
	if isBadSession(err) {
		_, _ = tx.ExecContext(ctx, disableChaining) // An error means a broken connection, which is not reused.
	}
}

// isBadSession reports whether a statement failed because of an unsafe session setting, such as autocommit=0. Our
// statements signal that with a BIGINT overflow, whose message contains "~".
func isBadSession(err error) bool {
	serverErr, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && serverErr.Number == erOutOfRangeResult && strings.Contains(serverErr.Message, "~")
}

// resetSession rolls back, turns autocommit on, and turns off completion_type=CHAIN.
func resetSession(ctx context.Context, conn *sql.Conn) error {
	for _, statement := range []string{disableChaining, "ROLLBACK", "SET SESSION autocommit = 1"} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

package mysqlstore

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// If somebody changes a global variable or init_connect, new connections of the pool get
// the new values. With some of these, a claim would never be committed, or be granted to
// everybody. So each statement checks its own connection, without a round trip, and fails
// before it writes anything. The connections are then corrected and the statement is
// repeated.

// committedNow is now, and an error without autocommit. A statement needs it once.
// sql/upsert.sql fails in the same way where its assignments are not made one after the
// other.
const committedNow = "(" + now + " * (~0 + (1 - @@autocommit) > 0))"

// keptNow is an error, too, where completion_type is CHAIN, which begins a transaction
// after each that ends: what comes next on the connection would be a part of that. A
// claim need not look, because no transaction of this package ends so.
const keptNow = "(" + now + " * (~0 + (1 - (@@autocommit AND @@completion_type <> 'CHAIN')) > 0))"

// unchained is for a transaction that has not looked.
const unchained = "SET SESSION completion_type = 0"

// unchain has a transaction end without a next one if it was refused for that.
func unchain(ctx context.Context, tx *sql.Tx, err error) {
	if unfit(err) {
		_, _ = tx.ExecContext(ctx, unchained) // or the connection is broken, and never used again
	}
}

// unfit reports whether a statement has failed because of its connection's settings:
// no other one has a ~ in its arithmetic. Where assignments are made at once, a column
// cannot have two.
func unfit(err error) bool {
	answered, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && (answered.Number == erAssignedTwice ||
		answered.Number == erOutOfRangeResult && strings.Contains(answered.Message, "~"))
}

// refit sets the idle connections right.
func (s *Store) refit(ctx context.Context) {
	for range s.db.Stats().Idle {
		conn, err := s.db.Conn(ctx)
		if err != nil {
			return
		}
		defer conn.Close() // gives it back to the pool, when the others have been taken from there
		if setRight(ctx, conn) != nil {
			return // the next try fails as this one did, and says what to do
		}
	}
}

// setRight ends a transaction that completion_type has begun, too.
func setRight(ctx context.Context, conn *sql.Conn) error {
	for _, statement := range []string{
		unchained, "ROLLBACK", "SET SESSION autocommit = 1",
		"SET SESSION sql_mode = REPLACE(REPLACE(@@sql_mode, 'SIMULTANEOUS_ASSIGNMENT', ''), 'ORACLE', '')",
	} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

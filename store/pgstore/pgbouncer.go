package pgstore

import (
	"context"
	"database/sql"
	"time"
)

// secondConnectionWait limits the wait for a second connection, which a full pool might never provide.
const secondConnectionWait = 2 * time.Second

// survivesSwitch returns true if it was parsed in the transaction that runs it, or is a named prepared statement, which
// PgBouncer can move between sessions from version 1.21. The literal 'now' gets its value when it is parsed.
const survivesSwitch = `SELECT $1::int IS NULL AND ('now'::timestamptz = now()
	OR EXISTS (SELECT FROM pg_prepared_statements WHERE statement = current_query()))`

// checkPgBouncer returns a problem if the driver could prepare a statement in one server session and run it in another.
// With pgx that fails at once. With lib/pq it works until there is load, and then runs other clients' statements.
func checkPgBouncer(ctx context.Context, db *sql.DB, conn *sql.Conn) error {
	safe := true
	shared, err := sharesSessions(ctx, db, conn)
	if shared {
		err = conn.QueryRowContext(ctx, survivesSwitch, nil).Scan(&safe)
	}
	// The states say that the session lacks the statement, has it already, or has one with other parameters.
	if !safe || hasState(err, "26000", "42P05") || (shared && hasState(err, "08P01")) {
		return newProblem("PgBouncer", "connections share server sessions, which breaks the driver's prepared statements",
			poolerRemedy)
	}
	return err
}

// sharesSessions reports whether a connection changes its server process, or two connections have the same one.
func sharesSessions(ctx context.Context, db *sql.DB, conn *sql.Conn) (bool, error) {
	conns := []*sql.Conn{conn, conn}
	if other := secondConnection(ctx, db); other != nil {
		defer other.Close()
		conns = append(conns, other, other, conn, other)
	}
	pids := make([]int, len(conns))
	for i, c := range conns {
		if err := c.QueryRowContext(ctx, `SELECT pg_backend_pid()`).Scan(&pids[i]); err != nil {
			return false, err
		}
		for j := range i {
			sameConnection := conns[j] == c
			sameProcess := pids[j] == pids[i]
			if sameConnection != sameProcess {
				return true, nil
			}
		}
	}
	return false, nil
}

// secondConnection returns a connection, or nil if none is available.
func secondConnection(ctx context.Context, db *sql.DB) *sql.Conn {
	if stats := db.Stats(); stats.InUse == stats.MaxOpenConnections {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, secondConnectionWait)
	defer cancel()
	conn, _ := db.Conn(ctx) // The store also works with a single connection.
	return conn
}

package pgstore

import (
	"context"
	"crypto/rand"
	"database/sql"
	"time"
)

// secondConnectionWait limits the wait for a second connection, which a full pool might never provide.
const secondConnectionWait = 2 * time.Second

// survivesSwitch is a query that tells whether the driver's statements still work when PgBouncer switches server
// sessions between transactions. They do in two cases. Either the driver parses and runs a statement in the same
// transaction: then the literal 'now', which is evaluated during parsing, equals now(). Or it uses named prepared
// statements, which PgBouncer 1.21 and later can prepare again in another session.
const survivesSwitch = `SELECT $1::int IS NULL AND ('now'::timestamptz = now()
	OR EXISTS (SELECT FROM pg_prepared_statements WHERE statement = current_query()))`

// checkPgBouncer returns a problem if the driver could prepare a statement in one server session and run it in another.
// With pgx that fails at once. With lib/pq it works until there is load, and then runs other clients' statements.
func checkPgBouncer(ctx context.Context, db *sql.DB, conn *sql.Conn) error {
	safe := true
	shared, err := sharesSessions(ctx, db, conn)
	if shared {
		// The random comment keeps the query from finding a statement that another client has prepared.
		err = conn.QueryRowContext(ctx, survivesSwitch+" -- "+rand.Text(), nil).Scan(&safe)
	}
	// These SQLSTATEs mean that the session lacks the prepared statement, has it already, or has one with other
	// parameters.
	if !safe || hasState(err, "26000", "42P05") || (shared && hasState(err, "08P01")) {
		return newProblem("PgBouncer", "connections share server sessions, which breaks the driver's prepared statements",
			poolerRemedy)
	}
	return err
}

// sharesSessions detects a pooler in transaction mode. It reports whether one connection is served by different server
// processes, or two connections by the same process.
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

// Package postgres tests pgstore on real servers.
package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // registers the driver "pgx"
	_ "github.com/lib/pq"              // registers the driver "postgres"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

// Route is a way to connect to PostgreSQL.
type Route struct {
	Driver string // the name for sql.Open
	Pooled bool   // through PgBouncer in transaction mode
}

// These are the routes that the store supports.
var (
	PGX       = Route{Driver: "pgx"}
	PQ        = Route{Driver: "postgres"}
	PGXPooled = Route{Driver: "pgx", Pooled: true}
	PQPooled  = Route{Driver: "postgres", Pooled: true}

	Direct = []Route{PGX, PQ}
	Routes = []Route{PGX, PQ, PGXPooled, PQPooled}
)

// Each runs test in a parallel subtest for each route.
func Each(t *testing.T, routes []Route, test func(*testing.T, Route)) {
	t.Helper()
	for _, r := range routes {
		t.Run(r.String(), func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

func (r Route) String() string {
	return cmp.Or(map[Route]string{PQ: "pq", PGXPooled: "pgx-pgbouncer", PQPooled: "pq-pgbouncer"}[r], r.Driver)
}

// Addr returns the address of the shared PostgreSQL or PgBouncer.
func (r Route) Addr(t testing.TB) string {
	t.Helper()
	if r.Pooled {
		tier.Require(t, tier.Full)
		return testserver.Shared(t, "DEDUP_TEST_PGBOUNCER")
	}
	return testserver.Shared(t, "DEDUP_TEST_POSTGRES")
}

// DSN is [testserver.PostgresDSN], with the parameter that the driver needs behind PgBouncer.
func (r Route) DSN(addr string, params ...string) string {
	needed := map[Route][]string{
		PGXPooled: {"default_query_exec_mode=cache_describe"},
		PQPooled:  {"binary_parameters=yes"},
	}
	return testserver.PostgresDSN(addr, append(needed[r], params...)...)
}

// Open returns a pool for the shared server, and closes it when the test ends.
func (r Route) Open(t testing.TB, params ...string) *sql.DB {
	t.Helper()
	return r.OpenAt(t, r.Addr(t), params...)
}

// OpenAt is like Open for a proxy or a private server.
func (r Route) OpenAt(t testing.TB, addr string, params ...string) *sql.DB {
	t.Helper()
	db, err := sql.Open(r.Driver, r.DSN(addr, params...))
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxIdleConns(32) // Each new connection costs the server a process.
	t.Cleanup(func() { db.Close() })
	return db
}

// Schema creates an empty schema on the shared server and returns its name. It drops the schema when the test ends.
func Schema(t testing.TB) string {
	t.Helper()
	db := PGX.Open(t)
	name := "test_" + strings.ToLower(rand.Text()[:12])
	Exec(t, db, "CREATE SCHEMA "+name)
	t.Cleanup(func() { Exec(t, db, "DROP SCHEMA IF EXISTS "+name+" CASCADE") })
	return name
}

// Exec runs a statement, and fails the test if that does not work. It also works in a cleanup function.
func Exec(t testing.TB, db *sql.DB, query string, args ...any) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), wait.Limit)
	defer cancel()
	if _, err := db.ExecContext(ctx, query, args...); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// Value returns the result of a query for one value, and fails the test if there is none.
func Value[T any](t testing.TB, db *sql.DB, query string, args ...any) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), wait.Limit)
	defer cancel()
	var value T
	if err := db.QueryRowContext(ctx, query, args...).Scan(&value); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return value
}

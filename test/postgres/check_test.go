package postgres

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
)

func unmigrated(t *testing.T, db *sql.DB, table string) *pgstore.Store {
	t.Helper()
	s, err := pgstore.New(db, pgstore.Options{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func wantProblem(t *testing.T, err error, text string) *store.Problem {
	t.Helper()
	var p *store.Problem
	if !errors.As(err, &p) || !strings.Contains(p.Error(), text) {
		t.Fatalf("got %v, want a problem with %q", err, text)
	}
	return p
}

// wantReady migrates the store. Check then fails if Migrate has left any statement to run.
func wantReady(t *testing.T, s *pgstore.Store) {
	t.Helper()
	if err := errors.Join(s.Migrate(t.Context()), s.Check(t.Context())); err != nil {
		t.Error(err)
	}
}

// The account has no DDL privileges. If a remedy has statements, the store must start after they have been run.
func TestAWrongTableIsRejectedWithARemedyThatWorks(t *testing.T) {
	tier.Require(t, tier.Full) // It creates accounts on the server.
	t.Parallel()
	Each(t, Direct, func(t *testing.T, r Route) {
		name := Schema(t)
		owner := r.Open(t, "search_path="+name)
		run := func(t *testing.T, text string) { Exec(t, owner, strings.ReplaceAll(text, " NAME", " "+name)) }
		run(t, "CREATE USER NAME")
		t.Cleanup(func() { run(t, "DROP SCHEMA NAME CASCADE; DROP USER NAME") })
		table := map[Route]string{PGX: name + ".inbox", PQ: "inbox"}[r]
		s := unmigrated(t, r.Open(t, "user="+name, "search_path="+name+",public"), table)
		for _, c := range []struct{ change, want string }{
			{"DROP TABLE inbox, inbox_metadata", "call Migrate"},
			{"DROP TABLE inbox_metadata", "call Migrate"},
			{"DROP INDEX inbox_unfinished", "missing the index"},
			{"ALTER TABLE inbox RENAME TO old", "its index name is already in use"},
			{"ALTER TABLE inbox SET UNLOGGED", "unlogged"},
			{"ALTER TABLE inbox ENABLE ROW LEVEL SECURITY", "row security"},
			{"REVOKE USAGE ON SCHEMA NAME FROM NAME", "GRANT USAGE"},
			{"REVOKE SELECT, DELETE ON inbox FROM NAME", "GRANT SELECT, DELETE ON"},
			{"REVOKE UPDATE ON inbox_metadata FROM NAME", "GRANT UPDATE ON"},
			{"ALTER TABLE inbox DROP fencing_token", "fencing_token is missing"},
			{"ALTER TABLE inbox RENAME retention_ms TO keep_ms; DROP TABLE inbox_metadata", "column retention_ms is missing"},
			{"ALTER TABLE inbox ALTER id TYPE text", "id is text"},
			{"ALTER TABLE inbox DROP CONSTRAINT inbox_pkey", "PRIMARY KEY"},
			{"ALTER TABLE inbox ADD UNIQUE (id)", "no other unique key"},
			{"CREATE TABLE child () INHERITS (inbox)", "has partitions"},
			{"DROP TABLE inbox; CREATE VIEW inbox AS SELECT 1", "not an ordinary table"},
			{`CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
				CREATE TRIGGER f BEFORE INSERT ON inbox FOR EACH ROW EXECUTE FUNCTION f()`, "triggers"},
		} {
			t.Run(c.want, func(t *testing.T) {
				run(t, `DROP SCHEMA NAME CASCADE; CREATE SCHEMA NAME; GRANT USAGE ON SCHEMA NAME TO NAME;
					ALTER DEFAULT PRIVILEGES IN SCHEMA NAME GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO NAME;`+
					s.Schema()+c.change)
				p := wantProblem(t, s.Check(t.Context()), c.want)
				if strings.Contains(p.Remedy, "call Migrate") {
					wantProblem(t, s.Migrate(t.Context()), "have the owner run: CREATE")
				}
				if _, statements, ok := strings.Cut(p.Remedy, "run: "); ok {
					run(t, statements)
					wantReady(t, s)
				}
			})
		}
	})
}

func TestTheSearchPathFindsTheTable(t *testing.T) {
	t.Parallel()
	first := Schema(t)
	second := Schema(t)
	in := func(path string) *pgstore.Store { return unmigrated(t, PGX.Open(t, "search_path="+path), "In-Path") }
	wantReady(t, in(second))
	wantReady(t, in(first+","+second))
	wantProblem(t, in(first).Check(t.Context()), "not in the search_path") // Migrate did not create a second table.
	wantProblem(t, in("missing").Migrate(t.Context()), "search_path: it has no schema")
	wantProblem(t, unmigrated(t, PGX.Open(t), "missing.inbox").Migrate(t.Context()), "CREATE SCHEMA")
}

// PostgreSQL cuts names after 63 bytes, so the generated names of two long tables can collide:
// https://github.com/timescale/promscale/pull/110.
func TestTablesWithLongestNamesCanBeCreatedConcurrently(t *testing.T) {
	t.Parallel()
	prefix := Schema(t) + "." + strings.Repeat("a", 51)
	var instances sync.WaitGroup
	for _, last := range []string{"1", "2"} {
		s := unmigrated(t, PGX.Open(t), prefix+last)
		instances.Go(func() { wantReady(t, s) })
	}
	instances.Wait()
}

func TestManyInstancesCanMigrateConcurrently(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	Each(t, Routes, func(t *testing.T, r Route) {
		schema := Schema(t)
		var params []string
		if !r.Pooled {
			params = []string{"default_transaction_isolation=serializable"}
		}
		var instances sync.WaitGroup
		for i := range 6 {
			db := r.Open(t, params...)
			db.SetMaxOpenConns(1 + i%2)
			s := unmigrated(t, db, schema+".inbox")
			instances.Go(func() { wantReady(t, s) })
		}
		instances.Wait()
	})
}

func TestAConnectionThatCannotWorkIsRejected(t *testing.T) {
	t.Parallel()
	schema := Schema(t)
	// This function hides the server's own from sessions that have pg_catalog last in their search_path.
	Exec(t, PGX.Open(t), "CREATE FUNCTION "+schema+`.current_setting(text) RETURNS text
		RETURN CASE $1 WHEN 'server_version_num' THEN '130020' ELSE pg_catalog.current_setting($1) END`)
	standby := testserver.Postgres(t).Standby()
	Each(t, Direct, func(t *testing.T, r Route) {
		for want, db := range map[string]*sql.DB{
			"binary_parameters=yes":         r.OpenAt(t, PGXPooled.Addr(t)),
			"it is a read-only standby":     r.OpenAt(t, standby.Addr()),
			"default_transaction_read_only": r.Open(t, "default_transaction_read_only=on"),
			"it is PostgreSQL 13":           r.Open(t, "search_path="+schema+",pg_catalog"),
		} {
			s := unmigrated(t, db, schema+".inbox")
			wantProblem(t, s.Migrate(t.Context()), want)
			wantProblem(t, s.Check(t.Context()), want)
		}
	})
}

// Which session a statement gets depends on PgBouncer's other clients, and the result of Check must not.
func TestAMissingParameterForPgBouncerIsFoundEveryTime(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	Each(t, Direct, func(t *testing.T, r Route) {
		// PgBouncer has a pool for each user. This one has a single session until the other clients start.
		name := Schema(t)
		admin := PGX.Open(t)
		Exec(t, admin, "CREATE USER "+name+" SUPERUSER; CREATE TABLE "+name+".orders (id int NOT NULL)")
		t.Cleanup(func() {
			Exec(t, admin, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", name)
			Exec(t, admin, "DROP USER "+name)
		})
		wantReady(t, unmigrated(t, admin, name+".inbox"))
		s := unmigrated(t, r.OpenAt(t, PGXPooled.Addr(t), "user="+name), name+".inbox")
		wantRejections := func() {
			for range 100 {
				wantProblem(t, s.Check(t.Context()), "connections share server sessions")
				wantProblem(t, s.Migrate(t.Context()), "connections share server sessions")
			}
		}
		wantRejections()
		describing := PGX.OpenAt(t, PGXPooled.Addr(t), "user="+name, queryMode+"describe_exec")
		wantProblem(t, unmigrated(t, describing, name+".inbox").Check(t.Context()), "connections share server sessions")

		others := PQPooled.Open(t, "user="+name)
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		for range 2 {
			clients.Go(func() {
				for ctx.Err() == nil {
					if _, err := others.ExecContext(t.Context(), "INSERT INTO "+name+".orders VALUES ($1)", 1); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		wantRejections()
	})
}

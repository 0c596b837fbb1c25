package sqlite_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

func TestAllWrongOptionsAreReportedTogether(t *testing.T) {
	t.Parallel()
	_, err := sqlitestore.Open(t.Context(), "", sqlitestore.Options{
		Table: `x" (a); DROP TABLE y; --`,
	})
	for _, want := range []string{"path", "Options.Table"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to name %s", err, want)
		}
	}
}

func TestTableNameCannotInjectSQL(t *testing.T) {
	t.Parallel()
	for _, table := range []string{
		"a b", `a"b`, "a;b", "a.b", "a-b", "1a", "é", "a\x00", "sqlite_master", "SQLite_x", strings.Repeat("a", 65), "'a'", "[a]",
	} {
		if _, err := sqlitestore.Open(t.Context(), filepath.Join(t.TempDir(), "db"), sqlitestore.Options{Table: table}); err == nil {
			t.Errorf("table %q was accepted", table)
		}
	}
	path := filepath.Join(t.TempDir(), "db")
	for _, table := range []string{"select", "ORDER", "_", "a1", strings.Repeat("a", 64)} {
		s := open(t, path, sqlitestore.Options{Table: table})
		claim(t, s, "1", store.Claimed)
		claim(t, s, "1", store.Busy)
	}
}

func TestAnyPathIsTreatedAsAFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	names := []string{"a b", "a#b", "a%20b", "a%00", "订单", "a&b", "a'b"}
	if runtime.GOOS != "windows" { // Windows forbids these characters in a file name.
		names = append(names, "a?mode=memory", `a"b`, "a:b")
	}
	for _, name := range names {
		s := open(t, filepath.Join(dir, name), sqlitestore.Options{})
		claim(t, s, "1", store.Claimed)
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	for _, path := range []string{"", ":memory:", "a\x00b"} {
		if _, err := sqlitestore.Open(t.Context(), path, sqlitestore.Options{}); err == nil {
			t.Errorf("path %q was accepted", path)
		}
	}
}

func TestManyStoresOpenANewFileConcurrently(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dedup.db")
	var all sync.WaitGroup
	start := make(chan struct{})
	for range 16 {
		all.Go(func() {
			<-start
			s, err := sqlitestore.Open(context.Background(), path, withBusyTimeout(sqlitestore.Options{}, wait.Limit))
			if err != nil {
				t.Error(err)
				return
			}
			if err := errors.Join(s.Check(context.Background()), s.Close()); err != nil {
				t.Error(err)
			}
		})
	}
	close(start)
	all.Wait()
	claim(t, open(t, path, sqlitestore.Options{}), "1", store.Claimed)
}

func TestNonDatabaseFileIsRejectedAndLeftUnchanged(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "orders.txt")
	text := strings.Repeat("these are orders, not records\n", 100)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	wantRejected(t, path, "not a database", "use a different path")
	if after, err := os.ReadFile(path); err != nil || string(after) != text {
		t.Errorf("got %d bytes, %v; want the file as it was", len(after), err)
	}
}

func TestAnUnusablePathIsRejected(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantRejected(t, filepath.Join(dir, "missing", "dedup.db"), "unable to open", "the directory must exist")
	wantRejected(t, dir, "unable to open", "the directory must exist")
}

func TestATableOfAnotherShapeIsRejectedWithARemedy(t *testing.T) {
	t.Parallel()
	schema, err := os.ReadFile("../../store/sqlitestore/schema.sql")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ before, after, want string }{
		"another table":       {before: `CREATE TABLE dedup_record (id INTEGER PRIMARY KEY, status TEXT)`, want: "application is missing (expected BLOB)"},
		"no column for steps": {before: strings.Replace(string(schema), "  steps ", "  other ", 1), want: "steps is missing (expected BLOB)"},
		"a view":              {before: `CREATE VIEW dedup_record AS SELECT 1`, want: `"dedup_record" is already the name of a view (expected table)`},
		"a table for index":   {before: `CREATE TABLE dedup_record_unfinished (x)`, want: `"dedup_record_unfinished" is already the name of a table (expected index)`},
		"a renamed column":    {after: `ALTER TABLE dedup_record RENAME COLUMN retention_ms TO keep_ms`, want: " retention_ms is missing"},
		"a lost column":       {after: `ALTER TABLE dedup_record DROP COLUMN fencing_token`, want: "fencing_token is missing (expected INTEGER)"},
		"another type":        {after: `ALTER TABLE dedup_record DROP COLUMN fencing_token; ALTER TABLE dedup_record ADD COLUMN fencing_token TEXT`, want: "fencing_token is TEXT"},
		"upper case":          {before: `CREATE TABLE DEDUP_RECORD (id)`, want: "has the wrong columns"},
	} {
		path := filepath.Join(t.TempDir(), "dedup.db")
		if c.after != "" {
			s := open(t, path, sqlitestore.Options{})
			claim(t, s, "1", store.Claimed)
		}
		execute(t, connect(t, path), c.before+c.after)
		t.Run(name, func(t *testing.T) { wantRejected(t, path, c.want, "set Options.Table to a different name") })
	}
}

func TestAdditionsToTheTableAreHarmless(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dedup.db")
	open(t, path, sqlitestore.Options{})
	db := connect(t, path)
	execute(t, db, `ALTER TABLE dedup_record ADD COLUMN note TEXT; DROP INDEX dedup_record_unfinished; CREATE TABLE orders (id)`)
	claim(t, open(t, path, sqlitestore.Options{}), "1", store.Claimed)
	var indexes int
	if err := db.QueryRow(`SELECT count(*) FROM pragma_index_list('dedup_record') WHERE name = 'dedup_record_unfinished'`).
		Scan(&indexes); err != nil || indexes != 1 {
		t.Errorf("got %d indexes, %v; want the missing one back", indexes, err)
	}
}

func TestRecordsCanShareADatabaseWithTheTablesOfAnApplication(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "shop.db")
	db := connect(t, path)
	execute(t, db, `CREATE TABLE orders (id)`)
	s, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	claim(t, s, "1", store.Claimed)
	execute(t, db, `INSERT INTO orders VALUES (1)`)
	claim(t, s, "1", store.Busy)
	if err := errors.Join(s.Close(), s.Close()); err != nil {
		t.Errorf("close twice: %v", err)
	}
	if _, err := contract.Single(s).Claim(t.Context(), request("2")); store.ErrorClassOf(err) != store.NotRetryable {
		t.Errorf("a claim after close: got %v, want a permanent error", err)
	}
	execute(t, db, `INSERT INTO orders VALUES (2)`) // it is the application's, and still open
}

// codelessConn returns errors without the method Code() int, as mattn/go-sqlite3 and ncruces/go-sqlite3 do.
type codelessConn struct{ driver.Conn }

func (c codelessConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	result, err := c.Conn.(driver.ExecerContext).ExecContext(ctx, query, args)
	if err != nil {
		return nil, errors.New(err.Error())
	}
	return result, nil
}

func TestAStoreOnAnotherDriverWaitsForTheWriteLock(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "shop.db")
	execute(t, connect(t, path), `PRAGMA journal_mode = WAL`)
	sql.Register(path, wrappingDriver(func(c driver.Conn) driver.Conn { return codelessConn{c} }))
	db, _ := sql.Open(path, path) // The driver is registered.
	t.Cleanup(func() { db.Close() })

	time.AfterFunc(100*time.Millisecond, lock(t, path))
	s, err := sqlitestore.New(t.Context(), db, withBusyTimeout(sqlitestore.Options{}, wait.Limit))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	time.AfterFunc(100*time.Millisecond, lock(t, path))
	claim(t, s, "1", store.Claimed)
}

func TestADatabaseThatCannotHoldRecordsIsRejected(t *testing.T) {
	t.Parallel()
	one := connect(t, filepath.Join(t.TempDir(), "one.db"))
	one.SetMaxOpenConns(1)
	memory, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	for want, db := range map[string]*sql.DB{
		"db is nil": nil, "SetMaxOpenConns(2)": one, `the journal mode is "memory"`: memory,
	} {
		if _, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to say %q", err, want)
		}
	}
}

func TestAReadOnlyDatabaseIsRejected(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dedup.db")
	claim(t, open(t, path, sqlitestore.Options{}), "1", store.Claimed)
	ro, err := sql.Open("sqlite", "file:"+path+"?mode=ro")
	if err != nil {
		t.Fatal(err)
	}
	defer ro.Close()
	for name, db := range map[string]*sql.DB{"mode=ro": ro, "query_only": connect(t, path, "query_only(1)")} {
		_, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{})
		if store.ErrorClassOf(err) != store.NotRetryable || !strings.Contains(fmt.Sprint(err), "readonly") {
			t.Errorf("%s: got %v, want a permanent error that says so", name, err)
		}
	}
}

// wantRejected checks that Open fails permanently with an error that contains all of wants.
func wantRejected(t *testing.T, path string, wants ...string) {
	t.Helper()
	s, err := sqlitestore.Open(t.Context(), path, sqlitestore.Options{})
	if err == nil {
		_ = s.Close()
		t.Fatalf("opened, want an error that says %q", wants)
	}
	if store.ErrorClassOf(err) != store.NotRetryable {
		t.Errorf("got %v, want a permanent error", err)
	}
	for _, want := range wants {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want it to say %q", err, want)
		}
	}
}

func claim(t testing.TB, s store.Store, id string, want store.State) store.Claim {
	t.Helper()
	r := request(id)
	if v, err := contract.Single(s).Claim(t.Context(), r); v.State != want {
		t.Fatalf("claim %s: got %v, %v; want %v", id, v.State, err, want)
	}
	return r
}

func execute(t testing.TB, db *sql.DB, statements string, args ...any) {
	t.Helper()
	if _, err := db.Exec(statements, args...); err != nil {
		t.Fatal(err)
	}
}

package sqlite_test

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// readsRecords matches the statements that search the table of records.
var readsRecords = regexp.MustCompile(`(FROM|UPDATE) "dedup_record"`)

// statementLog has the statements that match readsRecords.
type statementLog struct {
	mu      sync.Mutex // guards queries
	queries []string
}

// take returns the statements since its last call.
func (l *statementLog) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	queries := l.queries
	l.queries = nil
	return queries
}

// recordingConn has only the methods of driver.Conn, so database/sql passes every statement to Prepare.
type recordingConn struct {
	driver.Conn
	log *statementLog
}

func (c recordingConn) Prepare(query string) (driver.Stmt, error) {
	// New tests with "WHERE 0" whether the file is writable. That statement reads no row.
	if readsRecords.MatchString(query) && !strings.HasSuffix(query, "WHERE 0") {
		c.log.mu.Lock()
		defer c.log.mu.Unlock()
		c.log.queries = append(c.log.queries, query)
	}
	return c.Conn.Prepare(query)
}

func TestNoStatementLooksAtTheWholeTable(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dedup.db")
	log := new(statementLog)
	sql.Register(path, wrappingDriver(func(c driver.Conn) driver.Conn { return recordingConn{c, log} }))
	db, _ := sql.Open(path, path) // The driver is registered.
	defer db.Close()
	s, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	planner := connect(t, path)
	check := func(call string, err error, wantStatements int) {
		queries := log.take()
		if err != nil || len(queries) != wantStatements {
			t.Errorf("%s: got %v and the statements %q, want %d", call, err, queries, wantStatements)
		}
		const wholeRange = "(application,topic,tag,id)>(?,?,?,?) AND (application,topic,tag,id)<(?,?,?,?)"
		for _, query := range queries {
			for _, step := range planOf(t, planner, query) {
				usesKey := strings.Contains(step, "AND id=?)") || strings.Contains(step, wholeRange)
				if !usesKey || strings.Contains(step, "_unfinished") != (call == "scan of unfinished") {
					t.Errorf("%s: %s: %s", call, query, step)
				}
			}
		}
	}
	check("the statements that all writes share", nil, 3)
	_, err = s.Get(t.Context(), request("1").Key)
	if errors.Is(err, store.ErrNoRecord) {
		err = nil
	}
	check("get", err, 1)
	_, err = s.Scan(t.Context(), store.Query{Limit: 10})
	check("scan of all", err, 1)
	_, err = s.Scan(t.Context(), store.Query{Status: store.StatusRunning, Limit: 10})
	check("scan of unfinished", err, 1)
	_, err = s.Sweep(t.Context(), "", 100)
	check("sweep", err, 3)
}

// planOf returns the steps by which SQLite would run a statement.
func planOf(t *testing.T, db *sql.DB, query string) (steps []string) {
	t.Helper()
	rows, err := db.Query(`EXPLAIN QUERY PLAN `+query, make([]any, strings.Count(query, "?"))...)
	if err != nil {
		t.Fatal(query, err)
	}
	defer rows.Close()
	for rows.Next() {
		var id, parent, unused int
		var step string
		if err := rows.Scan(&id, &parent, &unused, &step); err != nil {
			t.Fatal(err)
		}
		steps = append(steps, step)
	}
	if err := rows.Err(); err != nil || len(steps) == 0 {
		t.Errorf("%s: got %d steps, %v", query, len(steps), err)
	}
	return steps
}

package mysqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// Each of these texts occurs in only one kind of statement.
const (
	sqlInsert   = "status, owner, attempts"
	sqlComplete = "SET status = 'CONSUMED'"
	sqlRead     = "data IS NOT NULL FROM"
	sqlScopes   = "GREATEST("
	sqlWritten  = "SELECT 1 FROM"
	sqlTimeouts = "SELECT @@innodb_lock_wait_timeout,"
	sqlSet      = "SET innodb_lock_wait_timeout"
	sqlSave     = "SET data = CASE"
	sqlSnapshot = "@@innodb_snapshot_isolation"
)

var (
	errBusyServer = &mysql.MySQLError{Number: 1040}
	errDiskFull   = &mysql.MySQLError{Number: 1021}
	errDuplicate  = &mysql.MySQLError{Number: 1062}
	errNoTable    = &mysql.MySQLError{Number: 1146}
	errLockWait   = &mysql.MySQLError{Number: 1205}
	errDeadlock   = &mysql.MySQLError{Number: 1213}
	errReadOnly   = &mysql.MySQLError{Number: 1290}
	errKilled     = &mysql.MySQLError{Number: 1317}
	errTooLong    = &mysql.MySQLError{Number: 1406}
	errAutocommit = &mysql.MySQLError{Number: 1690, Message: "~0"}
)

// script maps a text to the replies to the statements that contain it. The last reply repeats. A reply is an error,
// the number of changed rows, a resultSet, a delay or silence.
// Other statements change one row and return none.
type script map[string][]any

type (
	resultSet [][]driver.Value
	silence   struct{}
)

// fakeServer gives a store sequences of replies that are hard to get from a real server.
type fakeServer struct {
	driver.Connector
	t  *testing.T
	db *sql.DB
	s  *mysqlstore.Store

	mu     sync.Mutex // guards the fields below
	script script
	used   map[string]int // how many replies each entry of the script has given
	log    []string
}

// onFake runs a subtest in fake time. Its store has three idle connections.
func onFake(t *testing.T, name string, replies script, test func(*testing.T, *fakeServer)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeServer{t: t}
			f.db = poolOver(t, mysqlstore.Connector(f))
			f.s = over(t, f.db, "records")
			f.play(replies)
			test(t, f)
			time.Sleep(2 * ample) // Statements without a reply time out.
			if n := f.db.Stats().InUse; n != 0 {
				t.Errorf("got %d connections in use at the end, want 0", n)
			}
		})
	})
}

// play replaces the script, clears the log and fills the pool again.
func (f *fakeServer) play(replies script) {
	synctest.Wait()
	for range 3 {
		conn, err := f.db.Conn(f.t.Context())
		if err != nil {
			f.t.Fatal(err)
		}
		defer conn.Close()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.script = replies
	f.used = map[string]int{}
	f.log = nil
}

func (f *fakeServer) reply(query string) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	if strings.HasPrefix(query, sqlTimeouts) { // These are MySQL's defaults.
		timeouts := []driver.Value{int64(50), int64(31536000), int64(28800)}
		if strings.Contains(query, "VERSION()") {
			timeouts = append(timeouts, int64(1))
		}
		return resultSet{timeouts}
	}
	if strings.Contains(query, "@@binlog_format") { // MySQL ignores MariaDB's SET STATEMENT.
		return resultSet{{false}}
	}
	if setsTimeouts(query) && f.script[sqlSet] == nil {
		return 0
	}
	f.log = append(f.log, query)
	for text, replies := range f.script {
		if strings.Contains(query, text) {
			f.used[text]++
			return replies[min(f.used[text], len(replies))-1]
		}
	}
	if strings.Contains(query, sqlSnapshot) {
		return resultSet{{int64(1), false}}
	}
	if strings.HasPrefix(query, "SELECT @@read_only") {
		return resultSet{{false}}
	}
	return 1
}

// setsTimeouts reports whether a statement only changes the session's timeouts.
func setsTimeouts(query string) bool {
	return strings.HasPrefix(query, sqlSet) || strings.HasPrefix(query, "SET wait_timeout")
}

func (f *fakeServer) execute(ctx context.Context, query string) (changed int, _ resultSet, _ error) {
	if err := ctx.Err(); err != nil {
		return 0, nil, err
	}
	switch reply := f.reply(query).(type) {
	case int:
		return reply, nil, nil
	case time.Duration:
		time.Sleep(reply)
		return 1, nil, nil
	case resultSet:
		return 0, reply, nil
	case error:
		return 0, nil, reply
	}
	<-ctx.Done()
	return 0, nil, ctx.Err()
}

// wantSent checks how many statements contained the text. "disconnect" counts the closed connections.
func (f *fakeServer) wantSent(text string, want int) {
	f.t.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	sent := slices.DeleteFunc(slices.Clone(f.log), func(query string) bool { return !strings.Contains(query, text) })
	if len(sent) != want {
		f.t.Errorf("got %q %d times, want %d", text, len(sent), want)
	}
}

// claim claims n new keys together, and joins the errors.
func (f *fakeServer) claim(ctx context.Context, n int) (err error) {
	for _, c := range claimMany(ctx, f.s, requests(newKeys(n))) {
		err = errors.Join(err, c.Err)
	}
	return err
}

// transact runs a handler for a new key.
func (f *fakeServer) transact(ctx context.Context, handler func(*sql.Tx) error) error {
	r := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
	return errorOf(f.s.Transact(ctx, r, func(_ context.Context, tx *sql.Tx, _ int) error { return handler(tx) }))
}

func (f *fakeServer) Connect(context.Context) (driver.Conn, error) {
	return fakeConn{server: f}, nil
}

type fakeConn struct {
	driver.Conn
	driver.Tx
	server *fakeServer
}

func (fakeConn) Rollback() error                          { return nil }
func (fakeConn) Ping(context.Context) error               { return nil }
func (fakeConn) ResetSession(context.Context) error       { return nil }
func (fakeConn) IsValid() bool                            { return true }
func (fakeConn) CheckNamedValue(*driver.NamedValue) error { return driver.ErrSkip }

func (c fakeConn) Close() error {
	if delay, ok := c.server.reply("disconnect").(time.Duration); ok {
		time.Sleep(delay)
	}
	return nil
}

func (c fakeConn) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	return c, errorOf(c.ExecContext(ctx, "BEGIN", nil))
}

func (c fakeConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	return fakeStmt{conn: c, query: query}, errorOf(c.ExecContext(ctx, "PREPARE", nil))
}

func (c fakeConn) ExecContext(ctx context.Context, query string, _ []driver.NamedValue) (driver.Result, error) {
	changed, _, err := c.server.execute(ctx, query)
	return driver.RowsAffected(changed), err
}

func (c fakeConn) QueryContext(ctx context.Context, query string, _ []driver.NamedValue) (driver.Rows, error) {
	_, rows, err := c.server.execute(ctx, query)
	return &rows, err
}

type fakeStmt struct {
	driver.Stmt
	conn  fakeConn
	query string
}

func (fakeStmt) Close() error                             { return nil }
func (fakeStmt) NumInput() int                            { return -1 }
func (fakeStmt) CheckNamedValue(*driver.NamedValue) error { return driver.ErrSkip }

func (s fakeStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.query, args)
}

func (s fakeStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.query, args)
}

func (*resultSet) Close() error                                      { return nil }
func (*resultSet) HasNextResultSet() bool                            { return false }
func (*resultSet) NextResultSet() error                              { return io.EOF }
func (*resultSet) ColumnTypeDatabaseTypeName(int) string             { return "" }
func (*resultSet) ColumnTypeScanType(int) reflect.Type               { return nil }
func (*resultSet) ColumnTypeNullable(int) (_, _ bool)                { return false, false }
func (*resultSet) ColumnTypePrecisionScale(int) (_, _ int64, _ bool) { return 0, 0, false }

func (r *resultSet) Columns() []string {
	if len(*r) == 0 {
		return nil
	}
	return make([]string, len((*r)[0]))
}

// Next fails at a row that holds an error.
func (r *resultSet) Next(into []driver.Value) error {
	if len(*r) == 0 {
		return io.EOF
	}
	copy(into, (*r)[0])
	*r = (*r)[1:]
	err, _ := into[0].(error)
	return err
}

// failure is the cause and the class of an expected error. The zero value expects success.
type failure struct {
	cause error
	class store.ErrorClass
}

func wantFailure(t *testing.T, err error, want failure) {
	t.Helper()
	if !errors.Is(err, want.cause) || (err != nil && store.ErrorClassOf(err) != want.class) {
		t.Errorf("got %v, want %v (%v)", err, want.cause, want.class)
	}
}

func notApplied(cause error) failure   { return failure{cause, store.NotApplied} }
func maybeApplied(cause error) failure { return failure{cause, store.MaybeApplied} }
func notRetryable(cause error) failure { return failure{cause, store.NotRetryable} }

func errorOf[T any](_ T, err error) error { return err }

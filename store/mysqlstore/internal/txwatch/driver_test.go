package txwatch

import (
	"cmp"
	"context"
	"database/sql/driver"
	"io"
	"reflect"
	"strings"
)

// fakeConn is a connection, and its own connector, that logs its calls and fails the chosen ones. The log leaves
// out the statements for wait_timeout.
type fakeConn struct {
	fullConn
	driver.Connector
	errs  map[string]error // by the text of a statement or the name of a call
	calls []string

	basicConn, basicStmt, basicRows bool // hide the optional interfaces
}

func (c *fakeConn) call(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if strings.Contains(name, engineIndex) || strings.HasPrefix(name, "SET wait_timeout") {
		return c.errs[name]
	}
	c.calls = append(c.calls, name)
	return c.errs[name]
}

func (c *fakeConn) Connect(context.Context) (driver.Conn, error) {
	if c.basicConn {
		return struct {
			driver.Conn
			driver.ConnBeginTx
			driver.ExecerContext
		}{c, c, c}, c.errs["connect"]
	}
	return c, c.errs["connect"]
}

func (c *fakeConn) Close() error                       { return c.errs["close"] }
func (c *fakeConn) IsValid() bool                      { return c.errs["validate"] == nil }
func (c *fakeConn) ResetSession(context.Context) error { return nil }
func (c *fakeConn) Commit() error                      { return c.call(context.Background(), "driver commit") }
func (c *fakeConn) Rollback() error                    { return c.call(context.Background(), "driver rollback") }

func (c *fakeConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	if o.ReadOnly {
		return c, c.call(ctx, "begin read-only")
	}
	return c, c.call(ctx, "begin")
}

func (c *fakeConn) ExecContext(ctx context.Context, query string, _ []driver.NamedValue) (driver.Result, error) {
	return driver.ResultNoRows, c.call(ctx, query)
}

func (c *fakeConn) QueryContext(ctx context.Context, query string, _ []driver.NamedValue) (driver.Rows, error) {
	if strings.Contains(query, engineIndex) {
		return timeoutsRow{}, c.call(ctx, query)
	}
	var rows driver.Rows = fakeRows{conn: c}
	if c.basicRows {
		rows = struct{ driver.Rows }{rows}
	}
	return rows, c.call(ctx, query)
}

func (c *fakeConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	var stmt driver.Stmt = fakeStmt{conn: c, query: query}
	if c.basicStmt {
		stmt = struct{ driver.Stmt }{stmt}
	}
	return stmt, c.call(ctx, "prepare")
}

type fakeStmt struct {
	fullStmt
	conn  *fakeConn
	query string
}

func (fakeStmt) Close() error  { return nil }
func (fakeStmt) NumInput() int { return 0 }

func (s fakeStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.query, args)
}

func (s fakeStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.query, args)
}

// fakeRows is an empty result that announces another one.
type fakeRows struct{ conn *fakeConn }

var _ fullRows = fakeRows{}

func (fakeRows) ColumnTypeDatabaseTypeName(int) string             { return "INT" }
func (fakeRows) ColumnTypeScanType(int) reflect.Type               { return nil }
func (fakeRows) ColumnTypeNullable(int) (_, _ bool)                { return false, false }
func (fakeRows) ColumnTypePrecisionScale(int) (_, _ int64, _ bool) { return 0, 0, false }

func (fakeRows) Columns() []string      { return []string{"n"} }
func (fakeRows) HasNextResultSet() bool { return true }
func (r fakeRows) NextResultSet() error { return cmp.Or(r.conn.errs["next result"], io.EOF) }
func (r fakeRows) Close() error         { return r.conn.errs["close rows"] }

func (r fakeRows) Next([]driver.Value) error {
	if err := r.conn.errs["next row"]; err != nil {
		return err
	}
	return io.EOF
}

// timeoutsRow is what session.read gets, with the types that servers and proxies use.
type timeoutsRow struct{}

func (timeoutsRow) Columns() []string { return make([]string, 4) }
func (timeoutsRow) Close() error      { return nil }

func (timeoutsRow) Next(into []driver.Value) error {
	copy(into, []driver.Value{uint64(50), []byte("60"), int64(28800), int64(0)})
	return nil
}

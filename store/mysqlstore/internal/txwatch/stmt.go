package txwatch

import (
	"context"
	"database/sql/driver"
)

// fullStmt lists the interfaces that a prepared statement of go-sql-driver/mysql implements.
type fullStmt interface {
	driver.Stmt
	driver.StmtExecContext
	driver.StmtQueryContext
	driver.NamedValueChecker
}

// watchedStmt wraps a prepared statement and records its errors, so that a Tx notices a rollback.
type watchedStmt struct {
	fullStmt
	conn  *watchedConn
	query string
}

func (s watchedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	if err := s.conn.beforeStatement(ctx, s.query); err != nil {
		return nil, err
	}
	result, err := s.fullStmt.ExecContext(ctx, args)
	return result, s.conn.observe(err)
}

func (s watchedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	if err := s.conn.beforeStatement(ctx, s.query); err != nil {
		return nil, err
	}
	rows, err := s.fullStmt.QueryContext(ctx, args)
	return s.conn.watchRows(rows, err)
}

// fullRows lists the interfaces that a result set of go-sql-driver/mysql implements.
type fullRows interface {
	driver.Rows
	driver.RowsNextResultSet
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// watchedRows wraps a result set and records its errors, so that a Tx notices a rollback. A query that waits for
// locks can fail at any row.
type watchedRows struct {
	fullRows
	conn *watchedConn
}

// watchRows records the error of a query, so that a Tx notices a rollback. Inside a Tx it also wraps the
// rows, to record errors that occur while they are read.
func (c *watchedConn) watchRows(rows driver.Rows, err error) (driver.Rows, error) {
	if err != nil || c.state == nil {
		return rows, c.observe(err)
	}
	if full, ok := rows.(fullRows); ok {
		return &watchedRows{full, c}, nil
	}
	c.markUnwatched()
	return rows, nil
}

func (r *watchedRows) Next(into []driver.Value) error { return r.conn.observe(r.fullRows.Next(into)) }

func (r *watchedRows) NextResultSet() error { return r.conn.observe(r.fullRows.NextResultSet()) }

// Close discards the remaining rows, which can also fail.
func (r *watchedRows) Close() error { return r.conn.observe(r.fullRows.Close()) }

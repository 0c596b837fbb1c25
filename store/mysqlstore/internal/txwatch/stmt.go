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

// watchedStmt wraps a prepared statement, so that the connection treats it like any other statement.
type watchedStmt struct {
	fullStmt
	conn  *watchedConn
	query string
}

// watchStmt wraps a statement. If another driver wrapper makes that impossible, the connection rejects transactions
// started by Begin, because any of them could use the statement.
func (c *watchedConn) watchStmt(stmt driver.Stmt, query string) (driver.Stmt, error) {
	if full, ok := stmt.(fullStmt); ok {
		return watchedStmt{full, c, query}, nil
	}
	if c.state != nil {
		_ = stmt.Close() // ErrNoConnector matters more.
		return nil, ErrNoConnector
	}
	c.hasUnwatchedStmt = true
	return stmt, nil
}

func (s watchedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return run(ctx, s.conn, s.query, func(ctx context.Context) (driver.Result, error) {
		return s.fullStmt.ExecContext(ctx, args)
	})
}

func (s watchedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return run(ctx, s.conn, s.query, func(ctx context.Context) (driver.Rows, error) {
		return s.conn.watchRows(s.fullStmt.QueryContext(ctx, args))
	})
}

// Exec is for outer wrappers that use the driver's older methods.
func (s watchedStmt) Exec(args []driver.Value) (driver.Result, error) {
	return s.ExecContext(context.Background(), numbered(args))
}

// Query is for outer wrappers that use the driver's older methods.
func (s watchedStmt) Query(args []driver.Value) (driver.Rows, error) {
	return s.QueryContext(context.Background(), numbered(args))
}

func (s watchedStmt) Close() error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.fullStmt.Close()
}

func numbered(args []driver.Value) []driver.NamedValue {
	named := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		named[i] = driver.NamedValue{Ordinal: i + 1, Value: arg}
	}
	return named
}

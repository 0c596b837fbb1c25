package txwatch

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
)

// Connector wraps the connections of c so that they watch the transactions of [Begin]. mayRollBack reports whether a
// statement's error may have rolled back all or part of its transaction; later statements are then refused.
func Connector(c driver.Connector, mayRollBack func(error) bool) driver.Connector {
	return &connector{c, mayRollBack}
}

type connector struct {
	driver.Connector
	mayRollBack func(error) bool
}

// Connect opens a connection and wraps it if it supports all the needed driver interfaces.
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if full, ok := conn.(fullConn); ok {
		return &watchedConn{fullConn: full, mayRollBack: c.mayRollBack}, err
	}
	return conn, err
}

// Close closes the wrapped connector if that is an io.Closer.
func (c *connector) Close() error {
	if closer, ok := c.Connector.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}

// fullConn lists the interfaces that a connection of go-sql-driver/mysql implements.
type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
	driver.Pinger
	driver.SessionResetter
	driver.Validator
	driver.NamedValueChecker
}

// watchedConn wraps a driver connection and records failed statements, so that a Tx notices a rollback even if
// the handler ignores the error. It needs no lock, because database/sql serializes the calls.
type watchedConn struct {
	fullConn
	mayRollBack      func(error) bool
	state            *Tx  // the open transaction of Begin, or nil
	txLeftOpen       bool // a transaction could not be ended or cleaned up, so the connection must not be reused
	hasUnwatchedStmt bool // the connection has a prepared statement whose errors are not seen
}

// observe notes that a statement of the open transaction has failed, and returns err.
func (c *watchedConn) observe(err error) error {
	if err == nil || c.state == nil || errors.Is(err, driver.ErrSkip) || err == io.EOF {
		return err
	}
	c.state.failed.Store(true)
	if c.mayRollBack(err) {
		c.state.aborted.Store(true)
	}
	return err
}

// checkUsable returns an error if the connection must not execute another statement, because the server has rolled
// its transaction back, or because a COMMIT or ROLLBACK did not go through.
func (c *watchedConn) checkUsable() error {
	if c.txLeftOpen { // An outer driver wrapper may hide IsValid from the pool.
		return driver.ErrBadConn
	}
	if c.state != nil && c.state.aborted.Load() {
		return errTxAborted
	}
	return nil
}

// checkStatement is checkUsable for a statement. It also applies the rule of [Tx.BeginSharedHandler].
func (c *watchedConn) checkStatement(query string) error {
	if err := c.checkUsable(); err != nil || c.state == nil {
		return err
	}
	if c.state.shared.Load() && !leavesTxOpen(query) {
		c.state.failed.Store(true)
		c.state.aborted.Store(true)
		return errMayEndTx
	}
	return nil
}

// beforeStatement returns an error if a statement must not be sent. It applies the rules of [Tx.Guard].
func (c *watchedConn) beforeStatement(ctx context.Context, query string) error {
	t := c.state
	if err := c.checkStatement(query); err != nil || t == nil || !t.guarded.Load() {
		return err
	}
	switch effectOf(query) {
	case keepsOpen:
		return nil
	case ends:
		t.refused.Store(true)
		t.aborted.Store(true)
		return errEndsTx
	case mayEnd:
		t.sentUnknown.Store(true)
	case usesSavepoint: // Our savepoint must come first, because a rollback to an earlier one would remove it.
	}
	if t.hasSavepoint.Load() {
		return nil
	}
	_, err := c.fullConn.ExecContext(ctx, setSavepoint, nil)
	t.hasSavepoint.Store(err == nil)
	return c.observe(err)
}

var errEndsTx = errors.New("mysqlstore: this statement would end the handler's transaction: remove BEGIN, COMMIT," +
	" ROLLBACK and LOCK TABLES, and create, change or truncate tables outside the handler")

// errTxAborted is returned to a handler that executes a statement after the server has rolled its transaction back.
var errTxAborted = errors.New("mysqlstore: an earlier statement has ended this transaction, such as by a deadlock:" +
	" return the error of that statement")

// BeginTx begins a transaction, and watches it if it comes from Begin.
func (c *watchedConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	if err := c.checkUsable(); err != nil {
		return nil, err
	}
	tx, err := c.fullConn.BeginTx(ctx, o)
	w, _ := ctx.Value(txKey{}).(*Tx)
	if err != nil || w == nil {
		return tx, err
	}
	w.watched.Store(true)
	c.state = w
	if c.hasUnwatchedStmt {
		c.markUnwatched()
	}
	return watchedTx{tx, c, w}, nil
}

func (c *watchedConn) IsValid() bool { return !c.txLeftOpen && c.fullConn.IsValid() }

func (c *watchedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if err := c.beforeStatement(ctx, query); err != nil {
		return nil, err
	}
	result, err := c.fullConn.ExecContext(ctx, query, args)
	return result, c.observe(err)
}

func (c *watchedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if err := c.beforeStatement(ctx, query); err != nil {
		return nil, err
	}
	rows, err := c.fullConn.QueryContext(ctx, query, args)
	return c.watchRows(rows, err)
}

func (c *watchedConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	if err := c.beforeStatement(ctx, query); err != nil {
		return nil, err
	}
	stmt, err := c.fullConn.PrepareContext(ctx, query)
	if err := c.observe(err); err != nil {
		return nil, err
	}
	if full, ok := stmt.(fullStmt); ok {
		return watchedStmt{full, c, query}, nil
	}
	c.hasUnwatchedStmt = true
	c.markUnwatched()
	return stmt, nil
}

// markUnwatched notes that a statement may roll back without this wrapper seeing an error. Tx.MaybeRolledBack then
// returns true.
func (c *watchedConn) markUnwatched() {
	if c.state != nil {
		c.state.failed.Store(true)
		c.state.sentUnknown.Store(true)
	}
}

// containsFold reports whether the query contains a lower-case word, ignoring case. It does not copy the
// query, which may be large.
func containsFold(query, word string) bool {
	for i := 0; i+len(word) <= len(query); i++ {
		if query[i]|0x20 == word[0] && strings.EqualFold(query[i:i+len(word)], word) {
			return true
		}
	}
	return false
}

// watchedTx is a driver transaction whose COMMIT and ROLLBACK can time out. It takes their context from the Tx,
// because Commit and Rollback of database/sql accept none.
type watchedTx struct {
	driver.Tx
	conn  *watchedConn
	state *Tx
}

// Commit commits if Tx.Commit has asked for it. If the handler calls sql.Tx.Commit, it returns ErrEnded instead.
func (t watchedTx) Commit() error {
	return t.end("COMMIT", func() error {
		t.conn.txLeftOpen = true
		t.state.refused.Store(true)
		return ErrEnded
	})
}

func (t watchedTx) Rollback() error { return t.end("ROLLBACK", t.Tx.Rollback) }

func (t watchedTx) end(statement string, otherwise func() error) error {
	defer t.restoreSession()
	t.conn.state = nil
	t.state.done.Store(true)
	ctx := t.state.endCtx.Load()
	if ctx == nil {
		return otherwise()
	}
	_, err := t.conn.fullConn.ExecContext(*ctx, statement, nil)
	// After an error, such as an expired context, the transaction may still be open. The next transaction on
	// this connection would commit it.
	t.conn.txLeftOpen = err != nil
	return err
}

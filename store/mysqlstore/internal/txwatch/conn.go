package txwatch

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// Connector wraps the connections of c so that they watch transactions started by [Begin]. mayRollBack reports whether
// a statement's error may have rolled back all or part of its transaction; later statements are then rejected.
func Connector(c driver.Connector, mayRollBack func(error) bool) driver.Connector {
	return &connector{c, mayRollBack}
}

type connector struct {
	driver.Connector
	mayRollBack func(error) bool
}

// connectTimeout limits the handshake, which the driver's timeout does not. database/sql replaces broken connections
// one after the other and without a deadline, so a stalled handshake would block the pool forever.
const connectTimeout = 15 * time.Second

// Connect opens a connection and wraps it if it supports all the needed driver interfaces.
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, connectTimeout)
		defer cancel()
	}
	conn, err := c.Connector.Connect(ctx)
	if full, ok := conn.(fullConn); ok {
		s := session{conn: full, prepared: map[string]values{}}
		return &watchedConn{fullConn: full, mayRollBack: c.mayRollBack, session: s}, err
	}
	return conn, err
}

// Close closes the wrapped connector if it is an io.Closer.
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

// watchedConn wraps a driver connection. It records failed statements, so that a Tx notices a rollback even if the
// handler ignores the error, and it gives each statement the correct timeouts.
type watchedConn struct {
	fullConn
	mayRollBack func(error) bool

	// mu guards the fields below and the driver's connection, which the timer of keepalive.go uses, too.
	mu               sync.Mutex
	session          session
	state            *Tx            // the open transaction of Begin, or nil
	short            *ShortTimeouts // set while the store uses the connection for its own statements
	lastReply        time.Time      // when a statement last succeeded
	timer            *time.Timer    // nil until it is first needed
	broken           bool           // it is closed, or its transaction or timeouts are in an unknown state
	hasUnwatchedStmt bool           // it has a prepared statement that bypasses this wrapper
}

// errTxAborted is returned to a handler that executes a statement after the server has rolled its transaction back.
var errTxAborted = errors.New("mysqlstore: this transaction was aborted by an earlier error, such as a deadlock;" +
	" return that error from the handler")

var errEndsTx = errors.New("mysqlstore: this statement would end the handler's transaction; remove BEGIN, COMMIT," +
	" ROLLBACK, LOCK TABLES and DDL statements such as TRUNCATE from the handler")

var errMayEndTx = errors.New("mysqlstore: this statement could end the batch's shared transaction;" +
	" use single SELECT, INSERT, UPDATE and DELETE statements, or use Tx or SubscribeTx")

// BeginTx begins a transaction, and watches it if it comes from Begin.
func (c *watchedConn) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, _ := ctx.Value(txKey{}).(*Tx)
	switch {
	case c.broken:
		return nil, driver.ErrBadConn
	case t == nil:
		if err := c.setTimeouts(ctx); err != nil {
			return nil, err
		}
		return c.fullConn.BeginTx(ctx, o)
	case c.hasUnwatchedStmt:
		return nil, ErrNoConnector
	}
	if _, err := c.fullConn.BeginTx(ctx, o); err != nil { // watchedTx ends the transaction with its own statements.
		return nil, err
	}
	t.watched.Store(true)
	c.state = t
	c.lastReply = time.Now()
	c.startTimer(t.idleTimeout)
	return watchedTx{c, t}, nil
}

func (c *watchedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	return run(ctx, c, query, func(ctx context.Context) (driver.Result, error) {
		return c.fullConn.ExecContext(ctx, query, args)
	})
}

func (c *watchedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return run(ctx, c, query, func(ctx context.Context) (driver.Rows, error) {
		return c.watchRows(c.fullConn.QueryContext(ctx, query, args))
	})
}

func (c *watchedConn) PrepareContext(ctx context.Context, query string) (driver.Stmt, error) {
	return send(ctx, c, query, func(ctx context.Context) (driver.Stmt, error) {
		if c.state != nil {
			c.state.unprobed = keepsOpen // Preparing executes nothing.
		}
		stmt, err := c.fullConn.PrepareContext(ctx, query)
		if err != nil {
			return nil, err
		}
		return c.watchStmt(stmt, query)
	})
}

// Begin is for outer wrappers that use the driver's older methods.
func (c *watchedConn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

// Prepare is for outer wrappers that use the driver's older methods.
func (c *watchedConn) Prepare(query string) (driver.Stmt, error) {
	return c.PrepareContext(context.Background(), query)
}

func (c *watchedConn) Ping(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken {
		return driver.ErrBadConn
	}
	return c.fullConn.Ping(ctx)
}

func (c *watchedConn) ResetSession(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken {
		return driver.ErrBadConn
	}
	return c.fullConn.ResetSession(ctx)
}

func (c *watchedConn) IsValid() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.broken && c.fullConn.IsValid()
}

func (c *watchedConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.broken = true
	c.stopTimer()
	return c.fullConn.Close()
}

// send calls execute, which passes a query to the driver, unless the query must be rejected.
func send[T any](ctx context.Context, c *watchedConn, query string,
	execute func(context.Context) (T, error)) (result T, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken { // An outer driver wrapper may hide IsValid from the pool.
		return result, driver.ErrBadConn
	}
	ctx, returned := c.limit(ctx)
	defer func() {
		returned()
		if err != nil && errors.Is(context.Cause(ctx), errFailover) {
			err = fmt.Errorf("%w: %w", errFailover, err)
		}
	}()
	if err := c.guard(ctx, query); err != nil {
		return result, err
	}
	if err := c.setTimeouts(ctx); err != nil {
		return result, c.observe(err)
	}
	if c.short == nil {
		c.session.observe(query, c.state)
	}
	result, err = execute(ctx)
	if err == nil && c.state != nil {
		c.lastReply = time.Now()
	}
	err = c.observe(err)
	if !errors.Is(err, driver.ErrSkip) {
		c.probe()
	}
	return result, err
}

// probe asks the server whether a transaction is open, once a statement that may have ended it has returned its full
// result. It cannot wait for Tx.Release, because a deadlock or a lost connection may come first.
//
// Outside a transaction, a new savepoint does not last until the next statement. Releasing an older savepoint would
// prove more, but would also remove those that the handler has set since.
func (c *watchedConn) probe() {
	t := c.state
	if t == nil || t.unprobed == keepsOpen || t.rows.Load() != nil || t.aborted.Load() {
		return
	}
	latest := t.unprobed
	t.unprobed = keepsOpen
	ctx, cancel := context.WithTimeout(context.Background(), ownTimeout)
	defer cancel()
	c.session.noteOwnStatement(t, 0)
	_, err := c.fullConn.ExecContext(ctx, setProbe, nil)
	if err == nil {
		_, err = c.fullConn.ExecContext(ctx, releaseProbe, nil)
	}
	if !IsNoSavepoint(c.observe(err)) {
		return
	}
	if latest == mayHideDeadlock && !t.endedByStatement.Load() { // DO cannot commit, so the server has rolled back.
		t.aborted.Store(true)
		return
	}
	t.endedByStatement.Store(true)
}

// guard returns an error if a statement must not be sent. It applies the rules of [Tx.Guard] and [Tx.GuardShared].
func (c *watchedConn) guard(ctx context.Context, query string) error {
	t := c.state
	switch {
	case t == nil:
		return nil
	case t.aborted.Load():
		return errTxAborted
	case !t.hasHandler():
		return nil
	}
	effect := effectOf(query)
	switch {
	case effect == keepsOpen:
		return nil
	case t.shared.Load() && effect != usesSavepoint:
		t.aborted.Store(true)
		return errMayEndTx
	case effect == ends:
		t.rejected.Store(true)
		t.aborted.Store(true)
		return errEndsTx
	}
	t.maybeRolledBack.Store(true) // Any statement that gets here uses a savepoint or makes us set one.
	switch {
	case t.shared.Load():
		return nil
	case effect == mayHideDeadlock:
		t.unprobed = mayHideDeadlock
		return nil
	case effect == mayEnd:
		t.sentUnknown.Store(true)
		t.unprobed = mayEnd
	}
	// Our savepoint must come before the handler's, because a rollback to an earlier one would remove it.
	if t.hasSavepoint.Load() {
		return nil
	}
	c.session.noteOwnStatement(t, 0)
	_, err := c.fullConn.ExecContext(ctx, setSavepoint, nil)
	t.hasSavepoint.Store(err == nil)
	return c.observe(err)
}

// setTimeouts gives the session the timeouts of [WithShortTimeouts], those of the open transaction of Begin, or else
// its own.
func (c *watchedConn) setTimeouts(ctx context.Context) error {
	if c.short != nil {
		return nil
	}
	if short, ok := ctx.Value(shortKey{}).(*ShortTimeouts); ok {
		return short.apply(ctx, c)
	}
	if c.state == nil && !c.session.changed() {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	err := c.session.setFor(ctx, c.state)
	if err == nil {
		return nil
	}
	c.broken = true
	if c.state == nil && ctx.Err() == nil {
		return driver.ErrBadConn // The caller's statement was not sent, so the pool takes another connection.
	}
	return err
}

// observe notes that a statement of the open transaction has failed, and returns err.
func (c *watchedConn) observe(err error) error {
	//nolint:errorlint // database/sql also treats a wrapped io.EOF as a failure.
	if err == nil || c.state == nil || errors.Is(err, driver.ErrSkip) || err == io.EOF {
		return err
	}
	c.state.maybeRolledBack.Store(true)
	if c.mayRollBack(err) {
		c.state.aborted.Store(true)
	}
	return err
}

// ownTimeout limits statements for which no caller passes a context: a probe, and a rollback that does not come from
// [Tx.Rollback], such as the one after a context has ended.
const ownTimeout = 5 * time.Second

// watchedTx is a driver transaction whose COMMIT and ROLLBACK can time out. It takes their context from the Tx,
// because Commit and Rollback of database/sql accept none.
type watchedTx struct {
	conn  *watchedConn
	state *Tx
}

// Commit commits if Tx.Commit has asked for it and the transaction is intact. Otherwise it rolls back. It can ignore an
// error of the rollback, because the connection is closed then, which also rolls back.
func (t watchedTx) Commit() error {
	ctx := t.state.endCtx.Load()
	switch {
	case ctx == nil: // The handler has called sql.Tx.Commit.
		t.state.rejected.Store(true)
		_ = t.Rollback()
		return ErrEnded
	case t.state.aborted.Load(): // A handler goroutine hit a deadlock or similar after Tx.Release.
		_ = t.Rollback()
		return ErrRolledBack
	}
	return t.end(*ctx, "COMMIT")
}

func (t watchedTx) Rollback() error {
	if ctx := t.state.endCtx.Load(); ctx != nil {
		return t.end(*ctx, "ROLLBACK")
	}
	ctx, cancel := context.WithTimeout(context.Background(), ownTimeout)
	defer cancel()
	return t.end(ctx, "ROLLBACK")
}

func (t watchedTx) end(ctx context.Context, statement string) error {
	c := t.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state = nil
	t.state.done.Store(true)
	for _, cancel := range t.state.cancels {
		cancel(nil)
	}
	_, err := c.fullConn.ExecContext(ctx, statement, nil)
	c.lastReply = time.Now()
	// After an error, such as an expired context, the transaction may still be open. The next transaction on
	// this connection would commit it.
	c.broken = c.broken || err != nil
	return err
}

package mysqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore/internal/txwatch"
)

// pool sends statements through the user's connection pool, and repairs or closes connections after errors. The methods
// that keep reads on the primary are in primary.go, and those that limit lock waits are in lockwait.go.
type pool struct {
	db        *sql.DB
	resets    neterr.ResetLimiter
	failovers txwatch.Failovers
	observe   func(sql.Result, error) (sql.Result, error) // sees the result of each write, and returns it

	tableLockProbe string               // a statement that waits for locks on the whole table, but for no row
	prefixWorks    atomic.Pointer[bool] // the result of acceptsPrefix; nil if it is not known
	hasConnector   atomic.Bool          // a Connector is known to set the timeouts of our statements
	shards         atomic.Int64         // how many shards use db; 0 if the Store is not a shard

	// Only tests change these timeouts.
	endTimeout      time.Duration // limits a commit or a rollback
	readBackTimeout time.Duration // limits the reads that find out whether a commit has happened
	abandonAfter    time.Duration // limits an optimistic INSERT
	idleTimeout     int64         // the wait_timeout of our own transactions, in seconds

	background batcher.Tasks
	limiter    atomic.Pointer[batcher.ConnLimiter] // shards with the same db share it
	cooldown   atomic.Pointer[cooldown]            // shared in the same way
}

// send borrows a connection for one statement outside a transaction. It calls use with the statement's text, and again
// after a conflict. The server lets the statement wait at most a second for each lock.
func (p *pool) send(ctx context.Context, q *statement, use func(context.Context, *sql.Conn, string) error) error {
	prefixWorks, err := p.acceptsPrefix(ctx)
	if err != nil {
		return err
	}
	text := q.String()
	with := p.withConn
	if prefixWorks && strings.Contains(text, "@@autocommit") {
		text = shortLockWaitsFor + text
		with = p.withUnchangedConn
	}
	err = with(ctx, func(ctx context.Context, conn *sql.Conn) error {
		return retryConflicts(ctx, func() error { return use(ctx, conn, text) })
	})
	return p.checkTableLock(ctx, err)
}

// exec executes a statement and returns the number of rows that it has changed.
func (p *pool) exec(ctx context.Context, q *statement) (changed int64, err error) {
	err = p.send(ctx, q, func(ctx context.Context, conn *sql.Conn, text string) (err error) {
		changed, err = rowsAffected(p.observe(conn.ExecContext(ctx, text)))
		return err
	})
	return changed, err
}

// update executes a statement that should change one row for each call. If it changes fewer, update returns all
// calls, because the server does not say which rows it has changed.
func (p *pool) update(ctx context.Context, q *statement, calls []*call) (pending []*call, err error) {
	changed, err := p.exec(ctx, q)
	if err != nil || changed == int64(len(calls)) {
		return nil, err
	}
	for _, c := range calls {
		c.maybeWritten = c.maybeWritten || changed > 0
	}
	return calls, nil
}

// repairConnections fixes the session settings or closes idle connections if a call has failed
// because of its connection.
func (p *pool) repairConnections(ctx context.Context, calls []*call) {
	if slices.ContainsFunc(calls, func(c *call) bool { return isBadSession(c.err) }) {
		p.resetSessions(ctx)
	}
	if i := slices.IndexFunc(calls, func(c *call) bool { return c.err != nil && isConnectionError(c.err) }); i >= 0 {
		p.closeIdleConns(calls[i].err)
	} else if len(calls) > 0 && calls[0].err == nil {
		p.resets.Succeeded()
	}
}

// resetSessions calls resetSession on every idle connection of the pool, to undo settings such as autocommit=0.
func (p *pool) resetSessions(ctx context.Context) {
	for range p.db.Stats().Idle {
		conn, err := p.db.Conn(ctx)
		if err != nil {
			return
		}
		defer conn.Close() // Holding each connection until the end makes the loop get a different one.
		if resetSession(ctx, conn) != nil {
			return // The next try then fails with an error that lists the settings.
		}
	}
}

// closeIdleConns closes the pool's idle connections if a new connection might avoid err, as after a failover. Call
// it after the failed connection is back in the pool. It acts on every "read-only server" error, but is rate-limited
// for other errors.
func (p *pool) closeIdleConns(err error) {
	if !isConnectionError(err) || (!isReadOnly(err) && !p.resets.Allow(errorNumber(err) != 0)) {
		return
	}
	p.prefixWorks.Store(nil) // New connections may have other settings.
	for n := p.db.Stats().Idle; n > 0 && p.db.Stats().Idle > 0; n-- {
		// The call's context may have ended. This timeout ends the wait if others take the idle connections first.
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		conn, err := p.db.Conn(ctx)
		cancel()
		if err != nil {
			return
		}
		discard(conn)
	}
}

// noConn marks err as a failure to get a connection, and adds a remedy if all connections are in use.
func (p *pool) noConn(err error) error {
	if stats := p.db.Stats(); stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections {
		err = fmt.Errorf("%w: all %d pool connections are in use: increase SetMaxOpenConns"+
			" and make sure handlers use only their transaction", err, stats.InUse)
	}
	return noConnection{err}
}

// storeError wraps an error in a classified [store.Error], and closes idle connections if a new connection might
// avoid the error. The failed operation must already have returned its connection to the pool.
func (p *pool) storeError(op string, err error) error {
	if neterr.As[*store.Problem](err) {
		return err
	}
	p.closeIdleConns(err)
	class, _ := classify(err)
	return &store.Error{Driver: "mysqlstore", Op: op, Class: class, Err: cause(err, nil)}
}

// transactFailed wraps the error of a transaction in a [store.Error] of the given class. NotApplied becomes
// NotRetryable if the error is known to be permanent.
func (p *pool) transactFailed(err error, class store.ErrorClass) error {
	p.closeIdleConns(err)
	if known, _ := classify(err); known == store.NotRetryable && class == store.NotApplied {
		class = known
	}
	if errors.Is(err, store.ErrNotOwner) || errors.Is(err, store.ErrInvalid) {
		return err
	}
	return &store.Error{Driver: "mysqlstore", Op: "transact", Class: class, Err: cause(err, nil)}
}

// isConnectionError reports whether a new connection might avoid the error. Most server errors count, because
// an open session keeps its server, its settings and some of its privileges.
func isConnectionError(err error) bool {
	switch n := errorNumber(err); {
	case neterr.IsNotSent(err), neterr.IsOp(err, "dial"),
		isBadSession(err), mayRollBack(err), isRowError(err), n == erManyPrepared:
		return false
	case n == 1040, n == 1203, n == 1226, n == 1129, n == 1135, n == erAccessDenied:
		return false // The server refuses new connections, so keep the open ones.
	case n != 0:
		return true
	}
	return neterr.IsContext(err) || errors.Is(err, mysql.ErrInvalidConn) || errors.Is(err, driver.ErrBadConn) ||
		neterr.As[net.Error](err)
}

// discard closes a connection instead of returning it to the pool.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // Raw only returns the same error.
}

func rowsAffected(result sql.Result, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func retryConflicts(ctx context.Context, execute func() error) error {
	for try := 0; ; try++ {
		err := execute()
		if !isConflict(err) || try == maxConflictRetries || !batcher.Backoff(ctx, try, minBackoff, maxBackoff) {
			return err
		}
	}
}

const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

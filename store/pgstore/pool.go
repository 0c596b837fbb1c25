package pgstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync/atomic"
	"time"

	basepool "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore/internal/txconn"
)

// These are the numbers of retries.
const (
	staleRetries    = 3  // after a connection has broken
	conflictRetries = 40 // after a conflict with another writer; they take about 1.3 s
	claimRetries    = 6  // of a claim, which can answer Busy instead; they take about 50 ms
)

// pool runs statements on the user's connection pool, and closes the connections that a failure has made useless.
type pool struct {
	db         *sql.DB
	resets     neterr.ResetLimiter
	background batcher.Tasks
	limiter    batcher.TxLimiter
}

// admit waits until the pool has room for a handler's transaction. Call release after its end.
func (p *pool) admit(ctx context.Context) (release func(), err error) {
	release, err = p.limiter.Acquire(ctx, p.db, "SetMaxOpenConns, pool_max_conns or store.postgres.max_open")
	return release, readError(opTransact, err)
}

// do is like once, but calls use again after a conflict or on a stale connection.
func (p *pool) do(ctx context.Context, use func(context.Context, *sql.Conn) error) error {
	maybeApplied := false
	for try := 0; ; try++ {
		err := markUnknown(p.once(ctx, use), maybeApplied)
		if !shouldRetry(err, try) || !backoff(ctx, try+1) {
			return err
		}
		maybeApplied = classify(err) == store.MaybeApplied
	}
}

// once calls use with a connection. It returns when ctx ends, which lib/pq does not on a silent network. After an error
// use may therefore still be running. A success after the end of ctx counts as an error, because the driver may have
// cancelled the commit's wait for a synchronous standby.
func (p *pool) once(ctx context.Context, use func(context.Context, *sql.Conn) error) error {
	if err := ctx.Err(); err != nil {
		return neterr.NotSent(err)
	}
	var connected atomic.Bool
	var err error
	ended := p.background.Await(ctx, func() {
		basepool.Stack()
		var conn *sql.Conn
		conn, err = p.db.Conn(ctx)
		if err != nil {
			err = p.noConnection(err)
			return
		}
		defer conn.Close()
		connected.Store(true)
		if ctx.Err() != nil { // The caller may have been told that nothing was sent.
			return
		}
		defer closeIfStuck(ctx, conn)()
		err = use(ctx, conn)
		if err == nil {
			p.resets.Succeeded()
		} else {
			p.failed(conn, err)
		}
	})
	if p.isSilent(ended) {
		p.background.Go(p.closeIdle)
	}
	switch {
	case ended == nil:
		return err
	case !connected.Load():
		return p.noConnection(ended)
	}
	return ended
}

// noConnection marks the failure to get a connection, and adds a remedy if all connections are in use.
func (p *pool) noConnection(err error) error {
	if stats := p.db.Stats(); stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections {
		err = fmt.Errorf("%w: all %d connections of the pool are in use: raise SetMaxOpenConns,"+
			" and let handlers use only their transaction", err, stats.InUse)
	}
	return neterr.NotSent(err)
}

// failed closes conn if a new connection might avoid the error. After a restart or a failover the idle connections
// are useless too, so it closes them as well.
func (p *pool) failed(conn *sql.Conn, err error) {
	stale := isStale(err)
	if stale {
		discard(conn)
	}
	if stale || p.isSilent(err) {
		p.closeIdle()
	}
}

// isSilent reports whether err is a timeout and no statement has succeeded lately. It is true at most once a second.
func (p *pool) isSilent(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) && p.resets.Allow(false)
}

// closeIdle closes the idle connections. It takes them concurrently, because pgx pings each before it hands it out.
func (p *pool) closeIdle() {
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	defer cancel()
	var closing batcher.Tasks
	for range p.db.Stats().Idle {
		closing.Go(func() {
			if p.db.Stats().Idle == 0 {
				return
			}
			if conn, err := p.db.Conn(ctx); err == nil {
				discard(conn)
			}
		})
	}
	_ = closing.Wait(ctx) // lib/pq may hang in a new connection, and the failed call must not wait for that.
}

// discard closes a connection instead of giving it back to the pool.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(c any) error { // Raw only returns the same error.
		if pgConn := txconn.Unwrap(c).PgConn; pgConn != nil { // A pgxpool would keep the connection if it were open.
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_ = pgConn.Close(ctx) // It closes the socket in any case.
		}
		return driver.ErrBadConn
	})
}

// closeIfStuck closes a connection of lib/pq a second after ctx has ended, unless stop is called before. That driver
// only asks the server to cancel, so a silent network would fill the pool with blocked connections. Its Close is safe
// during a statement. No statement may be running on conn when closeIfStuck is called.
func closeIfStuck(ctx context.Context, conn *sql.Conn) (stop func() bool) {
	var closer io.Closer
	_ = conn.Raw(func(c any) error { // Raw fails only if the connection is closed already.
		if reflect.TypeOf(c).String() == "*pq.conn" {
			closer, _ = c.(io.Closer)
		}
		return nil
	})
	if closer == nil {
		return func() bool { return true }
	}
	var decided atomic.Bool
	stopWatching := context.AfterFunc(ctx, func() {
		time.AfterFunc(time.Second, func() {
			if !decided.Swap(true) {
				_ = closer.Close() // The blocked statement reports the failure.
			}
		})
	})
	return func() bool {
		stopWatching()
		return !decided.Swap(true)
	}
}

// shouldRetry reports whether to repeat a call that has failed with err after so many retries.
func shouldRetry(err error, retries int) bool {
	return (isConflict(err) && retries < conflictRetries) || (isStale(err) && retries < staleRetries)
}

// backoff sleeps before every try but try 0. It returns false if ctx has ended.
func backoff(ctx context.Context, try int) bool {
	if try == 0 {
		return ctx.Err() == nil
	}
	return batcher.Backoff(ctx, try-1, time.Millisecond, 50*time.Millisecond)
}

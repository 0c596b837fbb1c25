package mysqlstore

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
	"sync"
	"time"
)

// A connection with shortened timeouts waits up to maxIdle for our next statement, which then saves three round trips.
// After maxKeep it returns to the pool in any case, so that the pool can enforce its maximum lifetime.
const (
	maxIdle = 10 * time.Millisecond
	maxKeep = time.Second
)

// shortenedConn is a connection whose timeouts must be restored before it returns to the pool.
type shortenedConn struct {
	conn  *sql.Conn
	old   timeouts
	taken time.Time
	waits *lockWaits // differs from the pool's after its idle connections were closed
}

// takeShortened returns the connection of a statement that has just ended, or else shortens the timeouts of another.
func (p *pool) takeShortened(ctx context.Context, waits *lockWaits) (shortenedConn, error) {
	if err := ctx.Err(); err != nil {
		return shortenedConn{}, p.noConn(err)
	}
	for c := p.kept.pop(); c != nil; c = p.kept.pop() {
		if c.waits == waits && isAlive(ctx, c.conn) {
			return *c, nil
		}
		discard(c.conn)
	}
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return shortenedConn{}, p.noConn(err)
	}
	old, err := readTimeouts(ctx, conn)
	if err != nil {
		_ = conn.Close() // It fails only if the connection is closed already.
		return shortenedConn{}, noConnection{err}
	}
	c := shortenedConn{conn: conn, old: old, taken: time.Now(), waits: waits}
	short := timeouts{row: 1, table: 1, idle: p.idleTimeout}
	if _, err := conn.ExecContext(ctx, short.setStatement()); err != nil {
		c.release(ctx)
		return shortenedConn{}, noConnection{err}
	}
	return c, nil
}

// isAlive makes the check that database/sql makes before it reuses a connection. It takes no round trip.
func isAlive(ctx context.Context, conn *sql.Conn) bool {
	err := conn.Raw(func(driverConn any) error {
		if resetter, ok := driverConn.(driver.SessionResetter); ok {
			return resetter.ResetSession(ctx)
		}
		return nil
	})
	return err == nil
}

// mayKeep reports whether c may wait for our next statement. It may not if the pool has no other connection left.
func (p *pool) mayKeep(c shortenedConn) bool {
	stats := p.db.Stats()
	exhausted := stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections
	return !exhausted && time.Since(c.taken) < maxKeep
}

// keep lets c wait for our next statement, and returns it to the pool if none comes.
func (p *pool) keep(c shortenedConn) {
	p.kept.push(&c)
	p.background.Go(func() {
		time.Sleep(maxIdle)
		if !p.kept.remove(&c) {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		restoreOrDiscard(ctx, c.conn, c.old)
		if c.waits != p.lockWaits.Load() { // The idle connections were closed, perhaps during the restore.
			discard(c.conn)
		}
		_ = c.conn.Close() // It fails only if the connection is closed already.
	})
}

func (c shortenedConn) release(ctx context.Context) {
	restoreOrDiscard(ctx, c.conn, c.old)
	_ = c.conn.Close() // It fails only if the connection is closed already.
}

// keptConns holds idle connections whose timeouts are still shortened. The store keeps them out of the application's
// pool for a few milliseconds, so that its next statement need not change the timeouts again.
type keptConns struct {
	mu    sync.Mutex // guards conns
	conns []*shortenedConn
}

func (k *keptConns) push(c *shortenedConn) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.conns = append(k.conns, c)
}

// pop removes the newest connection, so that surplus ones return to the pool. It returns nil if there is none.
func (k *keptConns) pop() *shortenedConn {
	k.mu.Lock()
	defer k.mu.Unlock()
	last := len(k.conns) - 1
	if last < 0 {
		return nil
	}
	c := k.conns[last]
	k.conns = k.conns[:last]
	return c
}

// remove removes c, and reports whether it was still waiting.
func (k *keptConns) remove(c *shortenedConn) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	before := len(k.conns)
	k.conns = slices.DeleteFunc(k.conns, func(other *shortenedConn) bool { return other == c })
	return len(k.conns) < before
}

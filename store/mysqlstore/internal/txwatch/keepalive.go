package txwatch

import (
	"context"
	"time"
)

// A transaction of Begin sets a short wait_timeout, so the server closes its connection when the client is unreachable.
// A timer keeps that from happening to a client that is alive. Whenever the connection has been idle for a third of
// the timeout, the timer sends a statement: in the transaction an empty one, and afterwards one that restores the
// session's own timeouts. It also restores them after ShortTimeouts.End.

// keepAliveStatement is used instead of a ping, because a proxy may reply to a ping itself.
const keepAliveStatement = "DO 0"

// restoreTimeout is short, because a user of the pool may be waiting for the connection.
const restoreTimeout = time.Second

// silenceFor returns how long a connection with the given wait_timeout may be silent before the timer acts.
func silenceFor(idleTimeout int64) time.Duration { return time.Duration(idleTimeout) * time.Second / 3 }

// startTimer starts or restarts the timer. The caller holds c.mu.
func (c *watchedConn) startTimer(idleTimeout int64) {
	if c.timer == nil {
		c.timer = time.AfterFunc(silenceFor(idleTimeout), c.onTimer)
		return
	}
	c.timer.Reset(silenceFor(idleTimeout))
}

func (c *watchedConn) stopTimer() {
	if c.timer != nil {
		c.timer.Stop()
	}
}

func (c *watchedConn) onTimer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.broken || c.short != nil || (c.state == nil && !c.session.changed()) {
		return
	}
	idleTimeout := c.session.current[idle]
	if c.state != nil {
		idleTimeout = c.state.idleTimeout
	}
	if left := silenceFor(idleTimeout) - time.Since(c.lastReply); left > 0 {
		c.timer.Reset(left)
		return
	}
	if c.state == nil {
		c.restoreTimeouts()
		return
	}
	if time.Now().Before(c.state.aliveUntil) {
		c.keepAlive()
	}
	c.startTimer(idleTimeout)
}

// restoreTimeouts gives an idle connection its own timeouts back. The caller holds c.mu.
func (c *watchedConn) restoreTimeouts() {
	ctx, cancel := context.WithTimeout(context.Background(), restoreTimeout)
	defer cancel()
	_ = c.setTimeouts(ctx) // After an error, the pool replaces the connection.
}

// keepAlive shows the server that the client of the open transaction is alive. No statement can be sent while a result
// is unread, so it reads that first. If the result is too large for that, the server is still busy sending it.
func (c *watchedConn) keepAlive() {
	if rows := c.state.rows.Load(); rows != nil {
		rows.readAhead()
	}
	if c.state.rows.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.state.idleTimeout)*time.Second)
	defer cancel()
	c.session.noteOwnStatement(c.state, engines[c.session.engine].doOverwrites)
	_, err := c.fullConn.ExecContext(ctx, keepAliveStatement, nil)
	if err == nil {
		c.lastReply = time.Now()
	}
	_ = c.observe(err) // If the connection is lost, the handler's next statement fails.
}

package txwatch

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

// Silence remembers when a server last failed to answer. The zero value is ready, and it is safe for concurrent use.
type Silence struct{ last atomic.Pointer[time.Time] }

// Note records that the server has just failed to answer.
func (s *Silence) Note() {
	now := time.Now()
	s.last.Store(&now)
}

// EndAfter cancels statements that would wait forever after a failover. A statement is cancelled if s has recorded a
// timeout since the transaction's last reply, and the latest such timeout is at least idleTimeout old. A plain timeout
// would also cancel statements that are only slow, or wait for a lock.
func (t *Tx) EndAfter(s *Silence) { t.silence.Store(s) }

// limit returns the context for a statement, which applies [Tx.EndAfter]. Call returned when the driver has returned.
// The caller holds c.mu during both calls.
func (c *watchedConn) limit(ctx context.Context) (_ context.Context, returned func()) {
	t := c.state
	if t == nil || t.silence.Load() == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	lastReply := c.lastReply
	timeout := time.Duration(t.idleTimeout) * time.Second
	running, stop := context.WithCancel(context.Background())
	timer := time.AfterFunc(timeout, func() {
		for running.Err() == nil {
			if last := t.silence.Load().last.Load(); last != nil && last.After(lastReply) && time.Since(*last) >= timeout {
				cancel()
				return
			}
			sleep.For(running, time.Second)
		}
	})
	return ctx, func() {
		timer.Stop()
		stop()
		if c.rows == nil {
			cancel()
			return
		}
		t.cancels = append(t.cancels, cancel) // The driver uses the context until the rows are closed.
	}
}

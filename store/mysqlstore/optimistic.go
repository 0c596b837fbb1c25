package mysqlstore

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
)

// On MySQL, shortening and restoring the lock timeouts for a handler's record costs two round trips, although locks are
// rare. So the record is inserted optimistically: with the session's own timeouts, and a time limit in the client. An
// INSERT that reaches this limit is abandoned by closing its connection, so it can never commit. It may keep waiting on
// the server, though, so a cooldown follows in which records are written with short timeouts.
const (
	abandonAfter = 250 * time.Millisecond
	minCooldown  = time.Minute
)

var errAbandoned = errors.New("the record's INSERT did not return in time")

// cooldown is a period without optimistic INSERTs. The zero value is inactive. It is safe for concurrent use.
type cooldown struct{ started atomic.Pointer[time.Time] }

func (c *cooldown) isActive() bool { return c.started.Load() != nil }

func (c *cooldown) restart() {
	now := time.Now()
	c.started.Store(&now)
}

// endIfOlderThan must be called only after a record was written, which proves that the table is not locked any more.
func (c *cooldown) endIfOlderThan(d time.Duration) {
	if started := c.started.Load(); started != nil && time.Since(*started) > d {
		c.started.CompareAndSwap(started, nil)
	}
}

// insertOptimistically is write with a time limit. After errAbandoned, the transaction must be rolled back.
func (x *transaction) insertOptimistically(ctx context.Context, text string) error {
	ctx, cancel := context.WithTimeout(ctx, x.pool.abandonAfter)
	defer cancel()
	err := x.write(ctx, text)
	if ctx.Err() == nil { // Otherwise the driver may have closed the connection, even after a success.
		return err
	}
	x.pool.cooldown.Load().restart()
	return errAbandoned
}

// insertPlaceholder tries to give the key of an abandoned INSERT an expired row, which the next transaction can update.
// A slow server may still execute that INSERT. If a transaction's INSERT waited for its rollback, InnoDB would give
// that transaction a gap lock, which would block new keys while the handler runs.
func (tr *transactor) insertPlaceholder(ctx context.Context, columns rowKey) error {
	placeholder := &call{columns: columns, record: rule.Record{Status: rule.Released, AttemptRetention: 1}}
	_, err := tr.pool.exec(ctx, tr.table.insertStatement([]*call{placeholder}))
	return err
}

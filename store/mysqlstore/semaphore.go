package mysqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// These constants limit the concurrent batches that bypass the batcher, and so the connections that they take. Claims
// have their own limit, so that completes and renewals do not queue behind them. It is the higher one, because a batch
// with duplicates takes several round trips.
const (
	maxClaimBatches = 8
	maxOtherBatches = 4
)

// At most maxLargeWrites statements that each claim more than smallWrite keys are in flight at once. More are not
// faster, because they spin on the same InnoDB pages: with 16, a row costs the server up to five times as much as
// with 4. With few of them, a complete usually finds the page of its claim still in the buffer pool, and rising keys
// arrive more nearly in order, which leaves their pages fuller.
//
// Reads and small writes are exempt. They spend most of their time in the network, so the limit would only slow them.
const (
	maxLargeWrites = 2
	smallWrite     = 8
)

// semaphore limits how many batches or statements are in flight at once.
type semaphore chan struct{}

// acquire waits for a free slot and returns the function that releases it. The slot is also released after
// slowAfter, so that a batch that waits for a row lock does not block other batches.
func (g semaphore) acquire(ctx context.Context) (release func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case g <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	free := sync.OnceFunc(func() { <-g })
	timer := time.AfterFunc(slowAfter, free)
	return func() {
		timer.Stop()
		free()
	}, nil
}

// txLimiter keeps the transactions of handlers from taking all connections of a pool. Otherwise no lease could be
// renewed, and every step that takes longer than its lease would be cancelled.
type txLimiter struct {
	mu    sync.Mutex // guards slots
	slots chan struct{}
}

// acquire waits until another transaction may begin, and returns the function to call after its end. The slot is also
// released when ctx ends, because database/sql then frees the connection even if the handler does not return.
func (l *txLimiter) acquire(ctx context.Context, db *sql.DB) (release func(), _ error) {
	size := db.Stats().MaxOpenConnections
	if size == 0 || ctx.Err() != nil { // With a context that has ended, no transaction begins.
		return func() {}, nil
	}
	slots := l.resized(max(size-settings.MySQLReservedConns, 1))
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, neterr.NotSent(fmt.Errorf("%w: transactions hold %d of the pool's %d connections, and the others are"+
			" reserved: raise SetMaxOpenConns or store.mysql.max_open", ctx.Err(), cap(slots), size))
	}
	stop := context.AfterFunc(ctx, func() { <-slots })
	return func() {
		if stop() {
			<-slots
		}
	}, nil
}

// resized returns the slots. It makes new ones if the user has changed the size of the pool.
func (l *txLimiter) resized(size int) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cap(l.slots) != size {
		l.slots = make(chan struct{}, size)
	}
	return l.slots
}

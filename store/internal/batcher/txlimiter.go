package batcher

import (
	"context"
	"database/sql"
	"fmt"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/neterr"
)

// TxLimiter keeps the transactions of handlers from taking all connections of a pool. Otherwise no lease could be
// renewed, and every step that takes longer than its lease would be cancelled.
type TxLimiter struct {
	mu    sync.Mutex // guards slots
	slots chan struct{}
}

// Acquire waits until another transaction may begin. Call release when the transaction has ended. The slot is also
// released when ctx ends, because the connection is then freed even if the handler does not return. The argument
// setting names the option for the pool's size, which the error tells the user to raise.
func (l *TxLimiter) Acquire(ctx context.Context, db *sql.DB, setting string) (release func(), _ error) {
	size := db.Stats().MaxOpenConnections
	if size == 0 || ctx.Err() != nil { // With a context that has ended, no transaction begins.
		return func() {}, nil
	}
	slots := l.resized(max(size-settings.ReservedConns, 1))
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return nil, neterr.NotSent(fmt.Errorf("%w: transactions hold %d of the pool's %d connections, and the others are"+
			" reserved: raise %s", ctx.Err(), cap(slots), size, setting))
	}
	stop := context.AfterFunc(ctx, func() { <-slots })
	return func() {
		if stop() {
			<-slots
		}
	}, nil
}

// resized returns the slots. It makes new ones if the user has changed the size of the pool.
func (l *TxLimiter) resized(size int) chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cap(l.slots) != size {
		l.slots = make(chan struct{}, size)
	}
	return l.slots
}

// Package breaker implements a circuit breaker for deliveries that are waiting out a store outage. A [Breaker] lets
// them take turns retrying, so that they do not overload the server.
package breaker

import (
	"container/list"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
)

// MaxDelay is the longest delay between two retries while the store is down.
const MaxDelay = 500 * time.Millisecond

// maxConcurrent is the maximum number of concurrent retries after the store has recovered.
const maxConcurrent = 64

// ErrTimeout is returned when a caller times out waiting for its turn.
var ErrTimeout = errors.New("breaker: timed out waiting to retry")

// Delay returns a random delay between two retries, between MaxDelay/2 and MaxDelay.
func Delay() time.Duration { return retry.JitterBelow(MaxDelay, rand.Float64()) }

// Breaker lets waiting deliveries take turns retrying the store, in FIFO order. While the store is
// down it allows one retry at a time, with a delay after each. Every success doubles the number of concurrent
// retries and every failure halves it, so a recovering store is not overloaded. It is safe for concurrent use.
type Breaker struct {
	draining <-chan struct{}

	mu       sync.Mutex // guards the fields below
	queue    list.List  // one chan struct{} for each caller of Await; closing it grants the turn
	waiting  int        // deliveries between Enter and Leave
	inFlight int        // turns that were granted and have not been reported yet
	limit    int        // how many turns may be in flight
	open     bool       // the store failed even with one retry at a time, and has not responded since
	delaying bool
	timer    *time.Timer // ends the delay between two retries
}

// New returns a Breaker. Closing draining unblocks all waiting callers.
func New(draining <-chan struct{}) *Breaker { return &Breaker{draining: draining} }

// IsOpen reports whether the waiting deliveries have found that the store is down.
func (b *Breaker) IsOpen() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.open
}

// Waiting returns how many deliveries are waiting for the store.
func (b *Breaker) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting
}

// Enter registers n deliveries whose claims have failed. If none was waiting before, it opens the breaker and
// returns true.
func (b *Breaker) Enter(n int) (first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	first = b.waiting == 0
	b.waiting += n
	if first {
		b.limit = 1
		b.open = true
		b.startDelay()
	}
	return first
}

// Leave unregisters n deliveries. If they were the last, it closes the breaker and returns true.
func (b *Breaker) Leave(n int) (last bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting -= n
	if n == 0 || b.waiting > 0 {
		return false
	}
	b.open = false
	b.delaying = false
	b.timer.Stop()
	return true
}

// Await waits for the caller's turn and returns nil; the caller must then retry the store and call Report.
// Otherwise the error is [ErrTimeout], ctx.Err(), or [protocol.ErrDraining].
func (b *Breaker) Await(ctx context.Context, limit time.Duration) (err error) {
	turn := make(chan struct{})
	b.mu.Lock()
	element := b.queue.PushBack(turn)
	b.grantTurns()
	b.mu.Unlock()
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	select {
	case <-turn:
		return nil
	case <-timeout.C:
		err = ErrTimeout
	case <-ctx.Done():
		err = ctx.Err()
	case <-b.draining:
		err = protocol.ErrDraining
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-turn: // the turn was granted just as the wait ended, so pass it to the next caller
		b.inFlight--
		b.grantTurns()
	default:
		b.queue.Remove(element)
	}
	return err
}

// Report ends a turn and records whether the store responded.
func (b *Breaker) Report(responded bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inFlight--
	switch {
	case responded:
		b.limit = min(2*b.limit, maxConcurrent)
		b.open = false
	case b.limit > 1:
		b.limit /= 2
	default:
		b.open = true
		b.startDelay()
	}
	b.grantTurns()
}

// grantTurns lets waiting callers retry the store, oldest first, up to the concurrency limit. The caller holds mu.
func (b *Breaker) grantTurns() {
	for !b.delaying && b.inFlight < b.limit && b.queue.Len() > 0 {
		close(b.queue.Remove(b.queue.Front()).(chan struct{}))
		b.inFlight++
	}
}

// startDelay holds back all retries for a short random time. The caller holds mu.
func (b *Breaker) startDelay() {
	b.delaying = true
	if b.timer != nil {
		b.timer.Reset(Delay())
		return
	}
	b.timer = time.AfterFunc(Delay(), func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.delaying = false
		b.grantTurns()
	})
}

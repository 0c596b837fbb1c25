package writeback

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/breaker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// batchSize is the maximum number of successes recorded in one store call.
const batchSize = 256

// writer retries the entries of a queue until none is left. It waits between store calls with a timer, because a
// sleeping goroutine would fail the tests of users who check for leaked goroutines.
type writer struct {
	*Queue
	ctx      context.Context
	cancel   context.CancelFunc
	finished chan struct{}      // closed when the writer has made its last store call
	timer    *time.Timer        // starts the next store call; guarded by Queue.mu
	buffer   []store.Settlement // reused by every store call
	recorded int
}

// startWriter starts a background writer for the queue. The caller holds Queue.mu.
func startWriter(q *Queue) *writer {
	w := &writer{Queue: q, finished: make(chan struct{})}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	w.timer = time.AfterFunc(0, w.run)
	return w
}

// stop cancels the current store call, or skips the delay before the next one. The caller holds Queue.mu.
func (w *writer) stop() {
	w.cancel()
	if w.timer.Stop() {
		go w.run()
	}
}

func (w *writer) run() {
	for batch := w.nextBatch(); batch != nil; batch = w.nextBatch() {
		w.write(batch)
		if w.applyResults(batch) {
			return
		}
	}
	defer close(w.finished)
	w.options.OnIdle(w.recorded, w.Len())
}

// nextBatch returns the entries for the next store call. It returns nil and marks the writer as finished if the
// queue is empty or the writer was stopped.
func (w *writer) nextBatch() []*Entry {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := min(len(w.entries), batchSize)
	if n == 0 || w.ctx.Err() != nil {
		w.cancel()
		w.writing = false
		w.failing = false
		return nil
	}
	return w.entries[:n]
}

// write marks the batch's keys as done in one store call, and leaves the results in w.buffer.
func (w *writer) write(batch []*Entry) {
	w.buffer = w.buffer[:0]
	for _, e := range batch {
		w.buffer = append(w.buffer, store.Settlement{
			Key: e.Key, Owner: e.Owner, End: store.Complete, Retention: e.Retention, Fingerprint: e.Fingerprint,
			Err: protocol.ErrNoResult,
		})
	}
	ctx, cancel := context.WithTimeout(w.ctx, w.options.CallTimeout)
	defer cancel()
	defer func() {
		if v := recover(); v != nil { // a panic on this background goroutine would crash the process
			err := fmt.Errorf("dedup: the store panicked: %.200v\n%s", v, debug.Stack())
			for i := range w.buffer {
				w.buffer[i].Err = err
			}
		}
	}()
	w.store.Settle(ctx, w.buffer)
}

// applyResults removes the recorded, invalid and expired entries of a batch from the queue, and moves the
// others to its end. It reports whether it has set the timer for another store call.
func (w *writer) applyResults(batch []*Entry) (scheduled bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	remaining := append(make([]*Entry, 0, len(w.entries)), w.entries[len(batch):]...)
	recorded := 0
	failure := error(nil)
	for i, e := range batch {
		e.result = w.buffer[i].Result
		e.Err = w.buffer[i].Err
		if e.Err == nil && e.result == 0 {
			e.Err = protocol.ErrNoResult
		}
		if failure == nil || store.ErrorClassOf(failure) == store.NotRetryable {
			failure = e.Err
		}
		if e.Err != nil && !errors.Is(e.Err, store.ErrInvalid) && time.Since(e.added) < e.Retention {
			remaining = append(remaining, e)
			continue
		}
		if e.Err == nil {
			recorded++
		}
		delete(w.byKey, e.Key)
		close(e.done)
	}
	w.options.OnCall(failure)
	w.entries = remaining
	w.failing = recorded == 0
	w.length.Store(int32(len(remaining)))
	w.recorded += recorded
	switch {
	case len(remaining) == 0, w.ctx.Err() != nil:
		return false
	case w.failing:
		w.timer.Reset(breaker.Delay())
	default:
		w.timer.Reset(0)
	}
	return true
}

package dedup

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
)

const (
	// gatherTime is how long the result of a handler waits for others of its batch, so that one store call records
	// them all. After a crash in this window, the handler runs again.
	gatherTime = 5 * time.Millisecond
	// quickBatchTime is the total handler time below which a batch counts as quick. After a quick batch, the next
	// one starts with a single worker and gets more only if it has not ended after this time.
	quickBatchTime = 100 * time.Microsecond
)

// deliverEach calls the handler separately for each message whose key it can claim.
func (b *batch) deliverEach(ctx context.Context, indices []int) {
	start := b.guard.now()
	b.runEach(ctx, b.claim(ctx, indices))
	b.deliverWaiting(ctx, start, indices, b.Parallel)
}

func (b *batch) runEach(ctx context.Context, runs []*run) {
	g := b.guard
	w := workers{
		batch: b, ctx: ctx, unfinished: len(runs), singleWorker: g.quickBatch.Load(),
		firstEnded: make(chan struct{}, 1), allEnded: make(chan struct{}),
		queued: make([]*run, 0, len(runs)), ended: make([]*run, 0, len(runs)),
	}
	waiting := withAction(runs, protocol.WaitForStore) // read the actions before any worker can change them
	if w.singleWorker {
		w.submit(runs, 1)
	} else {
		w.submit(runs, b.Parallel)
	}
	var background sync.WaitGroup
	defer background.Wait() // even if the store panics, the caller may reuse its deliveries afterwards
	if len(waiting) > 0 {
		background.Go(func() {
			g.waitForStore(ctx, waiting, g.claimRuns, func(resumed []*run) {
				g.scheduler.add(ctx, resumed...)
				background.Go(func() {
					b.verify(ctx, resumed)
					w.submit(resumed, b.Parallel)
				})
			})
		})
	}
	for {
		ended, last := w.gather()
		if last {
			b.finish(ctx, ended)
			return
		}
		background.Go(func() { b.finish(ctx, ended) })
	}
}

// workers is the pool of goroutines that run the handlers of one batch. Starting a goroutine costs more than a
// quick handler does, so after a quick batch the pool starts with a single worker.
type workers struct {
	batch        *batch
	ctx          context.Context
	singleWorker bool // the pool is still limited to one worker; only the batch's own goroutine uses this field

	firstEnded chan struct{} // receives a value when the list of ended runs stops being empty
	allEnded   chan struct{} // closed when every run of the batch has ended

	mu          sync.Mutex // guards the fields below
	queued      []*run     // runs that wait for a worker
	ended       []*run     // runs whose results wait to be recorded
	unfinished  int        // how many runs of the batch have not ended
	active      int        // how many workers are running
	handlerTime time.Duration
}

// submit queues the runs whose handler must be called, passes on the results of those that need no handler, and
// grows the pool to size workers. It ignores runs that are waiting out a store outage.
func (w *workers) submit(runs []*run, size int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range runs {
		switch r.action.Kind {
		case protocol.WaitForStore:
		case protocol.Run:
			w.queued = append(w.queued, r)
		default:
			w.markEnded(r)
		}
	}
	w.grow(size)
}

// grow starts workers until the pool has the given size, but no more than there are queued runs. The caller holds mu.
func (w *workers) grow(size int) {
	for range min(size-w.active, len(w.queued)) {
		w.active++
		go w.work()
	}
}

// work runs handlers until the queue is empty. If a handler calls runtime.Goexit, a new worker replaces this one.
func (w *workers) work() {
	var r *run
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.active--
		if r != nil {
			w.markEnded(r)
			w.grow(w.active + 1)
		}
	}()
	g := w.batch.guard
	for r = w.next(nil); r != nil; r = w.next(r) {
		g.limiter.start(w.ctx, r)
		g.limiter.isolate(w.ctx, r)
		if r.action.Kind == protocol.Run {
			ctx := g.reporter.observeRun(r)
			handler := func() error { return w.batch.handle(ctx, r.index) }
			protect(handler, func(err error) { g.handlerReturned(r, err, false) })
		}
	}
}

// next marks the worker's previous run as ended, if it had one, and returns the next queued run or nil.
func (w *workers) next(previous *run) (r *run) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if previous != nil {
		w.markEnded(previous)
	}
	if len(w.queued) > 0 {
		r = w.queued[0]
		w.queued = w.queued[1:]
	}
	return r
}

// markEnded adds a run to those whose results wait to be recorded. The caller holds mu.
func (w *workers) markEnded(r *run) {
	w.ended = append(w.ended, r)
	w.handlerTime += r.runTime
	w.unfinished--
	if w.unfinished == 0 {
		close(w.allEnded)
	} else if len(w.ended) == 1 {
		select {
		case w.firstEnded <- struct{}{}:
		default: // the previous signal has not been received yet
		}
	}
}

// gather waits for a run to end, then up to gatherTime for more, so that their results share one store call. last
// says that no runs remain. If a lone worker needs more than quickBatchTime, gather starts more workers.
func (w *workers) gather() (ended []*run, last bool) {
	var gathered, tooSlow <-chan time.Time
	firstEnded := w.firstEnded
	wait := gatherTime
	if w.singleWorker { // the batch will probably end in a moment, so do not wake up for its first result
		firstEnded = nil
		tooSlow = time.After(quickBatchTime)
		wait = gatherTime - quickBatchTime
	}
	for {
		select {
		case <-w.allEnded:
			return w.takeEnded(), true
		case <-firstEnded:
			if w.batch.OnResult != nil { // The caller may be waiting for this result to start another message.
				return w.takeEnded(), false
			}
			gathered = time.After(wait)
		case <-gathered:
			return w.takeEnded(), false
		case <-tooSlow:
			w.singleWorker = false
			firstEnded = w.firstEnded
			w.submit(nil, w.batch.Parallel)
		}
	}
}

// takeEnded returns and clears the list of ended runs. After the last run it notes whether the handlers were fast
// enough for the next batch to start with a single worker.
func (w *workers) takeEnded() []*run {
	w.mu.Lock()
	defer w.mu.Unlock()
	quickBatch := &w.batch.guard.quickBatch
	quick := w.handlerTime < quickBatchTime
	if w.unfinished == 0 && quickBatch.Load() != quick {
		quickBatch.Store(quick)
	}
	ended := w.ended
	w.ended = nil
	return ended
}

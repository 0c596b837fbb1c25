package dedup

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
)

// gatherTime is how long the end of a callback waits for others of its batch,
// so that they are recorded in one call. A crash in between repeats the effect.
const gatherTime = 5 * time.Millisecond

// deliverEach calls the handler separately for each message whose key it can claim.
func (b *batch) deliverEach(ctx context.Context, indices []int) {
	began := b.guard.now()
	b.runEach(ctx, b.acquire(ctx, indices))
	b.deliverWaiting(ctx, began, indices, b.Parallel)
}

func (b *batch) runEach(ctx context.Context, runs []*run) {
	g := b.guard
	c := crew{
		guard: g, ctx: ctx, batch: b, limit: b.Parallel, left: len(runs),
		begun: make(chan struct{}, 1), over: make(chan struct{}),
	}
	held := wanting(runs, protocol.Hold) // before any of them can run
	c.admit(runs)
	var working sync.WaitGroup
	defer working.Wait() // also if the store panics: the caller may use ds again
	if len(held) > 0 {
		working.Go(func() {
			g.waitOut(ctx, held, g.claimRuns, func(answered []*run) {
				g.schedule.addAll(ctx, answered)
				working.Go(func() {
					g.verifyAll(ctx, answered)
					c.join(answered)
				})
			})
		})
	}
	for {
		group, over := c.gather()
		if over {
			b.finish(ctx, group)
			return
		}
		working.Go(func() { b.finish(ctx, group) })
	}
}

// patience is how long one worker is left alone with the callbacks of a batch
// when those of the batch before were quick.
const patience = 100 * time.Microsecond

// crew runs the callbacks of one batch. To start a goroutine for each would cost
// more than a quick callback does, so after a quick batch one worker begins and
// the others come only if it is not through soon.
type crew struct {
	guard *Guard
	ctx   context.Context
	batch *batch
	limit int  // of workers
	alone bool // one worker is left alone for now

	begun chan struct{} // filled when a run is there to be gathered
	over  chan struct{} // closed when all runs are

	mu      sync.Mutex // guards what follows
	waiting []*run     // for a worker
	ended   []*run     // to be gathered
	left    int        // not ended
	working int
	busy    time.Duration // the time in callbacks
}

// admit gives the crew its runs, but for those that are held.
func (c *crew) admit(runs []*run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting, c.ended = make([]*run, 0, len(runs)), make([]*run, 0, len(runs))
	for _, r := range runs {
		if r.act.Kind != protocol.Hold {
			c.take(r)
		}
	}
	if c.alone = c.guard.quick.Load(); c.alone {
		c.hire(1)
	} else {
		c.hire(c.limit)
	}
}

// join gives the crew runs that were held.
func (c *crew) join(runs []*run) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range runs {
		c.take(r)
	}
	c.hire(c.limit)
}

// take has r run, or end if it needs no callback. The caller holds mu, and hires.
func (c *crew) take(r *run) {
	if r.act.Kind == protocol.Run {
		c.waiting = append(c.waiting, r)
	} else {
		c.end(r)
	}
}

// hire brings the crew to n workers, but no more than there is work for. The
// caller holds mu.
func (c *crew) hire(n int) {
	for range min(n-c.working, len(c.waiting)) {
		c.working++
		go c.work()
	}
}

// work runs callbacks until none waits. When a callback ends the goroutine, by
// runtime.Goexit, another worker goes on.
func (c *crew) work() {
	var r *run
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.working--; r != nil {
			c.end(r)
			c.hire(c.working + 1)
		}
	}()
	for r = c.next(nil); r != nil; r = c.next(r) {
		c.guard.begin(c.ctx, r)
		if c.guard.queue(c.ctx, r); r.act.Kind == protocol.Run {
			ctx := c.guard.announce(r)
			perform(func() error { return c.batch.handle(ctx, r.index) }, func(err error) { c.guard.returned(r, err, endingOf(err)) })
		}
	}
}

// next ends r, if there is one, and returns the next run that waits, or nil.
func (c *crew) next(r *run) *run {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r != nil {
		c.end(r)
	}
	if len(c.waiting) == 0 {
		return nil
	}
	r, c.waiting = c.waiting[0], c.waiting[1:]
	return r
}

// end hands r over to be gathered. The caller holds mu.
func (c *crew) end(r *run) {
	c.ended = append(c.ended, r)
	c.busy += r.runTime
	if c.left--; c.left == 0 {
		close(c.over)
	} else if len(c.ended) == 1 {
		select {
		case c.begun <- struct{}{}:
		default: // it is still filled
		}
	}
}

// gather waits for a run that has ended, and for a moment for more of them.
// over tells that these are the last.
func (c *crew) gather() (group []*run, over bool) {
	var gathered, lonely <-chan time.Time
	begun, wait := c.begun, gatherTime
	if c.alone { // the worker will be through in a moment, and need not wake anybody before
		begun, lonely, wait = nil, time.After(patience), gatherTime-patience
	}
	for {
		select {
		case <-c.over:
			return c.collect(), true
		case <-begun:
			gathered = time.After(wait)
		case <-gathered:
			return c.collect(), false
		case <-lonely:
			c.alone, begun = false, c.begun
			c.mu.Lock()
			c.hire(c.limit)
			c.mu.Unlock()
		}
	}
}

func (c *crew) collect() []*run {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.left == 0 && c.guard.quick.Load() != (c.busy < patience) {
		c.guard.quick.Store(c.busy < patience)
	}
	group := c.ended
	c.ended = nil
	return group
}

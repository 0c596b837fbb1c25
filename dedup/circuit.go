package dedup

import (
	"container/list"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
)

const (
	// probePause is the longest pause between two tries while the store fails.
	probePause = 500 * time.Millisecond
	// maxTurns bounds the tries that are under way once it answers.
	maxTurns = 64
)

// errWaited says that a delivery has waited for a turn as long as it may.
var errWaited = errors.New("dedup: no turn in time")

// circuit gives the held deliveries of a guard turns to try again, the longest
// waiting first. While the store fails there is one try at a time, and a pause
// after each. Every success lets two follow, every failure halves their number:
// a store that comes back is not overrun, and all have resumed a moment later.
type circuit struct {
	draining <-chan struct{} // closed when nobody waits any more

	mu     sync.Mutex // guards what follows
	queue  list.List  // of chan struct{}, closed when it is its owner's turn
	held   int        // deliveries between enter and leave
	trying int        // turns under way
	width  int        // how many may be
	down   bool       // the last try that counted has failed
	paused bool
	timer  *time.Timer // ends the pause
}

func newCircuit(draining <-chan struct{}) *circuit { return &circuit{draining: draining} }

// isDown reports whether held deliveries find that the store does not answer.
func (c *circuit) isDown() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.down
}

func (c *circuit) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held
}

// enter counts n deliveries whose claims have failed and reports whether they
// are the first.
func (c *circuit) enter(n int) (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first = c.held == 0
	if c.held += n; first {
		c.width, c.down = 1, true
		c.pause()
	}
	return first
}

// leave takes n of them out and reports whether none is left.
func (c *circuit) leave(n int) (last bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held -= n; n == 0 || c.held > 0 {
		return false
	}
	c.down, c.paused = false, false
	c.timer.Stop()
	return true
}

// await returns nil when it is the caller's turn, which ends with report.
func (c *circuit) await(ctx context.Context, limit time.Duration) (err error) {
	turn := make(chan struct{})
	c.mu.Lock()
	place := c.queue.PushBack(turn)
	c.admit()
	c.mu.Unlock()
	over := time.NewTimer(limit)
	defer over.Stop()
	select {
	case <-turn:
		return nil
	case <-over.C:
		err = errWaited
	case <-ctx.Done():
		err = ctx.Err()
	case <-c.draining:
		err = ErrDraining
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-turn: // at the same moment
		c.trying--
		c.admit()
	default:
		c.queue.Remove(place)
	}
	return err
}

// report ends a turn.
func (c *circuit) report(answered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trying--
	switch {
	case answered:
		c.width, c.down = min(2*c.width, maxTurns), false
	case c.width > 1:
		c.width /= 2
	default:
		c.down = true
		c.pause()
	}
	c.admit()
}

// admit gives turns to those who have waited longest. The caller holds mu.
func (c *circuit) admit() {
	for !c.paused && c.trying < c.width && c.queue.Len() > 0 {
		close(c.queue.Remove(c.queue.Front()).(chan struct{}))
		c.trying++
	}
}

// pause keeps everybody waiting for a moment. The caller holds mu.
func (c *circuit) pause() {
	c.paused = true
	if c.timer != nil {
		c.timer.Reset(spread())
		return
	}
	c.timer = time.AfterFunc(spread(), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.paused = false
		c.admit()
	})
}

// reachability is what a guard knows about outages of its store.
type reachability struct {
	mu    sync.Mutex
	known protocol.Reachability // guarded by mu
}

// note takes the result of a call that has ended now.
func (r *reachability) note(now, lease time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known.Note(now, lease, err)
}

// noteClaim takes the answer to a claim, and returns when the latest outage ended.
func (r *reachability) noteClaim(in protocol.Input, lease time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known.NoteClaim(in, lease)
	return r.known.Returned
}

// isDown reports whether the latest call has failed.
func (r *reachability) isDown() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known.Down
}

// spread is a pause between tries.
func spread() time.Duration { return probePause/2 + rand.N(probePause/2) }

// StopWaiting ends all waiting for the store. Call it when your consumer begins to shut
// down. Messages that wait to run are deferred with [ErrDraining], now and later. So are
// finished messages that wait for their record, which is still tried until [Guard.Flush] ends.
// Running callbacks go on.
func (g *Guard) StopWaiting() { g.drain.Do(func() { close(g.draining) }) }

// waitOut holds runs until the store answers their claims, they have waited as long as
// their policy says, ctx ends, or nobody is to wait any more. They take their turns
// together, each with one call of claim. answered is told of those that need no further turn.
func (g *Guard) waitOut(ctx context.Context, runs []*run, claim func(context.Context, []*run), answered func([]*run)) {
	began := g.now()
	if g.circuit.enter(len(runs)) {
		g.logHolding(ctx, runs[0].machine.Result.Err)
	}
	for len(runs) > 0 {
		limit := runs[0].act.After
		for _, r := range runs {
			limit = min(limit, r.act.After)
		}
		err := g.circuit.await(ctx, limit)
		g.resume(ctx, runs, err)
		claiming := wanting(runs, protocol.Claim)
		for _, r := range claiming {
			if r.act.Anew {
				g.newToken(&r.attempt)
			}
		}
		claim(ctx, claiming)
		held, ended := wanting(runs, protocol.Hold), make([]*run, 0, len(runs))
		for _, r := range runs {
			if r.act.Kind != protocol.Hold {
				r.holdTime = r.claimTime - (began - r.machine.Began)
				ended = append(ended, r)
			}
		}
		if err == nil {
			g.circuit.report(len(held) == 0)
		}
		if g.circuit.leave(len(ended)) {
			g.logHolding(ctx, nil)
		}
		answered(ended)
		runs = held
	}
}

// resume has the machines of runs try again, unless err says why it is not their turn, and
// releases the claims that may have landed.
func (g *Guard) resume(ctx context.Context, runs []*run, err error) {
	in := protocol.Input{Kind: protocol.Resumed, Now: g.now(), Turn: err == nil}
	if !in.Turn && !errors.Is(err, errWaited) {
		in.Aborted = err
	}
	for _, r := range runs {
		r.act = r.machine.Step(in)
		r.claimTime = in.Now - r.machine.Began
	}
	g.settle(ctx, wanting(runs, protocol.Abandon))
}

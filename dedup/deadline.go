package dedup

import (
	"context"
	"sync"
	"time"
)

// deadlines lets calls that begin at about the same time share a deadline. A timer and a
// channel for each call took a fifth of the engine's time.
type deadlines struct {
	mu     sync.Mutex                    // guards latest, and the calls of every deadline
	latest map[<-chan struct{}]*deadline // by the Done of the callers' contexts
}

// deadline ends after CallTimeout, with the contexts of its callers, or with its last call.
type deadline struct {
	context.Context
	made  time.Duration
	calls int
	leave context.CancelFunc // ends one call
}

// deadline bounds one call by CallTimeout, or up to a hundredth less. Call done exactly once.
// A store that never waits needs no bound.
func (g *Guard) deadline(ctx context.Context) (call context.Context, done context.CancelFunc) {
	if g.instant {
		return ctx, func() {}
	}
	ds, ends, now := &g.deadlines, ctx.Done(), g.now()
	ds.mu.Lock()
	if d := ds.latest[ends]; d != nil && now-d.made < g.options.CallTimeout/100 {
		d.calls++
		ds.mu.Unlock()
		return &callContext{d, ctx}, d.leave
	}
	ds.mu.Unlock()
	call, cancel := context.WithTimeout(ctx, g.options.CallTimeout)
	d := &deadline{Context: call, made: now, calls: 1}
	d.leave = func() {
		if ds.leave(ends, d) {
			cancel()
		}
	}
	ds.mu.Lock()
	defer ds.mu.Unlock()
	ds.latest[ends] = d
	return call, d.leave
}

// leave ends a call under d, and reports whether it was the last.
func (ds *deadlines) leave(ends <-chan struct{}, d *deadline) (last bool) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	if d.calls--; d.calls == 0 && ds.latest[ends] == d {
		delete(ds.latest, ends)
	}
	return d.calls == 0
}

// callContext has a shared deadline and the values of its own caller.
type callContext struct {
	*deadline
	values context.Context
}

// Value never asks the deadline, which has the values of another caller.
func (c *callContext) Value(key any) any { return c.values.Value(key) }

// AfterFunc lets package context end the children of c without a goroutine for each.
func (c *callContext) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(c.Context, f) }

package listener

import (
	"context"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// gate counts running consumer callbacks so that shutdown can wait for them, and rejects new ones once it is closed.
type gate struct {
	idle    chan struct{} // closed when the gate is closed and the last callback has left
	stopped chan struct{} // closed when the push consumer has been shut down

	mu      sync.Mutex // guards the fields below
	running int
	closed  bool
}

func newGate() *gate { return &gate{idle: make(chan struct{}), stopped: make(chan struct{})} }

// enter reports whether a callback may run. If so, it must call leave afterwards.
func (g *gate) enter() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.running++
	}
	return !g.closed
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	if g.closed && g.running == 0 {
		close(g.idle)
	}
}

// close makes the gate reject new callbacks. It returns false if the gate was already closed.
func (g *gate) close() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.closed = true
	if g.running == 0 {
		close(g.idle)
	}
	return true
}

func (g *gate) runningCount() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.running
}

func (g *gate) isStopped() bool {
	select {
	case <-g.stopped:
		return true
	default:
		return false
	}
}

// canceledWith returns a context that has the values of both contexts, and is canceled when either is.
func canceledWith(ctx, other context.Context) (context.Context, context.CancelFunc) {
	if other.Done() == nil {
		return valuesContext{ctx, other}, func() {}
	}
	if ctx.Done() == nil { // The client's own contexts are never canceled, which allows a fast path.
		return valuesContext{other, ctx}, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return valuesContext{ctx, other}, func() {
		stop()
		cancel(nil)
	}
}

// valuesContext takes its cancellation from the embedded context, and adds the values of a second one.
type valuesContext struct {
	context.Context
	values context.Context
}

// Value checks the embedded context first, because package context finds the parent that cancels a child this way.
// Handlers and hooks that call primitive.GetConsumerCtx get copies of the messages.
func (c valuesContext) Value(key any) any {
	v := c.Context.Value(key)
	if v == nil {
		v = c.values.Value(key)
	}
	if delivery, _ := v.(*primitive.ConsumeMessageContext); delivery != nil {
		return push.CloneConsumerContext(*delivery)
	}
	return v
}

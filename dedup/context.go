package dedup

import (
	"context"
	"errors"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// runContext is a callback's context: that of its caller, ended also by cancel,
// which knows the runs that the callback is for. What it takes to end a context
// is made when somebody asks for it, which most callbacks never do.
type runContext struct {
	parent context.Context
	runs   []*run

	mu    sync.Mutex      // guards what follows
	real  context.Context // nil until somebody needs it
	end   context.CancelCauseFunc
	over  bool
	cause error
	wider *runContext // of a callback for several runs, which ends with each of them
}

type runKey struct{}

// cancel ends the context with cause; only the first call counts.
func (c *runContext) cancel(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	c.over, c.cause = true, cause
	if c.end != nil {
		c.end(cause)
	}
	if c.wider != nil {
		c.wider.cancel(cause)
	}
}

// widen has w end with c, even if c has ended already.
func (c *runContext) widen(w *runContext) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		w.cancel(c.cause)
		return
	}
	c.wider = w
}

// need makes the real context. The caller holds mu.
func (c *runContext) need() context.Context {
	if c.real == nil {
		c.real, c.end = context.WithCancelCause(c.parent)
		if c.over {
			c.end(c.cause)
		}
	}
	return c.real
}

// Deadline is the caller's.
func (c *runContext) Deadline() (time.Time, bool) { return c.parent.Deadline() }

// Done is closed when the caller's context has ended or cancel was called.
func (c *runContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.need().Done()
}

// Err tells whether Done is closed.
func (c *runContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.real != nil || c.over {
		return c.need().Err()
	}
	return c.parent.Err()
}

// Value finds the runs and otherwise asks the caller's context; the real one has
// the cause, too.
func (c *runContext) Value(key any) any {
	if key == (runKey{}) {
		return c
	}
	c.mu.Lock()
	ctx := c.parent
	if c.real != nil || c.over {
		ctx = c.need()
	}
	c.mu.Unlock()
	return ctx.Value(key)
}

// call runs fn in its own goroutine and returns its error, its panic or its
// runtime.Goexit as an error.
func call(ctx context.Context, fn func(context.Context) error) error {
	var end struct {
		sync.WaitGroup
		err error
	}
	end.Add(1)
	go func() {
		defer end.Done()
		perform(func() error { return fn(ctx) }, func(err error) { end.err = err })
	}()
	end.Wait()
	return end.err
}

// perform calls fn and tells done how it ended. After a runtime.Goexit it does
// not return.
func perform(fn func() error, done func(error)) {
	err := ErrGoexit // stays when fn neither returns nor panics
	defer func() {
		if v := recover(); v != nil {
			err = &PanicError{Value: v, Stack: debug.Stack()}
		}
		done(err)
	}()
	err = fn()
}

// around is the context of the innermost callback that ctx belongs to, or nil.
func around(ctx context.Context) *runContext {
	c, _ := ctx.Value(runKey{}).(*runContext)
	return c
}

// inside reports whether c, or a callback around it, runs k.
func (c *runContext) inside(k *store.Key) bool {
	for ; c != nil; c = around(c.parent) {
		if slices.ContainsFunc(c.runs, func(r *run) bool { return r.key == *k }) {
			return true
		}
	}
	return false
}

// Running describes the claim under which a callback runs.
type Running struct {
	Key         store.Key
	Attempt     int  // from 1; above 1 an earlier attempt started and did not finish
	Unprotected bool // there is no claim, because of RunUnprotected
}

// FromContext returns the claim of the callback that ctx was passed to. It returns false
// outside a callback, and in a callback that runs for several keys.
func FromContext(ctx context.Context) (Running, bool) {
	r := only(ctx)
	if r == nil {
		return Running{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return Running{r.key, r.machine.Result.Attempt, r.machine.Result.Unprotected}, true
}

func only(ctx context.Context) *run {
	c := around(ctx)
	if c == nil || len(c.runs) != 1 {
		return nil
	}
	return c.runs[0]
}

// errNoFencingToken says that [FencingToken] has no number to return: ctx is not the context of a callback
// for one key, or the callback runs without a claim.
var errNoFencingToken = errors.New("dedup: no fence: want the context of a callback for one claimed key")

type fence struct {
	guard *Guard     // nil if there is nothing to draw from
	mu    sync.Mutex // held while drawing
	value int64
}

// FencingToken returns a number that rises with every run of the callback's key. Send it with your
// writes and let your database refuse a lower one: it comes from an earlier run that was
// frozen or cut off. All calls in one run return the same number. Safe for concurrent use.
// If the claim is lost, it fails with [store.ErrNotOwner].
func FencingToken(ctx context.Context) (int64, error) {
	r := only(ctx)
	if r == nil || r.fence.guard == nil {
		return 0, errNoFencingToken
	}
	r.fence.mu.Lock()
	defer r.fence.mu.Unlock()
	if r.fence.value != 0 {
		return r.fence.value, nil
	}
	v, err := r.fence.guard.draw(ctx, r)
	if err != nil {
		return 0, err
	}
	r.fence.value = v
	return v, nil
}

// draw draws a fence. Repeating that is safe: fences may have gaps.
func (g *Guard) draw(ctx context.Context, r *run) (int64, error) {
	ctx, done := g.deadline(ctx)
	defer done()
	return g.store.FencingToken(ctx, r.key, r.token)
}

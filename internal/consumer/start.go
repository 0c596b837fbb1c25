package consumer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
)

// lifecycle is the state of Start and Close.
type lifecycle struct {
	started atomic.Bool    // a call of Start is in progress, or its listener is running
	runs    sync.WaitGroup // the work that Close waits for

	mu      sync.Mutex // guards the fields below
	closed  bool
	cancels map[context.Context]context.CancelFunc // the contexts that Close ends
	err     error                                  // the result of the run that Start began
}

// UntilClosed returns a context that also ends when Close is called. Close then waits until finished is called.
// The Run of each listener calls it first.
func (c *Consumer[M]) UntilClosed(ctx context.Context) (_ context.Context, finished func()) {
	ctx, cancel := context.WithCancel(ctx)
	l := &c.lifecycle
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		cancel()
		return ctx, cancel
	}
	if l.cancels == nil {
		l.cancels = map[context.Context]context.CancelFunc{}
	}
	l.cancels[ctx] = cancel
	l.runs.Add(1)
	return ctx, func() {
		cancel()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.cancels, ctx)
		l.runs.Done()
	}
}

// Start calls the listener's run in the background, and returns nil when ready is closed. From then on ctx has no
// effect. If run or ctx ends first, Start returns an error, and run has returned.
func (c *Consumer[M]) Start(ctx context.Context, ready <-chan struct{}, run func(context.Context) error) error {
	if isClosed(ready) || !c.lifecycle.started.CompareAndSwap(false, true) {
		return fmt.Errorf("%s: start: the listener was started before", c.broker.Name)
	}
	background, abort := context.WithCancel(context.WithoutCancel(ctx))
	background, finished := c.UntilClosed(background)
	ended := make(chan error, 1)
	go func() {
		defer abort()
		defer finished()
		err := run(background)
		if isClosed(ready) {
			c.reportEnd(background, err)
		}
		c.lifecycle.started.Store(false)
		ended <- err
	}()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		abort()
		return fmt.Errorf("%s: start: the listener did not become ready: %w", c.broker.Name, errors.Join(ctx.Err(), <-ended))
	case err := <-ended:
		if err == nil && !isClosed(ready) {
			return fmt.Errorf("%s: start: the listener was closed", c.broker.Name)
		}
		return err
	}
}

// reportEnd saves the result of a background run for Close. If the run has failed or stopped by itself, reportEnd also
// logs that, because the service may call Close much later or ignore its error.
func (c *Consumer[M]) reportEnd(ctx context.Context, err error) {
	if err != nil || ctx.Err() == nil {
		c.Log.Error("dedup: the listener has stopped, and handles no messages until the service is restarted",
			"consumerGroup", c.Options.Group, "error", err)
	}
	c.lifecycle.mu.Lock()
	defer c.lifecycle.mu.Unlock()
	c.lifecycle.err = err
}

// Close stops the listener and waits until Run has returned. A later call of Run ends at once. If Start has called Run,
// Close returns the error of Run.
func (c *Consumer[M]) Close() error {
	l := &c.lifecycle
	l.mu.Lock()
	l.closed = true
	for _, cancel := range l.cancels {
		cancel()
	}
	l.mu.Unlock()
	l.runs.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

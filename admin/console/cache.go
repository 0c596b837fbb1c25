package console

import (
	"context"
	"sync/atomic"
	"time"
)

// cache shares the result of one store query among all visitors.
type cache[T any] struct {
	load   func(context.Context) (T, error)
	maxAge time.Duration // how long a result is cached at most
	stale  atomic.Bool
	latest atomic.Pointer[reading[T]] // the last good value, for callers that cannot wait; nil at first

	lock   chan struct{} // a lock for the fields below; a channel, so that waiting can be canceled
	value  T
	err    error
	ended  time.Time
	until  time.Time
	took   time.Duration // how long the last successful query took
	waited time.Duration // how long load waited for another cache, which costs the store nothing; set by load
}

// reading is the result of a query, and when the query ended.
type reading[T any] struct {
	value T
	at    time.Time
}

// cacheFactor determines how long a query's result is cached: ten times as long as the query took. The page then keeps
// the store busy for at most a tenth of the time, unless maxAge ends the caching sooner. The shorter of the last two
// queries counts, because a single slow one may only have waited for a frozen server.
const cacheFactor = 10

// maxAge is the default limit of the caching. A query that has waited for a frozen server was slow without being
// expensive, and its result must not hide what happens after the outage.
const maxAge = 10 * time.Second

func newCache[T any](load func(context.Context) (T, error)) *cache[T] {
	return &cache[T]{load: load, maxAge: maxAge, lock: make(chan struct{}, 1)}
}

func (c *cache[T]) expire() { c.stale.Store(true) }

// get returns the cached result, or else runs the query. A failure is shared only with the callers that waited for it.
func (c *cache[T]) get(ctx context.Context) (none T, _ error) {
	arrived := time.Now()
	if ctx.Err() != nil {
		return none, context.Cause(ctx)
	}
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	stale := c.stale.Swap(false)
	failedEarlier := c.err != nil && !arrived.Before(c.ended)
	if stale || failedEarlier || time.Now().After(c.until) {
		c.reload(ctx)
	}
	return c.value, c.err
}

func (c *cache[T]) reload(ctx context.Context) {
	start := time.Now()
	value, err := c.load(ctx)
	c.value = value
	c.err = withCause(ctx, err)
	c.ended = time.Now()
	c.until = c.ended.Add(refresh / 2)
	switch {
	case err == nil:
		c.latest.Store(&reading[T]{value, c.ended})
		took := c.ended.Sub(start) - c.waited
		c.until = c.ended.Add(min(max(refresh/2, cacheFactor*min(took, c.took)), c.maxAge))
		c.took = took
	case ctx.Err() != nil: // This caller has given up, but the query may succeed for the next one.
		c.expire()
	}
}

// readAt returns when the last good value was read, or the zero time.
func (c *cache[T]) readAt() time.Time {
	if r := c.latest.Load(); r != nil {
		return r.at
	}
	return time.Time{}
}

// patience is how long getOrLatest waits.
const patience = 3 * time.Second

// getOrLatest is like get, but does not wait for a slow query, which then continues for later visitors. It returns the
// last good value instead, or nil if there is none.
func (c *cache[T]) getOrLatest(ctx context.Context) (*reading[T], error) {
	ended := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
		defer cancel()
		_, err := c.get(ctx)
		ended <- err
	}()
	select {
	case err := <-ended:
		return c.latest.Load(), err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-time.After(patience):
		return c.latest.Load(), nil
	}
}

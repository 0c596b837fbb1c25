package console

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// refresh is how often a page is brought up to date.
const refresh = 2 * time.Second

func (c *console) home(v *view) error {
	v.Stats, v.Err = c.stats.get(v.request.Context())
	return nil
}

func (c *console) storage(v *view) (err error) {
	v.Census, err = c.census.get(v.request.Context())
	return err
}

// update replaces parts of the page.
type update struct {
	Parts map[string]string `json:"parts"`           // HTML by the id of its element
	Chart [][]int64         `json:"chart,omitempty"` // times, ran, prevented, deferred, failed
}

// events sends updates until the visitor leaves. The counts do not wait for the survey, which is slow in
// a large store.
func (c *console) events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // for nginx
	ctx, leave := context.WithCancel(r.Context())
	defer leave()
	var mu sync.Mutex // guards w
	var streams sync.WaitGroup
	for _, next := range []func(context.Context, *view) update{c.counts, c.open} {
		v := c.view(r)
		streams.Go(func() {
			for ctx.Err() == nil {
				text, _ := json.Marshal(next(ctx, v)) // texts and numbers never fail
				mu.Lock()
				if fmt.Fprintf(w, "data: %s\n\n", text); http.NewResponseController(w).Flush() != nil {
					leave()
				}
				mu.Unlock()
				select {
				case <-time.After(refresh):
				case <-ctx.Done():
				}
			}
		})
	}
	streams.Wait()
}

func (c *console) counts(ctx context.Context, v *view) update {
	if v.Stats, v.Err = c.stats.get(ctx); v.Err != nil {
		return c.parts(v, "health")
	}
	u := c.parts(v, "health", "today", "topics", "state")
	u.Chart = make([][]int64, 5)
	for _, m := range v.Stats.Minutes[:len(v.Stats.Minutes)-1] { // a minute that has just begun looks like an outage
		for i, n := range []int64{m.Start.Unix(), m.Ran, m.Prevented, m.Deferred, m.Failed} {
			u.Chart[i] = append(u.Chart[i], n)
		}
	}
	return u
}

func (c *console) open(ctx context.Context, v *view) update {
	v.Survey, v.Err = c.survey.get(ctx)
	return c.parts(v, "running", "dead")
}

func (c *console) parts(v *view, names ...string) update {
	u := update{Parts: map[string]string{}}
	for _, name := range names {
		text, err := c.render(name, v)
		if err != nil {
			text = html.EscapeString(err.Error())
		}
		u.Parts[name] = text
	}
	return u
}

// cache shares an answer of the store among all visitors.
type cache[T any] struct {
	load  func(context.Context) (T, error)
	stale atomic.Bool

	turn  chan struct{} // guards what follows
	value T
	err   error
	until time.Time
}

// rest is how many times as long as it took an answer is kept: the page keeps the store busy for a tenth
// of the time at most.
const rest = 10

func newCache[T any](load func(context.Context) (T, error)) *cache[T] {
	return &cache[T]{load: load, turn: make(chan struct{}, 1)}
}

func (c *cache[T]) expire() { c.stale.Store(true) }

func (c *cache[T]) get(ctx context.Context) (none T, _ error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return none, ctx.Err()
	}
	if began := time.Now(); c.stale.Swap(false) || c.err != nil || began.After(c.until) {
		c.value, c.err = c.load(ctx)
		c.until = time.Now().Add(max(refresh/2, rest*time.Since(began)))
	}
	return c.value, c.err
}

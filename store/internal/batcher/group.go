package batcher

import (
	"context"
	"slices"
	"time"
)

// group is what travels together. Line.mu guards its fields; once it is sent its calls are
// the sender's.
type group[C comparable] struct {
	calls []C  // zero where the caller has gone
	first [1]C // room for one call
	gone  int  // callers who have left before it was sent

	due      time.Time // when its least patient call wants to go
	deadline time.Time // the latest of the callers'
	endless  bool      // a caller has none

	sent, back, late bool
	err              error     // why nobody knows what became of its calls; for its callers when it is back
	left             time.Time // when it was sent

	wake chan struct{} // gets a value when one of the callers is to carry the group; closed when it is back
	over chan struct{} // for others: closed when it is back
}

// add returns the place of the call, which wants to go by due.
func (g *group[C]) add(ctx context.Context, c C, due time.Time) (place int) {
	if g.calls == nil {
		g.calls, g.due = g.first[:0], due
	}
	if due.Before(g.due) {
		g.due = due
	}
	g.calls = append(g.calls, c)
	if t, ok := ctx.Deadline(); !ok {
		g.endless = true
	} else if t.After(g.deadline) {
		g.deadline = t
	}
	return len(g.calls) - 1
}

// drop takes out the calls whose callers have gone.
func (g *group[C]) drop() {
	var gone C
	g.calls = slices.DeleteFunc(g.calls, func(c C) bool { return c == gone })
}

// until is when the group is given up: when no caller waits any more, but not before grace.
func (g *group[C]) until(grace time.Duration) time.Time {
	if least := time.Now().Add(grace); g.deadline.Before(least) {
		return least
	}
	return g.deadline
}

// suits reports whether a caller with this context can carry the group: it cannot leave
// before the group is back.
func (g *group[C]) suits(ctx context.Context, grace time.Duration) bool {
	own, ends := ctx.Deadline()
	if !ends {
		return ctx.Done() == nil
	}
	return !g.endless && g.until(grace).Sub(own) < grace/4
}

// context ends when the group is given up.
func (g *group[C]) context(grace time.Duration) (context.Context, context.CancelFunc) {
	if g.endless {
		return context.Background(), func() {}
	}
	return context.WithDeadline(context.Background(), g.until(grace))
}

// closed makes the channel if there is none. It will be closed when the group is back.
func closed(c *chan struct{}) chan struct{} {
	if *c == nil {
		*c = make(chan struct{}, 1)
	}
	return *c
}

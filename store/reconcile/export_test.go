package reconcile

import (
	"context"
)

// Remember bounds a generation of notes, before the first pass.
func (r *Reconciler) Remember(size int) { r.known = newMemory(size) }

// Remembered is how many keys the reconciler has in its memory.
func (r *Reconciler) Remembered() int { return len(r.known.young) + len(r.known.old) }

// The bounds of Options.
const (
	MaxEvery   = maxEvery
	MaxTimeout = maxTimeout
)

// WithPages returns options with this number of records in a page and in a pass. 0 takes the default.
func (o Options) WithPages(pageSize, perPass int) Options {
	o.pageSize = pageSize
	o.perPass = perPass
	return o
}

// Stats gives the tests the counts behind the gauges.
type Stats = stats

// PassWithStats is Pass, and also returns what the pass has done.
func (r *Reconciler) PassWithStats(ctx context.Context) (Stats, error) { return r.singlePass(ctx) }

// Stats returns the numbers behind the gauges.
func (r *Reconciler) Stats() stats { return r.currentStats() }

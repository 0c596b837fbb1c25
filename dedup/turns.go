package dedup

import (
	"context"
	"errors"
	"slices"
)

// InTurns delivers a batch in which keys may come twice. deliver gets the indices of
// deliveries with different keys, and returns their results in that order. A message behind
// one with its key is skipped if that has finished, and deferred if that could not claim the
// key. Otherwise it has its own turn, for which deliver is called again: it may be what was
// sent to correct the first.
func (g *Guard) InTurns(ctx context.Context, ds []*Delivery, deliver func(at []int) []Result) []Result {
	results, open := make([]Result, len(ds)), make([]int, len(ds))
	for i := range open {
		open[i] = i
	}
	for len(open) > 0 {
		first, copies := fold(ds, open)
		for n, r := range deliver(first) {
			results[first[n]] = r
		}
		open = nil
		for _, c := range copies {
			switch r := results[c.first]; {
			case r.Outcome.Finished():
				results[c.index] = g.Report(ctx, *ds[c.index], Result{Outcome: Skipped})
			case r.Outcome == Deferred && r.Attempt == 0 && !r.Dead():
				results[c.index] = g.Report(ctx, *ds[c.index], Result{Outcome: Deferred, Err: r.Err, RetryAfter: r.RetryAfter})
			default:
				open = append(open, c.index)
			}
		}
	}
	return results
}

// Dead reports whether no retry can mend the message: it belongs into the dead-letter queue.
func (r *Result) Dead() bool { return IsPermanent(r.Err) || errors.Is(r.Err, ErrDeadLettered) }

// behind is a delivery that comes after the first one with its key.
type behind struct{ index, first int }

// fold parts the deliveries at the open indices. It looks by ID, which is quicker than by the
// whole key; different keys that share one are rare.
func fold(ds []*Delivery, open []int) (first []int, copies []behind) {
	if len(open) == 1 {
		return open, nil
	}
	first = make([]int, 0, len(open))
	byID := make(map[string]int, len(open))
	for _, i := range open {
		same := func(other int) bool { return ds[other].Key == ds[i].Key }
		other, found := byID[ds[i].Key.ID]
		if found && !same(other) {
			n := slices.IndexFunc(first, same)
			if found = n >= 0; found {
				other = first[n]
			}
		}
		if found && ds[i].Policy.Mode != Shadow {
			copies = append(copies, behind{i, other})
			continue
		}
		byID[ds[i].Key.ID] = i
		first = append(first, i)
	}
	return first, copies
}

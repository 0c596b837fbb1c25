package batcher

import (
	"context"
	"math/rand/v2"
	"time"
)

// Pause waits before a call is repeated: for least after the first try, twice as long after
// each further one, up to most, and never in step with other callers. It returns false if ctx
// ends first.
func Pause(ctx context.Context, try int, least, most time.Duration) bool {
	d := min(least<<min(try, 20), most)
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d/2 + rand.N(d/2+1))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Pick returns the calls that want selects.
func Pick[C any](calls []C, want func(C) bool) []C {
	var picked []C
	for _, c := range calls {
		if want(c) {
			picked = append(picked, c)
		}
	}
	return picked
}

// Package sleep provides sleeps that can be interrupted by a context.
package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// For sleeps for d or until ctx is done. It returns false if ctx is done.
func For(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// JitterAround returns a random duration between 0.5*d and 1.5*d, so that processes do not run in lockstep.
func JitterAround(d time.Duration) time.Duration { return d/2 + rand.N(d) }

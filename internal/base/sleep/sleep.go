// Package sleep has pauses that end early with a context.
package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// For waits for d, or until ctx ends. It returns false if ctx has ended.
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

// Jitter returns a random duration from half to one and a half of d, so that processes do not act in step.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d) }

package batcher

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
)

// Backoff sleeps before a retry. The delay is minDelay after try 0, doubles with each try up to
// maxDelay, and is then shortened at random by up to half. It returns false if ctx ends first.
func Backoff(ctx context.Context, try int, minDelay, maxDelay time.Duration) bool {
	return sleep.For(ctx, retry.JitterBelow(retry.Backoff(try, minDelay, maxDelay), rand.Float64()))
}

// Filter returns a new slice with the calls for which keep returns true, or nil if there are none.
func Filter[C any](calls []C, keep func(C) bool) []C {
	var kept []C
	for _, c := range calls {
		if keep(c) {
			kept = append(kept, c)
		}
	}
	return kept
}

// Pick returns the items at the given indexes.
func Pick[T any](items []T, indexes []int) []T {
	picked := make([]T, len(indexes))
	for n, i := range indexes {
		picked[n] = items[i]
	}
	return picked
}

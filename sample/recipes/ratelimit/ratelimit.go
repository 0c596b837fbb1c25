// Package ratelimit is a recipe for a rate limit that all instances of a service share through Redis. Copy [Wait].
package ratelimit

import (
	"context"
	"time"

	"github.com/go-redis/redis_rate/v10"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// Wait blocks until the limit with this name allows one more call. Call it at the start of a handler, and return its
// error. If Redis fails or ctx ends, the error is marked with [dedup.NotStarted]. Waiting handlers are not served in
// order.
func Wait(ctx context.Context, limiter *redis_rate.Limiter, name string, limit redis_rate.Limit) error {
	for {
		result, err := limiter.Allow(ctx, name, limit)
		if err != nil {
			return dedup.NotStarted(err)
		}
		if result.Allowed > 0 {
			return nil
		}
		select {
		case <-time.After(result.RetryAfter):
		case <-ctx.Done():
			return dedup.NotStarted(ctx.Err())
		}
	}
}

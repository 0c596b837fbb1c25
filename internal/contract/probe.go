package contract

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

type probeKey store.Key

// WithProbe returns a context in which a failure of k's handler does not count toward MaxAttempts, because the delivery
// only tests whether an outage is over.
func WithProbe(ctx context.Context, k store.Key) context.Context {
	return context.WithValue(ctx, probeKey(k), true)
}

// IsProbe reports whether ctx comes from [WithProbe] for k.
func IsProbe(ctx context.Context, k store.Key) bool { return ctx.Value(probeKey(k)) != nil }

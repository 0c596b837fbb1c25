// Package txkey tells the outbox which record shows whether the transaction of a batch was committed. The key is not
// in dedup.FromContext, because a handler could mistake it for the key of each of its messages.
package txkey

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

type contextKey struct{}

// With returns a context that carries k.
func With(ctx context.Context, k store.Key) context.Context {
	return context.WithValue(ctx, contextKey{}, k)
}

// From returns the key that was passed to With, or the zero key.
func From(ctx context.Context) store.Key {
	k, _ := ctx.Value(contextKey{}).(store.Key)
	return k
}

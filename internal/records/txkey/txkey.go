// Package txkey tells the outbox which record shows whether a handler's transaction was committed. That is not in
// dedup.FromContext, because a handler for several messages could mistake the key for that of each of them.
package txkey

import (
	"context"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Record identifies a transaction. It was committed if, and only if, the done record of Key has this Owner. A key
// that dedup.AlreadyDone completes gets another owner.
type Record struct {
	Key   store.Key // in a transaction for several messages, that of the first one
	Owner store.Owner
}

// ContextKey is the key under which the context of a handler has its Record.
type ContextKey struct{}

// From returns the record of the handler that ctx was passed to, or the zero Record.
func From(ctx context.Context) Record {
	r, _ := ctx.Value(ContextKey{}).(Record)
	return r
}

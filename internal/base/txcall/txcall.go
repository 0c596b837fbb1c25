// Package txcall lets the engine tell a store more about a transaction than the interface store.Transactor does. The
// information travels in the context, so it passes through every wrapper of a store.
package txcall

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// Info describes the caller of one transaction.
type Info struct {
	Lease          time.Duration // after about this time, the server must end the transaction of a vanished consumer
	MaxConsumeTime time.Duration // how long a live handler may keep the transaction open

	// Nested says that the caller runs inside another transaction, and so holds a connection while it waits for one.
	Nested bool

	// Queued is optional. The store calls it when the transaction must wait for the end of others, and calls resume
	// after the wait. Such a wait is no sign of an outage. The remedy tells users how to shorten it.
	Queued func(remedy string) (resume func())
}

type infoKey struct{}

// With returns the context for a call of a store.Transactor. It sets info.Nested.
func With(ctx context.Context, info Info) context.Context {
	info.Nested = ctx.Value(infoKey{}) != nil
	return context.WithValue(ctx, infoKey{}, &info)
}

// From returns the Info that was passed to [With], or else the default policy's times.
func From(ctx context.Context) Info {
	if info, ok := ctx.Value(infoKey{}).(*Info); ok {
		return *info
	}
	return Info{Lease: settings.Lease, MaxConsumeTime: settings.MaxConsumeTime}
}

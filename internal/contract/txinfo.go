package contract

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
)

// TxInfo describes the caller of one transaction to a store, in more detail than the interface store.Transactor
// does. It travels in the context, so it passes through every wrapper of a store.
type TxInfo struct {
	Lease          time.Duration // after about this time, the server must end the transaction of a vanished consumer
	MaxConsumeTime time.Duration // how long a live handler may keep the transaction open

	// Nested says that the caller runs inside another transaction, and so holds a connection while it waits for one.
	Nested bool

	// Queued is optional. The store calls it when the transaction must wait for the end of others, and calls resume
	// after the wait. Such a wait is no sign of an outage. The remedy tells users how to shorten it.
	Queued func(remedy string) (resume func())
}

type txInfoKey struct{}

// WithTxInfo returns the context for a call of a store.Transactor. It sets info.Nested.
func WithTxInfo(ctx context.Context, info TxInfo) context.Context {
	info.Nested = ctx.Value(txInfoKey{}) != nil
	return context.WithValue(ctx, txInfoKey{}, &info)
}

// TxInfoFrom returns the TxInfo that was passed to [WithTxInfo], or else the default policy's times.
func TxInfoFrom(ctx context.Context) TxInfo {
	if info, ok := ctx.Value(txInfoKey{}).(*TxInfo); ok {
		return *info
	}
	return TxInfo{Lease: settings.Lease, MaxConsumeTime: settings.MaxConsumeTime}
}

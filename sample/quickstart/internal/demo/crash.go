package demo

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// crashableStore simulates a consumer's crash: afterwards its claims, renewals and releases fail. Marking a key as
// done still works, so that the demo never charges an order without recording it.
type crashableStore struct {
	store.Store
	crashed *atomic.Bool
}

var errCrashed = errors.New("the consumer has crashed")

func (s crashableStore) Unwrap() store.Store { return s.Store }

func (s crashableStore) Claim(ctx context.Context, claims []store.Claim) {
	if !s.crashed.Load() {
		s.Store.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = crashError("claim")
	}
}

// Settle calls the wrapped store. After the crash it lets only completions through.
func (s crashableStore) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		if e := &settlements[i]; s.crashed.Load() && e.End != store.Complete {
			e.Err = crashError(e.End.String())
			continue
		}
		s.Store.Settle(ctx, settlements[i:i+1])
	}
}

func (s crashableStore) Renew(ctx context.Context, renewals []store.Renewal) {
	if !s.crashed.Load() {
		s.Store.Renew(ctx, renewals)
		return
	}
	for i := range renewals {
		renewals[i].Err = crashError("renew")
	}
}

// crashError returns a store error that the engine does not retry.
func crashError(op string) error {
	return &store.Error{Driver: "demo", Op: op, Class: store.NotRetryable, Err: errCrashed}
}

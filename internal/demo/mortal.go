package demo

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// mortal is the store as a consumer sees it whose process may die: it claims,
// renews and releases nothing from then on. What it has charged it still records,
// see the package comment.
type mortal struct {
	store.Store
	gone *atomic.Bool
}

var errGone = errors.New("the process is gone")

// Unwrap is the store of the living.
func (s mortal) Unwrap() store.Store { return s.Store }

// Claim is the store's, in life.
func (s mortal) Claim(ctx context.Context, claims []store.Claim) {
	if !s.gone.Load() {
		s.Store.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = refusal("claim")
	}
}

// Settle is the store's, in life. After death it only completes.
func (s mortal) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		if e := &settlements[i]; s.gone.Load() && e.End != store.Complete {
			e.Err = refusal(e.End.String())
			continue
		}
		s.Store.Settle(ctx, settlements[i:i+1])
	}
}

// Renew is the store's, in life.
func (s mortal) Renew(ctx context.Context, renewals []store.Renewal) {
	if !s.gone.Load() {
		s.Store.Renew(ctx, renewals)
		return
	}
	for i := range renewals {
		renewals[i].Err = refusal("renew")
	}
}

// refusal is of the class that the engine does not repeat.
func refusal(op string) error {
	return &store.Error{Driver: "demo", Op: op, Class: store.NotRetryable, Err: errGone}
}

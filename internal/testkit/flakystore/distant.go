package flakystore

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Distant is a store that simulates a network round trip for each call to Claim and Settle, and counts early claims. It
// is safe for concurrent use.
type Distant struct {
	store.Store
	RoundTrip time.Duration

	// OnEarly is optional. It is called with the key of each early claim that is granted.
	OnEarly func(store.Key)

	// Early counts those claims, and Unused counts the claims that were released before their handlers started.
	Early, Unused atomic.Int64
}

// Unwrap returns the underlying store.
func (s *Distant) Unwrap() store.Store { return s.Store }

// Claim recognizes an early claim by SameMessageOnly, so the messages must have no fingerprints. An unset ID
// always has one, and is not counted.
func (s *Distant) Claim(ctx context.Context, claims []store.Claim) {
	time.Sleep(s.RoundTrip)
	s.Store.Claim(ctx, claims)
	for _, c := range claims {
		if !c.SameMessageOnly || c.Result.State != store.Claimed || keyexpr.IsUnset(c.Key.ID) {
			continue
		}
		s.Early.Add(1)
		if s.OnEarly != nil {
			s.OnEarly(c.Key)
		}
	}
}

// Settle waits for a round trip, and then forwards the call.
func (s *Distant) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(s.RoundTrip)
	s.Store.Settle(ctx, settlements)
	for _, one := range settlements {
		if one.End == store.Release && !one.Ran {
			s.Unused.Add(1)
		}
	}
}

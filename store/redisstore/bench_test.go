package redisstore_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// caller calls for one key at a time and uses its elements again, as package dedup does.
type caller struct {
	store  *redisstore.Store
	claims [1]store.Claim
	ends   [1]store.Settlement
}

func (c *caller) claim(b *testing.B, k store.Key, t store.Owner, want store.State) {
	c.claims[0] = request(k, t)
	c.store.Claim(b.Context(), c.claims[:])
	if got := &c.claims[0]; got.Err != nil || got.Result.State != want {
		b.Errorf("claim: got %v, %v", got.Result, got.Err)
	}
}

func (c *caller) complete(b *testing.B, k store.Key, t store.Owner, keep time.Duration) {
	c.ends[0] = store.Settlement{Key: k, Owner: t, End: store.Complete, Retention: keep}
	c.store.Settle(b.Context(), c.ends[:])
	if got := &c.ends[0]; got.Err != nil || got.Result == 0 {
		b.Errorf("complete: got %v, %v", got.Result, got.Err)
	}
}

func BenchmarkClaimAndComplete(b *testing.B) {
	each(b, func(b *testing.B, c *caller) {
		k := newKey()
		token := store.NewOwner()
		c.claim(b, k, token, store.Claimed)
		c.complete(b, k, token, time.Minute)
	})
}

func BenchmarkClaimOfADoneKey(b *testing.B) {
	k := newKey()
	var once sync.Once
	each(b, func(b *testing.B, c *caller) {
		once.Do(func() { c.complete(b, k, store.NewOwner(), time.Hour) })
		c.claim(b, k, store.NewOwner(), store.Done)
	})
}

// each measures do with one caller and with many concurrent callers.
func each(b *testing.B, do func(*testing.B, *caller)) {
	addr := testserver.Shared(b, "DEDUP_TEST_REDIS")
	tuned := open(b, connect(b, addr, func(o *redis.Options) { o.PoolSize = 64 }))
	plain := open(b, connect(b, addr, defaults))
	compact := newCompactFleet(b, connect(b, addr, func(o *redis.Options) { o.PoolSize = 64 })).open(fewKeys)
	for _, c := range []struct {
		name    string
		store   opened
		callers int
	}{
		{"1 caller", tuned, 1}, {"64 callers", tuned, 64},
		{"1 caller, default client", plain, 1}, {"64 callers, default client", plain, 64},
		{"64 callers, compact records", compact, 64},
	} {
		s := c.store
		callers := c.callers
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			var all sync.WaitGroup
			var done atomic.Int64
			b.ResetTimer()
			for range callers {
				all.Go(func() {
					c := &caller{store: s.Store}
					for done.Add(1) <= int64(b.N) {
						do(b, c)
					}
				})
			}
			all.Wait()
		})
	}
}

func BenchmarkRenewOf64(b *testing.B) {
	s := open(b, shared(b))
	var renewals []store.Renewal
	for range 64 {
		r := store.Renewal{Key: newKey(), Owner: store.NewOwner()}
		if _, err := s.Claim(b.Context(), request(r.Key, r.Owner)); err != nil {
			b.Fatal(err)
		}
		renewals = append(renewals, r)
	}
	b.ReportAllocs()
	for b.Loop() {
		s.Store.Renew(b.Context(), renewals)
		for _, r := range renewals {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
	}
}

// 32 claims on new keys and their completes, each in one call.
func BenchmarkClaimAndSettleBatchOf32(b *testing.B) {
	s := open(b, shared(b))
	b.ReportAllocs()
	for b.Loop() {
		requests := batch(32)
		claimsAll(b, s, requests)
		settlesAll(b, s, requests)
	}
}

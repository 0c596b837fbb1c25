package redisstore_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

// Twenty handlers run in one consumer. The clock jumps, and both that consumer and another one get their duplicates.
func TestDuplicatesDoNotRunWhenTheServersClockJumps(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	const (
		callTimeout = 3 * time.Second
		grace       = 2*callTimeout + 3*time.Second
	)
	server, setAhead := testserver.RedisWithClock(t)
	ctx, cancel := context.WithCancel(t.Context())
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	var owners, others []*dedup.Guard
	for _, guards := range []*[]*dedup.Guard{&owners, &others} {
		client := connect(t, server.Addr(), nil)
		for _, s := range []opened{open(t, client), openCompat(t, client)} {
			g, err := dedup.New(s.Store, dedup.Options{CallTimeout: callTimeout, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			background.Go(func() { g.Watch(ctx, "app") })
			*guards = append(*guards, g)
		}
	}
	time.Sleep(grace + time.Second) // A new guard has a grace period anyway.

	keys := newKeys(20)
	var started, duplicates sync.WaitGroup
	for _, g := range owners {
		for _, k := range keys {
			started.Add(1)
			background.Go(func() {
				done := sync.OnceFunc(started.Done)
				defer done()
				g.Do(ctx, k, dedup.Policy{}, func(context.Context) error { done(); <-ctx.Done(); return nil })
			})
		}
	}
	started.Wait()
	stalls := processStalls.Total()
	setAhead(time.Minute)
	var repeats atomic.Int64
	for i, k := range keys {
		for _, g := range [][]*dedup.Guard{owners, others}[i%2] {
			duplicates.Go(func() {
				g.Do(ctx, k, dedup.Policy{}, func(context.Context) error { repeats.Add(1); return nil })
			})
		}
	}
	duplicates.Wait()
	if processStalls.Total()-stalls > grace/2 {
		t.Skip("SKIPPED: the machine has stalled, so the owners had no time to renew")
	}
	if n := repeats.Load(); n != 0 {
		t.Errorf("%d of %d duplicates ran beside their originals, want none", n, len(keys)*len(owners))
	}
}

package listener

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The short form has two outages and a short lease. Its long call timeout gives a slow machine a long grace period.
func TestAfterAnOutageOfARealStoreNoFinishedKeyRunsAgain(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	n := 2
	lease := 6 * time.Second
	callTimeout := 4 * time.Second
	if tier.Current() == tier.Long {
		n = 20
		lease = settings.Lease
		callTimeout = 0
	}
	for name, start := range map[string]func(*testing.T) deployment{
		"Redis": func(t *testing.T) deployment { return deployment{Redis: testserver.Redis(t).Addr()} },
		"MariaDB": func(t *testing.T) deployment {
			return deployment{MySQL: testserver.MariaDB(t, "--max-connections=2000").Addr()}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := start(t)
			var all sync.WaitGroup
			var again atomic.Int64
			for i := range n {
				proxy := testserver.NewProxy(t, server.Redis+server.MySQL)
				cut := []func(bool){proxy.Refuse, proxy.BlackHole}[i%2]
				guards := guardsBehind(t, server, proxy, callTimeout)
				all.Go(func() { again.Add(finishDuringOutage(t, fmt.Sprint("outage-", i), guards, lease, cut)) })
				time.Sleep(300 * time.Millisecond) // so that the outages end at different times
			}
			all.Wait()
			t.Logf("figure: %d outages of %s, %d finished keys ran again", n, name, again.Load())
			if again.Load() > 0 {
				t.Error("want none")
			}
		})
	}
}

// guardsBehind returns three consumers, each with a client of its own that goes through the proxy.
func guardsBehind(t *testing.T, p deployment, proxy *testserver.Proxy, callTimeout time.Duration) (all []*dedup.Guard) {
	for range 3 {
		var records store.Store
		if p.MySQL == "" {
			s, client, err := deployment{Redis: proxy.Addr()}.openRedis()
			must(t, err)
			t.Cleanup(func() { _ = client.Close() }) // nothing is left to lose
			records = s
		} else {
			s, db, err := deployment{MySQL: proxy.Addr()}.openMySQL()
			must(t, err)
			t.Cleanup(func() { _ = db.Close() }) // nothing is left to lose
			must(t, s.Migrate(t.Context()))
			records = s
		}
		g, err := dedup.New(records, dedup.Options{CallTimeout: callTimeout, Logger: slog.New(slog.DiscardHandler)})
		must(t, err)
		all = append(all, g)
	}
	return all
}

// finishDuringOutage lets 20 keys finish on the first guard while the store is cut off for longer than the lease,
// and sends their duplicates to the other guards. It returns how many of those ran.
func finishDuringOutage(t *testing.T, topic string, guards []*dedup.Guard, lease time.Duration, cut func(bool)) int64 {
	var running, all sync.WaitGroup
	var again atomic.Int64
	down := make(chan struct{})
	deliver := func(g *dedup.Guard, id int, run func()) {
		d := dedup.Delivery{
			Key:    store.Key{Application: "billing", Topic: topic, ID: fmt.Sprint(id)},
			Policy: dedup.Policy{Lease: lease},
		}
		handle := func(context.Context) error { run(); return nil }
		for t.Context().Err() == nil && !g.Deliver(t.Context(), d, handle).Outcome.Finished() {
			time.Sleep(100 * time.Millisecond)
		}
	}
	for id := range 20 {
		running.Add(1)
		all.Go(func() { deliver(guards[0], id, func() { running.Done(); <-down }) })
		all.Go(func() {
			<-down
			deliver(guards[1+id%2], id, func() { again.Add(1) })
		})
	}
	running.Wait()
	cut(true)
	close(down)
	time.Sleep(lease + lease/10)
	cut(false)
	all.Wait()
	return again.Load()
}

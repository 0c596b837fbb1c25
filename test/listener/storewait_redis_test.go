package listener

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// onRedis is a fixture whose records are in server.
func onRedis(t *testing.T, server *testserver.Server, o listener.Options) *fixture {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), ReadTimeout: time.Second, ContextTimeoutEnabled: true})
	t.Cleanup(func() { client.Close() })
	s, err := redisstore.New(client, redisstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return newFixture(t, s, o)
}

// They are not deferred, which they were after the hold limit. How soon they resume
// is tested where time does not depend on the machine.
func TestRedisWaitingMessagesResumeWhenTheServerIsBack(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for name, ways := range map[string]struct{ lose, find func(*testserver.Server) }{
		"killed": {(*testserver.Server).Kill, (*testserver.Server).Restart},
		"frozen": {(*testserver.Server).Pause, (*testserver.Server).Resume},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := testserver.Redis(t, "--appendonly", "yes", "--appendfsync", "always")
			r := onRedis(t, server, listener.Options{})
			const n = 500
			var ran atomic.Int32
			cb := r.Each(func(context.Context, *primitive.MessageExt) error { ran.Add(1); return nil })
			want(t, cb, success, 0, orders("before")...)
			ways.lose(server)
			var returned sync.WaitGroup
			for i := range n {
				returned.Go(func() { want(t, cb, success, 0, orders(strconv.Itoa(i))...) })
			}
			wait.Until(t, "all are held", func() bool { return r.Stats().WaitingForStore == n })
			ways.find(server)
			found := time.Now()
			returned.Wait()
			t.Logf("after %v", time.Since(found).Round(time.Millisecond))
			if ran.Load() != n+1 {
				t.Errorf("%d of %d have run", ran.Load()-1, n)
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if i := slices.IndexFunc(r.events[1:], func(e dedup.Event) bool { return e.Attempt != 1 }); i >= 0 {
				t.Errorf("got %+v, want attempt 1: nothing had run", r.events[1+i])
			}
		})
	}
}

// TestADrainRecordsWhatItCanAndReportsTheRest checks the time of such a drain under fake time.
func TestRedisADrainDuringAnOutageEndsInTime(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	server := testserver.Redis(t)
	const limit = 3 * time.Second
	r := onRedis(t, server, listener.Options{DrainTimeout: limit})
	started := make(chan struct{})
	finish := make(chan struct{})
	cb := r.Each(func(context.Context, *primitive.MessageExt) error {
		close(started)
		<-finish
		return errBoom
	})
	var returned sync.WaitGroup
	returned.Go(func() { consume(t, cb, orders("running")...) })
	<-started
	server.Pause()
	returned.Go(func() { consume(t, cb, orders("held")...) })
	wait.Until(t, "one is held", func() bool { return r.Stats().WaitingForStore == 1 })
	start := time.Now()
	err := awaitDrain(t, func() error { return drainAndStop(r, pushtest.StopFunc(func() { close(finish) })) })
	t.Logf("figure: the drain took %.1f s, with a limit of %v", time.Since(start).Seconds(), limit)
	if !errors.Is(err, dedup.ErrDraining) {
		t.Errorf("got %v, want ErrDraining, because one callback would not stop", err)
	}
	server.Resume()
	returned.Wait()
}

func TestRedisASuccessIsRecordedWhenTheServerIsBack(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	server := testserver.Redis(t, "--appendonly", "yes", "--appendfsync", "always")
	r := onRedis(t, server, listener.Options{BatchSize: 8, Policy: dedup.Policy{StoreWait: time.Second}})
	h := r.counted("", succeed)
	var lose sync.Once
	cb := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		lose.Do(server.Kill)
		return h(ctx, m)
	})
	want(t, cb, success, 0, orders("1", "2")...)
	if got := r.Stats().PendingWrites; got != 2 {
		t.Errorf("write-back queue: got %d, want 2", got)
	}
	server.Restart()
	wait.Until(t, "both are recorded", func() bool { return r.Stats().PendingWrites == 0 })
	if err := drainAndStop(r, pushtest.StopFunc(func() {})); err != nil {
		t.Errorf("shutdown: got %v, want nothing left", err)
	}
	r.wantRuns(t, 1, "body of 1", "body of 2")
	successor := onRedis(t, server, listener.Options{BatchSize: 8})
	want(t, successor.Each(successor.counted("", succeed)), success, 0, orders("2", "1")...)
	if len(successor.started) > 0 {
		t.Errorf("the successor has run %v, want nothing", successor.started)
	}
}

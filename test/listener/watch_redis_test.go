package listener

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// lossObserver is a listener that watches servers, and the losses that it saw.
type lossObserver struct {
	*listener.DedupConcurrentListener
	client  redis.UniversalClient
	records *heartbeatCounter
	losses  chan seenLoss
}

// seenLoss is a loss and the number of heartbeat responses received when it was seen.
type seenLoss struct {
	dedup.Loss
	responses int64
}

func (l *lossObserver) Observe(context.Context, dedup.Event) {}

func (l *lossObserver) ObserveLoss(_ context.Context, loss dedup.Loss) {
	l.losses <- seenLoss{loss, l.records.responses.Load()}
}

// watchedOver starts watching a store through client, and returns after a few heartbeat responses.
func watchedOver(t *testing.T, client redis.UniversalClient) *lossObserver {
	t.Helper()
	t.Cleanup(func() { client.Close() })
	records, err := redisstore.New(client, redisstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l := &lossObserver{client: client, records: countHeartbeats(records), losses: make(chan seenLoss, 100)}
	l.DedupConcurrentListener, err = listener.NewDedupConcurrentListener("billing", l.records, listener.Options{
		Key: key.Keys(), Guard: dedup.Options{Observer: l, Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		t.Fatal(err)
	}
	must(t, l.Attach(t.Context(), pushtest.StopFunc(func() {})))
	t.Cleanup(func() { must(t, l.Close()) })
	l.awaitHeartbeats(t, 3)
	return l
}

// awaitHeartbeats waits until a server remembers heartbeat n, or a later one.
func (l *lossObserver) awaitHeartbeats(t *testing.T, n int64) {
	t.Helper()
	var latest atomic.Int64
	look := func(ctx context.Context, server *redis.Client) error {
		names := server.Scan(ctx, 0, "dedup:{*}billing:*", 1000).Iterator()
		for name := range names.Vals(ctx) {
			if number, err := server.Get(ctx, name).Int64(); err == nil && number > latest.Load() {
				latest.Store(number)
			}
		}
		return names.Err()
	}
	wait.Until(t, "heartbeats", func() bool {
		if cluster, ok := l.client.(*redis.ClusterClient); ok {
			must(t, cluster.ForEachMaster(t.Context(), look))
		} else {
			must(t, look(t.Context(), l.client.(*redis.Client)))
		}
		return latest.Load() >= n
	})
}

// moment is when a store was back or lost records.
type moment struct {
	at        time.Time
	responses int64 // heartbeats until then
}

func (l *lossObserver) now() moment { return moment{time.Now(), l.records.responses.Load()} }

// flagged waits for a loss and checks that it was seen by the second heartbeat response after since; the first may
// already have been in flight. The heartbeat interval is tested elsewhere, with a fake clock.
func (l *lossObserver) flagged(t *testing.T, since moment) dedup.Loss {
	t.Helper()
	select {
	case loss := <-l.losses:
		t.Logf("after %v: %v", time.Since(since.at).Round(time.Millisecond), loss.Loss)
		if heartbeats := loss.responses - since.responses; heartbeats > 2 {
			t.Errorf("flagged by heartbeat response %d, want the second at the latest", heartbeats)
		}
		if l.Healthy() == nil {
			t.Error("healthy, want the loss")
		}
		return loss.Loss
	case <-time.After(wait.Limit):
		t.Fatal("no loss was reported")
		return dedup.Loss{}
	}
}

// quiet checks that no loss is reported during the given number of further heartbeats.
func (l *lossObserver) quiet(t *testing.T, heartbeats int64) {
	t.Helper()
	l.awaitHeartbeats(t, heartbeats)
	select {
	case loss := <-l.losses:
		t.Errorf("got %v, want no loss", loss)
	default:
	}
	if err := l.Healthy(); err != nil {
		t.Errorf("got %v, want healthy", err)
	}
}

func redisAt(addr string) *redis.Client {
	return redis.NewClient(&redis.Options{Addr: addr, ContextTimeoutEnabled: true, ReadTimeout: time.Second})
}

func redisUnder(set *testserver.SentinelSet) *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{
		SentinelAddrs: set.Addrs(), MasterName: testserver.MasterName,
		ContextTimeoutEnabled: true, ReadTimeout: time.Second,
	})
}

func redisCluster(c *testserver.RedisCluster) *redis.ClusterClient {
	return redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Addrs(), ContextTimeoutEnabled: true, ReadTimeout: time.Second,
	})
}

// promoted waits until a replica is a master, and returns when that was.
func (l *lossObserver) promoted(t *testing.T, replica *testserver.Server) moment {
	t.Helper()
	client := redisAt(replica.Addr())
	defer client.Close()
	wait.Until(t, "promotion", func() bool {
		return strings.Contains(client.Info(t.Context(), "replication").Val(), "role:master")
	})
	return l.now()
}

func TestAFailoverIsFlagged(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for name, lagging := range map[string]bool{"to a replica that had everything": false, "to a replica that lagged": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			set := testserver.Sentinel(t)
			l := watchedOver(t, redisUnder(set))
			replica := redisAt(set.Replica.Addr())
			defer replica.Close()
			if lagging { // a wrong password keeps it from coming back
				must(t, replica.ConfigSet(t.Context(), "masterauth", "wrong").Err())
				must(t, replica.Do(t.Context(), "client", "kill", "type", "master").Err())
				l.awaitHeartbeats(t, 6)
			}
			set.Watch()
			set.Master.Kill()
			loss := l.flagged(t, l.promoted(t, set.Replica))
			if !loss.Replaced || loss.Certain() != lagging {
				t.Errorf("got %+v, want it replaced, and certain: %t", loss, lagging)
			}
		})
	}
}

func TestAFailoverInAClusterIsFlagged(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	c := testserver.Cluster(t, 3, 1)
	l := watchedOver(t, redisCluster(c))
	c.Watch()
	c.Masters[0].Kill()
	if loss := l.flagged(t, l.promoted(t, c.Replicas[0])); !loss.Replaced || loss.Server != c.Replicas[0].Addr() {
		t.Errorf("got %+v, want the replica %s in its master's place", loss, c.Replicas[0].Addr())
	}
	select {
	case other := <-l.losses:
		t.Errorf("got %v, want nothing about the other masters", other)
	default:
	}
}

func TestARestartIsFlaggedForWhatItLost(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	for name, c := range map[string]struct {
		args []string
		lost bool
	}{
		"with its log":    {[]string{"--appendonly", "yes", "--appendfsync", "always"}, false},
		"without its log": {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := testserver.Redis(t, c.args...)
			l := watchedOver(t, redisAt(server.Addr()))
			server.Restart()
			if loss := l.flagged(t, l.now()); !loss.Replaced || loss.Certain() != c.lost {
				t.Errorf("got %+v, want it replaced, and certain: %t", loss, c.lost)
			}
		})
	}
}

func TestAFlushIsFlagged(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	l := watchedOver(t, redisAt(testserver.Redis(t).Addr()))
	start := l.now()
	must(t, l.client.FlushAll(t.Context()).Err())
	if loss := l.flagged(t, start); loss.Replaced || !loss.Certain() {
		t.Errorf("got %+v, want a certain loss on the same server", loss)
	}
}

func TestAnEvictionIsFlagged(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	l := watchedOver(t, redisAt(testserver.Redis(t, "--maxmemory-policy", "volatile-ttl").Addr()))
	must(t, l.client.Set(t.Context(), "dedup:{first to go}", strings.Repeat("x", 1<<20), time.Minute).Err())
	start := l.now()
	must(t, l.client.ConfigSet(t.Context(), "maxmemory", "1500kb").Err())
	if loss := l.flagged(t, start); loss.Evicted == 0 {
		t.Errorf("got %+v, want an eviction", loss)
	}
}

func TestMovingSlotsAreNotALoss(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	c := testserver.Cluster(t, 2, 0)
	l := watchedOver(t, redisCluster(c))
	from := redisAt(c.Masters[0].Addr())
	to := redisAt(c.Masters[1].Addr())
	defer from.Close()
	defer to.Close()
	ctx := t.Context()
	fromID := from.Do(ctx, "cluster", "myid").Val()
	toID := to.Do(ctx, "cluster", "myid").Val()
	const slot = 0 // the first master's heartbeats are there
	must(t, to.Do(ctx, "cluster", "setslot", slot, "importing", fromID).Err())
	must(t, from.Do(ctx, "cluster", "setslot", slot, "migrating", toID).Err())
	names := from.Do(ctx, "cluster", "getkeysinslot", slot, 10).Val().([]any)
	if len(names) != 1 {
		t.Fatalf("got the names %v in the slot, want that of a heartbeat", names)
	}
	host, port, _ := strings.Cut(c.Masters[1].Addr(), ":")
	must(t, from.Do(ctx, "migrate", host, port, names[0], 0, 1000).Err())
	l.quiet(t, 6) // the name has moved, the slot has not
	for _, node := range []*redis.Client{to, from} {
		must(t, node.Do(ctx, "cluster", "setslot", slot, "node", toID).Err())
	}
	l.quiet(t, 9)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

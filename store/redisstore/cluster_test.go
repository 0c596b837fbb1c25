package redisstore_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// cluster starts two masters with half of the slots each.
func cluster(t *testing.T) (*redis.ClusterClient, []*testserver.Server) {
	t.Helper()
	c := testserver.Cluster(t, 2, 0, "--appendonly", "yes")
	return connectCluster(t, c.Addrs()[0], nil), c.Masters
}

func connectCluster(t testing.TB, addrs string, change func(*redis.ClusterOptions)) *redis.ClusterClient {
	t.Helper()
	o := &redis.ClusterOptions{Addrs: strings.Split(addrs, ","), ContextTimeoutEnabled: true, ReadTimeout: time.Second}
	if change != nil {
		change(o)
	}
	client := redis.NewClusterClient(o)
	t.Cleanup(func() { client.Close() })
	return client
}

// awaitState waits until the node says that of the cluster.
func awaitState(t *testing.T, node *redis.Client, state string) {
	t.Helper()
	ctx := within(t, ample)
	for {
		text, err := node.ClusterInfo(ctx).Result()
		if ctx.Err() != nil {
			t.Fatalf("waiting for the cluster: %v", err)
		}
		if strings.Contains(text, "cluster_state:"+state) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestCluster(t *testing.T) {
	t.Parallel()
	client, _ := cluster(t)
	s := open(t, client)
	t.Run("check sees every master", func(t *testing.T) {
		findings, err := s.Inspect(within(t, ample))
		if err != nil || len(findings) != 0 {
			t.Errorf("inspect: got %v, %v, want nothing", findings, err)
		}
		err = client.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error {
			return errors.Join(node.ConfigSet(ctx, "maxmemory-policy", "allkeys-lru").Err(),
				node.ConfigSet(ctx, "maxmemory", "1gb").Err())
		})
		if err != nil {
			t.Fatal(err)
		}
		findings, err = s.Inspect(within(t, ample))
		if err != nil || len(findings) != 2 || findings[0].Server >= findings[1].Server {
			t.Errorf("inspect: got %v, %v, want one finding for each of two masters", findings, err)
		}
	})
	t.Run("a renewal spans masters", func(t *testing.T) { renewAcross(t, client, s) })
	t.Run("the recommended permissions are enough", func(t *testing.T) {
		err := client.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error {
			return node.Do(ctx, setUser(recommendedACL+" +cluster|slots +command")...).Err()
		})
		if err != nil {
			t.Fatal(err)
		}
		s, err := redisstore.New(connectCluster(t, client.Options().Addrs[0], func(o *redis.ClusterOptions) {
			o.Username = "dedup"
			o.Password = "password"
		}), redisstore.Options{AllowEviction: true})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Check(within(t, ample)); err != nil { // runs every script
			t.Errorf("check: %v", err)
		}
		if beats := sendLossHeartbeat(t, singleOf(s)); len(beats) != 2 {
			t.Errorf("heartbeat: got %d beats of two masters", len(beats))
		}
		needsPermissions(t, singleOf(s), func() error {
			return client.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error {
				return node.Do(ctx, setUser(rightsToScanCluster)...).Err()
			})
		})
	})
}

func renewAcross(t *testing.T, client *redis.ClusterClient, s opened) {
	var renewals []store.Renewal
	slots := map[bool]bool{}
	for range 20 {
		c := store.Renewal{Key: newKey(), Owner: store.NewOwner()}
		claims(t, s, request(c.Key, c.Owner), 1)
		renewals = append(renewals, c)
		slots[client.ClusterKeySlot(t.Context(), recordName(c.Key)).Val() < 8192] = true
	}
	if len(slots) != 2 {
		t.Fatal("all 20 keys are on one master")
	}
	err := client.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error {
		return node.ScriptFlush(ctx).Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	renewals = append(renewals, store.Renewal{Key: newKey(), Owner: store.NewOwner()})
	for i, err := range renewAll(within(t, ample), s, renewals) {
		if lost := i == 20; lost != errors.Is(err, store.ErrNotOwner) || (!lost && err != nil) {
			t.Errorf("renewal %d: got %v", i, err)
		}
	}
}

func TestASilentMasterBlocksItsOwnKeysOnly(t *testing.T) {
	t.Parallel()
	set := testserver.Cluster(t, 2, 0)
	client := connectCluster(t, set.Addrs()[0], func(o *redis.ClusterOptions) {
		o.ReadTimeout = 9 * time.Second // longer than any claim that gets a reply takes
		o.MaxRedirects = -1
	})
	s := open(t, client)
	onMaster := func(k store.Key) int { return slotOf(recordName(k)) / 8192 }
	for _, k := range newKeys(8) { // connects to both
		claims(t, s, request(k, store.NewOwner()), 1)
	}
	set.Masters[1].Pause()
	defer set.Masters[1].Resume()
	patience, giveUp := context.WithCancel(within(t, ample))
	defer giveUp()
	var healthy, frozen sync.WaitGroup
	var gone atomic.Int32
	for _, k := range newKeys(64) {
		if onMaster(k) == 0 {
			healthy.Go(func() {
				if v, err := s.Claim(within(t, ample), request(k, store.NewOwner())); err != nil || v.State != store.Claimed {
					t.Errorf("claim on the responsive master: got %v, %v", v, err)
				}
			})
			continue
		}
		frozen.Go(func() {
			if v, err := s.Claim(patience, request(k, store.NewOwner())); err == nil {
				t.Errorf("a frozen master returned %v", v)
			}
			gone.Add(1)
		})
	}
	healthy.Wait()
	if n := gone.Load(); n > 0 {
		t.Errorf("%d claims on the frozen master ended before those on the other", n)
	}
	giveUp()
	frozen.Wait()
}

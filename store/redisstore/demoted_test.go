package redisstore_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// The old master still has a done record that the new one has not. It keeps its connections open.
func TestADemotedMasterGivesNoAnswerAndIsLeft(t *testing.T) {
	t.Parallel()
	old, next := testserver.Redis(t), testserver.Shared(t, "DEDUP_TEST_REDIS")
	admin, k := connect(t, old.Addr(), nil), newKey()
	k.Application = prefix // the names of the Java original have no prefix
	stores := func(client *redis.Client) []opened {
		java, err := redisstore.NewJavaCompatible(client, redisstore.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return []opened{open(t, client), singleOf(java)}
	}
	for _, s := range stores(admin) {
		completes(t, s, k, store.NewOwner(), store.Recreated)
	}
	if err := admin.Do(within(t, ample), "replicaof", "127.0.0.1", "1").Err(); err != nil {
		t.Fatal(err)
	}
	for _, s := range stores(admin) {
		_, claim := s.Claim(within(t, ample), request(k, store.NewOwner()))
		_, get := s.Get(within(t, ample), k)
		_, notes := s.GetMetadata(within(t, ample), []string{"board"})
		_, load := s.Store.LoadSteps(within(t, ample), k, store.NewOwner())
		questions := []store.DoneQuery{{Key: k}}
		s.LookUp(within(t, ample), questions)
		for what, err := range map[string]error{
			"claim": claim, "get": get, "notes": notes, "know": questions[0].Err, "load steps": load,
			"save steps": s.Store.SaveSteps(within(t, ample), k, store.NewOwner(), store.NewSteps(1, "")),
			"renew":      s.Renew(within(t, ample), k, store.NewOwner()),
			"release":    s.Release(within(t, ample), k, store.NewOwner(), true),
			"forget":     s.Forget(within(t, ample), newKey()),
		} {
			if !redis.HasErrorPrefix(err, "READONLY") {
				t.Errorf("%s: got %v, want READONLY", what, err)
			}
		}
	}

	for _, fault := range []string{"READONLY", "MASTERDOWN", "silent"} {
		proxy := testserver.NewProxy(t, old.Addr())
		var master atomic.Value
		master.Store(proxy.Addr())
		client := connect(t, "master:6379", func(o *redis.Options) {
			o.PoolSize, o.MaxRetries = 16, -1
			o.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, master.Load().(string))
			}
		})
		var conns []*redis.Conn
		for range 8 {
			conns = append(conns, client.Conn())
			conns[len(conns)-1].Ping(within(t, ample))
		}
		for _, conn := range conns {
			conn.Close()
		}
		if fault == "MASTERDOWN" {
			admin.ConfigSet(within(t, ample), "replica-serve-stale-data", "no")
		}
		proxy.BlackHole(fault == "silent")
		master.Store(next)
		s := open(t, client)
		_, _ = s.Get(within(t, 200*time.Millisecond), k) // it finds the old connections
		_ = s.Wait(within(t, ample))
		if _, err := s.Get(within(t, ample), k); err != store.ErrNoRecord {
			t.Errorf("%s: second call: got %v, want the new master's answer", fault, err)
		}
	}
}

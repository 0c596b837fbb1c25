package config_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// inLayers is a configuration with a Redis in front of a file.
func inLayers(t *testing.T, redis string) config.Config {
	t.Helper()
	c := atFile(t)
	c.Store.Type = "layered"
	c.Store.Layered.Index = "sqlite"
	c.Store.Redis.Addrs = []string{redis}
	c.Store.Layered.Filter = "bloom"
	c.Store.Layered.FilterKeys = 1000
	return c
}

// finish completes a new key.
func finish(t *testing.T, s store.Store) store.Key {
	t.Helper()
	k := store.Key{Application: "app", Topic: "orders", ID: store.NewOwner().String()}
	_, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), time.Hour)
	must(t, err)
	return k
}

func claims(t *testing.T, s store.Store, k store.Key, want store.State) {
	t.Helper()
	v, err := contract.Single(s).Claim(t.Context(), store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour})
	if err != nil || v.State != want {
		t.Errorf("got %v, %v, want %v", v.State, err, want)
	}
}

func TestCacheLayerKnowsKeysDoneBeforeClose(t *testing.T) {
	t.Parallel()
	file := inLayers(t, testserver.Shared(t, "DEDUP_TEST_REDIS"))
	database := atMySQL(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"))
	tables(t, database)
	database.Store.Type = "layered"
	database.Store.Redis = file.Store.Redis
	for name, c := range map[string]config.Config{"SQLite": file, "MariaDB": database} {
		t.Run(name, func(t *testing.T) {
			works(t, c)
			s, closeStore, err := open.Store(t.Context(), c)
			must(t, err)
			k := finish(t, s)
			must(t, closeStore())

			index := c
			index.Store.Type = c.Store.Layered.Index
			s, closeStore, err = open.Store(t.Context(), index)
			must(t, err)
			claims(t, s, k, store.Done)
			must(t, s.Forget(t.Context(), k))
			must(t, closeStore())

			s, closeStore, err = open.Store(t.Context(), c)
			must(t, err)
			claims(t, s, k, store.Done)
			must(t, s.Forget(t.Context(), k))
			claims(t, s, k, store.Claimed)
			must(t, closeStore())
		})
	}
}

func TestOneKeyChoosesTheFilter(t *testing.T) {
	t.Parallel()
	// Each kind has a size of its own while it is empty.
	for kind, bytes := range map[string]float64{"bloom": 1984, "bitmap": 256, "redis": 4096} {
		c := inLayers(t, testserver.Shared(t, "DEDUP_TEST_REDIS"))
		c.Store.Redis.Prefix = store.NewOwner().String() + ":"
		c.Store.Layered.Filter = kind
		s, closeStore, err := open.Store(t.Context(), c)
		must(t, err)
		got := 0.0
		for end := time.Now().Add(2 * time.Minute); got == 0 && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
			for _, g := range s.(store.Gauger).Gauges() {
				if g.Name == "filter_bytes" {
					got = g.Value
				}
			}
		}
		if got != bytes {
			t.Errorf("%s: got a filter of %v bytes, want %v", kind, got, bytes)
		}
		must(t, closeStore())
	}
}

func TestAnIndexThatCannotBeReachedIsRejected(t *testing.T) {
	t.Parallel()
	c := atMySQL(t, "127.0.0.1:1")
	c.Store.Type = "layered"
	c.Store.Layered.Recent = "memory"
	fails(t, c, "store.mysql: ")
}

func TestConsumersStartWithoutCacheLayerAndWarn(t *testing.T) {
	silent := testserver.NewProxy(t, "127.0.0.1:1")
	silent.BlackHole(true)
	for name, row := range map[string]struct{ address, says string }{
		"nobody there": {"127.0.0.1:1", "store.redis: "},
		"silent":       {silent.Addr(), "store.redis: "},
		"another server": {
			testserver.Shared(t, "DEDUP_TEST_MARIADB"), "invalid reply",
		},
	} {
		t.Run(name, func(t *testing.T) {
			before := len(logged.String())
			c := inLayers(t, row.address)
			c.Store.Redis.ReadTimeout = time.Hour // Only the limit of the check can end the wait for a silent cache.
			start := time.Now()
			works(t, c)
			t.Logf("figure: the store has worked after %.1f s", time.Since(start).Seconds())
			said := logged.String()[before:]
			if !strings.Contains(said, "level=ERROR") || !strings.Contains(said, row.says) ||
				!strings.Contains(said, "duplicates go to the database") {
				t.Errorf("got %q in the log, want an error with %q", said, row.says)
			}
		})
	}
}

func TestCacheLayerMayEvictKeysWhenFull(t *testing.T) {
	before := len(logged.String())
	works(t, inLayers(t, testserver.Redis(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru").Addr()))
	if said := logged.String()[before:]; strings.Contains(said, "maxmemory") || strings.Contains(said, "appendonly") {
		t.Errorf("got %q in the log, want nothing about records that may be lost here", said)
	}
}

func TestTransactionsGoThroughTheLayers(t *testing.T) {
	t.Parallel()
	c := inLayers(t, "")
	c.Store.Layered.Recent = "memory"
	s, closeStore, err := open.Store(t.Context(), c)
	must(t, err)
	l, err := open.Listener(c, s, open.Options{Guard: dedup.Options{CallTimeout: wait.Limit}})
	must(t, err)
	var runs int
	callbacks := subscriptions{}
	must(t, callbacks.Subscribe("orders", consumer.MessageSelector{},
		l.Tx(func(ctx context.Context, tx *sql.Tx, _ *primitive.MessageExt) error {
			runs++
			_, err := tx.ExecContext(ctx, "CREATE TABLE orders (no INTEGER)")
			return err
		})))
	for range 2 {
		m := &primitive.MessageExt{OffsetMsgId: store.NewOwner().String()}
		m.Topic = "orders"
		m.WithKeys([]string{"A1"})
		if got, err := callbacks["orders"](t.Context(), m); err != nil || got != consumer.ConsumeSuccess {
			t.Errorf("got %v, %v, want success", got, err)
		}
	}
	if runs != 1 {
		t.Errorf("got %d runs, want 1", runs)
	}
	must(t, l.Close())
	must(t, closeStore())
}

func TestTheConfigurationKnowsTheDefaultOfTheLayers(t *testing.T) {
	t.Parallel()
	if got := config.Default().Store.Layered.Retention; got != settings.CacheRetention {
		t.Errorf("got %v, want %v", got, settings.CacheRetention)
	}
}

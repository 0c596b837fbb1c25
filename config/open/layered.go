package open

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// cacheCheckTimeout limits the check of the Redis cache when a layered store is opened.
const cacheCheckTimeout = 3 * time.Second

func layeredStore(ctx context.Context, c config.Config) (store.Store, func() error, error) {
	layers := c.Store.Layered
	c.Store.Type = layers.Index
	index, closeIndex, err := storeOfType(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	client, cache, err := openCache(ctx, c.Store)
	if err != nil {
		return nil, nil, errors.Join(err, closeIndex())
	}
	closeCache := func() error { return nil }
	if client != nil {
		closeCache = client.Close
	}
	o := layeredstore.Options{Retention: layers.Retention}
	stopFilter := func() {}
	if layers.Filter != "none" {
		f, err := connect.NewFilter(c, index.(layeredstore.Index), client)
		if err != nil {
			return nil, nil, errors.Join(fmt.Errorf("open: %w", err), closeCache(), closeIndex())
		}
		o.Filter = f
		stopFilter = inBackground(f.Run)
	}
	s, err := layeredstore.New(index.(layeredstore.Index), cache, o)
	if err != nil {
		stopFilter()
		return nil, nil, errors.Join(fmt.Errorf("open: %w", err), closeCache(), closeIndex())
	}
	return s, func() error {
		stopFilter()
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_ = s.Wait(ctx) // a key missing from the cache only costs one database query
		return errors.Join(closeCache(), closeIndex())
	}, nil
}

// openCache opens the cache of a layered store. If the Redis server fails its check, it only logs an error, because
// consumers work without the cache. The client is nil if the cache is in memory.
func openCache(ctx context.Context, c config.Store) (redis.UniversalClient, store.Store, error) {
	if c.Layered.Recent == "memory" {
		s, err := memstore.New(memstore.Options{})
		return nil, s, err
	}
	c.Redis.AllowEviction = true                                   // an evicted key only costs one database query
	client, s, err := connect.NewRedis(c.Redis, store.MaxDuration) // a cache has no leases
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cacheCheckTimeout)
	defer cancel()
	for _, err := range connect.SplitErrors(connect.ExplainRedis(s.Check(ctx), c.Redis.TLS.Enabled)) {
		slog.ErrorContext(ctx, "dedup: "+err.Error()+"; duplicates go to the database until this is fixed")
	}
	return client, s, nil
}

// inBackground calls run in a goroutine, and returns a function that cancels it and waits for it.
func inBackground(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) }) // It fails only if it is running already.
	return func() {
		cancel()
		running.Wait()
	}
}

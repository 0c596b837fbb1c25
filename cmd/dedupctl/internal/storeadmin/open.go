// Package storeadmin opens the configured store for dedupctl's commands, and checks its servers for "dedupctl doctor".
package storeadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite" // registers the driver "sqlite" for the whole program

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
)

// Open opens the store described by c for administrative use, and returns a function that closes it. It only tests the
// connection: it does not create tables or files or start background work, and it accepts settings that a consumer
// would reject. It returns an error for store.type memory, whose records are visible only to the consumer's process.
//
// If c lists several MySQL databases or tables, Open treats them as the wanted consumers' shards.
func Open(ctx context.Context, c config.Store, wanted Wanted) (store.Store, func() error, error) {
	if err := c.Validate(); err != nil {
		return nil, nil, err
	}
	ctx, cancel := connect.WithStartTimeout(ctx)
	defer cancel()
	switch c.Type {
	case "redis":
		return redisRecords(ctx, c.Redis)
	case "mysql":
		if all := splitShards(c.MySQL); len(all) > 1 {
			return shardRecords(ctx, all, wanted)
		}
		return mysqlRecords(ctx, c.MySQL, wanted)
	case "postgres":
		return postgresRecords(ctx, c.Postgres)
	case "sqlite":
		return sqliteRecords(ctx, c.SQLite)
	case "layered":
		return layeredRecords(ctx, c, wanted)
	}
	return nil, nil, errors.New("store.type: memory: these records are only visible inside the consumer's process; " +
		"restart the consumer to remove them")
}

func redisRecords(ctx context.Context, c config.Redis) (store.Store, func() error, error) {
	client, s, err := connect.NewRedis(c, store.MaxDuration) // tools need no check of the lease
	if err != nil {
		return nil, nil, err
	}
	if err := connect.PingRedis(ctx, client, s, c.TLS.Enabled); err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return s, client.Close, nil
}

// NeedsClusterClient reports whether c describes a single server, although that server redirects keys to other
// nodes. A proxy in front of a cluster does not. If the server does not respond, the result is false.
func NeedsClusterClient(ctx context.Context, c config.Redis) bool {
	if len(c.Addrs) != 1 || c.Cluster || c.Sentinel.MasterName != "" {
		return false
	}
	client, _, err := connect.NewRedis(c, store.MaxDuration)
	if err != nil {
		return false
	}
	defer client.Close() //nolint:errcheck // It was only read.
	ctx, cancel := context.WithTimeout(ctx, c.DialTimeout)
	defer cancel()
	reads := client.Pipeline()
	for i := range 32 { // A node can own a few keys by chance, but these are spread over all slots.
		reads.Get(ctx, c.Prefix+strconv.Itoa(i))
	}
	replies, _ := reads.Exec(ctx) // Each reply has its own error.
	isRedirect := func(reply redis.Cmder) bool { return redis.HasErrorPrefix(reply.Err(), "MOVED") }
	return slices.ContainsFunc(replies, isRedirect)
}

// mysqlTimeout limits the wait for an unresponsive server, because most commands have no deadline. A consumer's pool
// has no such limit, because it would also abort its handlers' statements.
const mysqlTimeout = 10 * time.Second

func limitSilence(o *mysql.Config) {
	o.ReadTimeout = cmp.Or(o.ReadTimeout, mysqlTimeout)
	o.WriteTimeout = cmp.Or(o.WriteTimeout, mysqlTimeout)
}

func mysqlRecords(ctx context.Context, c config.MySQL, wanted Wanted) (store.Store, func() error, error) {
	db, s, err := connect.NewMySQL(c, limitSilence)
	if err != nil {
		return nil, nil, err
	}
	if err := db.PingContext(ctx); err != nil {
		return nil, nil, errors.Join(connect.ExplainMySQL(err, c), db.Close())
	}
	if isShard(ctx, s, wanted) {
		_ = db.Close() // It was only read.
		return shardRecords(ctx, []config.MySQL{c}, wanted)
	}
	return s, db.Close, nil
}

func postgresRecords(ctx context.Context, c config.Postgres) (store.Store, func() error, error) {
	db, s, err := connect.OpenPostgres(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	return s, db.Close, nil
}

func sqliteRecords(ctx context.Context, c config.SQLite) (store.Store, func() error, error) {
	if _, err := os.Stat(c.File); err != nil { // opening would create the missing file
		return nil, nil, fmt.Errorf("store.sqlite.file: %w", err)
	}
	s, err := connect.OpenSQLite(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	return s, s.Close, nil
}

// layeredRecords opens a layered store: reads go to the database, and forgetting a key
// also removes it from the Redis cache.
func layeredRecords(ctx context.Context, c config.Store, wanted Wanted) (store.Store, func() error, error) {
	layers := c.Layered
	c.Type = layers.Index
	index, closeIndex, err := Open(ctx, c, wanted)
	if err != nil {
		return nil, nil, err
	}
	if layers.Recent == "memory" {
		return behindMemory{index.(layeredstore.Index), layers.Retention}, closeIndex, nil
	}
	client, cache, err := connect.NewRedis(c.Redis, store.MaxDuration)
	if err != nil {
		return nil, nil, errors.Join(err, closeIndex())
	}
	closeBoth := func() error { return errors.Join(client.Close(), closeIndex()) }
	s, err := layeredstore.New(index.(layeredstore.Index), cache, layeredstore.Options{Retention: layers.Retention})
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open: %w", err), closeBoth())
	}
	return s, closeBoth, nil
}

// behindMemory wraps the database for dedupctl, which cannot clear the consumers' in-memory caches.
type behindMemory struct {
	layeredstore.Index
	retention time.Duration
}

func (b behindMemory) Unwrap() store.Store { return b.Index }

// Forget removes the record from the database. It then returns an error advising a restart of the consumers.
func (b behindMemory) Forget(ctx context.Context, k store.Key) error {
	if err := b.Index.Forget(ctx, k); err != nil {
		return err
	}
	return fmt.Errorf("store.layered.recent: memory: the record was removed, but running consumers can still skip the "+
		"key for %v: restart them to clear their caches", b.retention)
}

// Traits describes the consumers' in-memory cache to package ops.
func (b behindMemory) Traits() store.Traits {
	t := b.Index.Traits()
	t.Cache = store.Cache{Retention: b.retention, Memory: "consumers"}
	return t
}

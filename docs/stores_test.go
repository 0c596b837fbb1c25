package docs_test

import (
	"context"
	"database/sql"
	"hash/crc32"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// The snippets of stores.md are compiled and never run.
var _ = []any{
	onRedis, onSQLite,
	storesOpenMySQL, storesOpenPostgres, storesSentinel, storesShards, storesCache, storesFilter,
}

func storesOpenMySQL(ctx context.Context) {
	records, err := mysqlstore.Open(ctx, "dedup:password@tcp(127.0.0.1:3306)/shop", mysqlstore.Options{})
	check(err)
	defer records.Close()
}

func storesOpenPostgres(ctx context.Context) {
	db, err := sql.Open("pgx", "postgres://dedup:password@127.0.0.1:5432/shop?connect_timeout=2")
	check(err)
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	records, err := pgstore.New(db, pgstore.Options{})
	check(err)
	check(records.Migrate(ctx))
}

func storesSentinel() redis.UniversalClient {
	client := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName:    "mymaster",
		SentinelAddrs: []string{"10.0.0.1:26379", "10.0.0.2:26379", "10.0.0.3:26379"},
		Dialer:        (&net.Dialer{Timeout: time.Second}).DialContext,
		DialTimeout:   time.Minute,
	})
	return client
}

func storesShards(ctx context.Context, first, second *mysqlstore.Store) {
	pick := func(k store.Key) int { return int(crc32.ChecksumIEEE([]byte(k.ID)) % 2) }
	records, err := mysqlstore.NewSharded(pick, first, second)
	check(err)
	check(records.Migrate(ctx))
}

func storesCache(database *mysqlstore.Store, client *redis.Client) store.Store {
	cache, err := redisstore.New(client, redisstore.Options{AllowEviction: true})
	check(err)
	records, err := layeredstore.New(database, cache, layeredstore.Options{})
	check(err)
	return records
}

func storesFilter(ctx context.Context, database *mysqlstore.Store, cache store.Store) store.Store {
	seen, err := filter.NewManager(database, 10_000_000, filter.ManagerOptions{})
	check(err)
	records, err := layeredstore.New(database, cache, layeredstore.Options{Filter: seen})
	check(err)
	go func() { check(seen.Run(ctx)) }()
	return records
}

func onRedis() store.Store {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:6379"})
	records, err := redisstore.New(client, redisstore.Options{})
	check(err)
	return records
}

func onSQLite(ctx context.Context) {
	records, err := sqlitestore.Open(ctx, "dedup.db", sqlitestore.Options{})
	check(err)
	defer records.Close()
}

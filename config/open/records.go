package open

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Records opens the store of c for a tool, and returns a function that closes it. It only
// tests the connection: it creates no table or file and starts nothing in the background,
// and it works with settings that a consumer would refuse. With store.type memory it
// returns an error, because only the consumer's own process sees those records.
func Records(ctx context.Context, c config.Store) (store.Store, func() error, error) {
	if err := c.Validate(); err != nil {
		return nil, nil, err
	}
	ctx, cancel := withStartTimeout(ctx)
	defer cancel()
	switch c.Type {
	case "redis":
		return redisRecords(ctx, c.Redis)
	case "mysql":
		return mysqlRecords(ctx, c.MySQL)
	case "postgres":
		return postgresRecords(ctx, c.Postgres)
	case "sqlite":
		return sqliteRecords(ctx, c.SQLite)
	case "layered":
		return layeredRecords(ctx, c)
	}
	return nil, nil, errors.New("store.type: memory: only the consumer's own process sees these records; " +
		"restart the consumer to remove them")
}

func redisRecords(ctx context.Context, c config.Redis) (store.Store, func() error, error) {
	client, s, err := newRedis(c, store.MaxDuration) // tools need no check of the lease
	if err != nil {
		return nil, nil, err
	}
	if err := pingRedis(ctx, client, s, c.TLS.Enabled); err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return s, client.Close, nil
}

func mysqlRecords(ctx context.Context, c config.MySQL) (store.Store, func() error, error) {
	db, s, err := newMySQL(c)
	if err != nil {
		return nil, nil, err
	}
	if err := db.PingContext(ctx); err != nil {
		return nil, nil, errors.Join(explained(err, mysqlCauses(c)), db.Close())
	}
	return s, db.Close, nil
}

func postgresRecords(ctx context.Context, c config.Postgres) (store.Store, func() error, error) {
	db, s, err := connectPostgres(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	return s, db.Close, nil
}

func sqliteRecords(ctx context.Context, c config.SQLite) (store.Store, func() error, error) {
	if _, err := os.Stat(c.File); err != nil { // opening would create the missing file
		return nil, nil, fmt.Errorf("store.sqlite.file: %w", err)
	}
	s, err := openSQLite(ctx, c)
	if err != nil {
		return nil, nil, err
	}
	return s, s.Close, nil
}

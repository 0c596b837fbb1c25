package main

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// openStore opens this library's store for the benchmark, with the recommended settings.
func openStore(ctx context.Context, s workload, calls *roundTrips) (store.Store, error) {
	switch s.Store {
	case inRedis:
		return openRedis(ctx, s, calls)
	case inMySQL:
		db, err := openMySQL(ctx, s, calls, 16)
		if err != nil {
			return nil, err
		}
		records, err := mysqlstore.New(db, mysqlstore.Options{Table: s.Table})
		if err != nil {
			return nil, err
		}
		if err := records.Migrate(ctx); err != nil || s.Candidate != layeredName {
			return records, err
		}
		recent, err := openRedis(ctx, s, calls)
		if err != nil {
			return nil, err
		}
		return layeredstore.New(records, recent, layeredstore.Options{})
	case inSQLite:
		return sqlitestore.Open(ctx, filepath.Join(os.TempDir(), s.Table+".db"), sqlitestore.Options{})
	}
	return memstore.New(memstore.Options{})
}

func openRedis(ctx context.Context, s workload, calls *roundTrips) (*redisstore.Store, error) {
	o := redisOptions(s, calls)
	o.ContextTimeoutEnabled = true
	o.ReadTimeout = time.Second
	options := redisstore.Options{Prefix: s.Prefix}
	if s.Candidate == compactName {
		options.Compact = cmp.Or(s.Compact, 5_000_000)
	}
	return redisstore.New(closeAfter(ctx, redis.NewClient(o)), options)
}

// closeAfter returns the client, and closes it when ctx ends.
func closeAfter[C io.Closer](ctx context.Context, client C) C {
	context.AfterFunc(ctx, func() { _ = client.Close() }) // the run is over, so an error changes nothing
	return client
}

// redisOptions returns the Redis client options shared by all candidates: one open connection for each callback,
// and RESP2, which avoids the client's checks for RESP3 push messages.
func redisOptions(s workload, calls *roundTrips) *redis.Options {
	return &redis.Options{
		Addr: s.Redis, PoolSize: s.Callbacks, MinIdleConns: s.Callbacks, Protocol: 2, Dialer: calls.dial,
		DB: s.RedisDatabase,
	}
}

// openMySQL opens a pool with the given number of connections, until ctx ends.
func openMySQL(ctx context.Context, s workload, calls *roundTrips, size int) (*sql.DB, error) {
	connector, err := mysqlConnector(s, calls)
	if err != nil {
		return nil, err
	}
	if s.Transact {
		connector = mysqlstore.Connector(connector) // as docs/transactions.md recommends
	}
	db := closeAfter(ctx, sql.OpenDB(connector))
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db, nil
}

func isDSN(where string) bool { return strings.Contains(where, "/") }

// mysqlConfig parses the flag -mysql.
func (s workload) mysqlConfig() (*mysql.Config, error) {
	where := s.MySQL
	if !isDSN(where) {
		where = "root@tcp(" + where + ")/dedup?innodb_lock_wait_timeout=1&lock_wait_timeout=1" // saves round trips
	}
	cfg, err := mysql.ParseDSN(where)
	if err != nil {
		// The driver's error is not returned, because it can contain the password.
		return nil, errors.New("-mysql: want host:port, or user:password@tcp(host:port)/database")
	}
	return cfg, nil
}

// mysqlConnector makes connections that interpolate parameters on the client, as the Java driver does. Preparing
// each statement would add a round trip.
func mysqlConnector(s workload, calls *roundTrips) (driver.Connector, error) {
	cfg, err := s.mysqlConfig()
	if err != nil {
		return nil, err
	}
	if s.BinaryLog != "" {
		params := map[string]string{"binlog_format": s.BinaryLog}
		maps.Copy(params, cfg.Params)
		cfg.Params = params
	}
	network := cfg.Net
	counted := fmt.Sprintf("counted-%p", calls) // the driver finds a dialer by the network's name
	mysql.RegisterDialContext(counted, func(ctx context.Context, address string) (net.Conn, error) {
		return calls.dial(ctx, network, address)
	})
	cfg.InterpolateParams = true
	cfg.Net = counted
	return mysql.NewConnector(cfg)
}

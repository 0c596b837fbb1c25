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
	"runtime"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// openStore opens this library's store for the benchmark, with default settings.
func openStore(ctx context.Context, s workload, calls *roundTrips) (store.Store, error) {
	switch s.Store {
	case inRedis:
		return openRedis(ctx, s, calls)
	case inMySQL:
		records, err := openTable(ctx, s, calls)
		if err != nil || s.Candidate != layeredName {
			return records, err
		}
		recent, err := openRedis(ctx, s, calls)
		if err != nil {
			return nil, err
		}
		return layeredstore.New(records, recent, layeredstore.Options{})
	case inPostgres:
		return openPostgresStore(ctx, s, calls)
	case inSQLite:
		return sqlitestore.Open(ctx, filepath.Join(os.TempDir(), s.Table+".db"), sqlitestore.Options{})
	}
	return memstore.New(memstore.Options{})
}

// openTable opens the MySQL store until ctx ends: with a pool of its own, except for the consumer "shared-pool".
func openTable(ctx context.Context, s workload, calls *roundTrips) (*mysqlstore.Store, error) {
	o := mysqlstore.Options{Table: s.Table}
	if s.Candidate == sharedPoolName {
		db, err := openMySQL(ctx, s, calls, s.Callbacks+2)
		if err != nil {
			return nil, err
		}
		records, err := mysqlstore.New(db, o)
		if err != nil {
			return nil, err
		}
		return records, records.Migrate(ctx)
	}
	cfg, err := countedConfig(s, calls)
	if err != nil {
		return nil, err
	}
	records, err := mysqlstore.Open(ctx, cfg.FormatDSN(), o)
	if err != nil {
		return nil, err
	}
	return closeAfter(ctx, records), nil
}

func openRedis(ctx context.Context, s workload, calls *roundTrips) (*redisstore.Store, error) {
	options := redisstore.Options{Prefix: s.Prefix}
	if s.Candidate == compactName {
		options.Compact = cmp.Or(s.Compact, 5_000_000)
	}
	return redisstore.New(closeAfter(ctx, redis.NewClient(redisOptions(s, calls))), options)
}

// closeAfter returns the client, and closes it when ctx ends.
func closeAfter[C io.Closer](ctx context.Context, client C) C {
	context.AfterFunc(ctx, func() { _ = client.Close() }) // the run is over, so an error changes nothing
	return client
}

// redisOptions returns the client's default options for all candidates. Only the pool is larger if the callbacks need
// that, so that SETNX by hand never waits for a connection.
func redisOptions(s workload, calls *roundTrips) *redis.Options {
	size := max(s.Callbacks, 10*runtime.GOMAXPROCS(0))
	return &redis.Options{Addr: s.Redis, DB: s.RedisDatabase, PoolSize: size, Dialer: calls.dial}
}

// openMySQL opens a pool with the given number of connections, until ctx ends.
func openMySQL(ctx context.Context, s workload, calls *roundTrips, size int) (*sql.DB, error) {
	cfg, err := countedConfig(s, calls)
	if err != nil {
		return nil, err
	}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return nil, err
	}
	if s.Transact {
		connector = mysqlstore.Connector(connector) // as docs/transactions.md recommends
	}
	return openPool(ctx, connector, size), nil
}

func openPool(ctx context.Context, connector driver.Connector, size int) *sql.DB {
	db := closeAfter(ctx, sql.OpenDB(connector))
	db.SetMaxOpenConns(size)
	db.SetMaxIdleConns(size)
	return db
}

func isDSN(where string) bool { return strings.Contains(where, "/") }

// mysqlConfig parses the flag -mysql.
func (s workload) mysqlConfig() (*mysql.Config, error) {
	where := s.MySQL
	if !isDSN(where) {
		where = "root@tcp(" + where + ")/dedup"
	}
	cfg, err := mysql.ParseDSN(where)
	if err != nil {
		// The driver's error is not returned, because it can contain the password.
		return nil, errors.New("-mysql: want host:port, or user:password@tcp(host:port)/database")
	}
	return cfg, nil
}

// countedConfig returns the settings for connections whose round trips are counted.
func countedConfig(s workload, calls *roundTrips) (*mysql.Config, error) {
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
	if s.Candidate == handName || s.Transact {
		cfg.InterpolateParams = true // Preparing would add a round trip to each statement that is written by hand.
	}
	cfg.Net = counted
	return cfg, nil
}

package open

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// startTimeout limits the first requests to a server if the caller's context has no deadline.
const startTimeout = 10 * time.Second

// Store opens the store of c, and returns a function that closes it. Close it last, after
// the consumer has stopped.
//
// It connects to the server first and returns an error if the user lacks a right or if the
// server's settings would lose records. Settings of the server that are only unwise, and
// [config.Config.Warnings], are logged by slog.Default.
//
// With store.type layered it starts even if the cache cannot be used, and logs an
// error that names the setting to check.
//
// With store.mysql.migrate or store.postgres.migrate it creates or updates the table, for as long as ctx allows.
// Expired records are deleted by the listener's Run, not by the store itself.
// Use [store.As] to find its abilities, or the driver's own type.
func Store(ctx context.Context, c config.Config) (s store.Store, closeStore func() error, err error) {
	if err := c.Validate(); err != nil {
		return nil, nil, err
	}
	for _, w := range c.Warnings() {
		slog.WarnContext(ctx, "dedup: "+w.Error())
	}
	return storeOfType(ctx, c)
}

// storeOfType opens the store that store.type names in a valid configuration.
func storeOfType(ctx context.Context, c config.Config) (s store.Store, closeStore func() error, err error) {
	switch c.Store.Type {
	case "redis":
		return redisStore(ctx, c)
	case "mysql":
		return mysqlStore(ctx, c)
	case "postgres":
		return postgresStore(ctx, c.Store.Postgres)
	case "sqlite":
		return sqliteStore(ctx, c)
	case "layered":
		return layeredStore(ctx, c)
	}
	s, err = memstore.New(memstore.Options{})
	if err != nil {
		return nil, nil, fmt.Errorf("open: %w", err)
	}
	return s, func() error { return nil }, nil
}

// CheckStore returns the errors of [Store] that need no server. It makes the same clients and closes
// them again. It connects to nothing and creates no file.
func CheckStore(c config.Config) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if c.Store.Uses("redis") {
		lease := c.ShortestLease()
		if c.Store.Type == "layered" {
			lease = store.MaxDuration // a cache has no leases
		}
		client, _, err := newRedis(c.Store.Redis, lease)
		if err != nil {
			return err
		}
		_ = client.Close() // it has no connection
	}
	if c.Store.Uses("mysql") {
		db, _, err := newMySQL(c.Store.MySQL)
		if err != nil {
			return err
		}
		_ = db.Close() // it has no connection
	}
	if c.Store.Uses("postgres") {
		db, _, err := newPostgres(c.Store.Postgres)
		if err != nil {
			return err
		}
		_ = db.Close() // it has no connection
	}
	if c.Store.Uses("sqlite") {
		return checkPath(c.Store.SQLite.File)
	}
	return nil
}

func redisStore(ctx context.Context, c config.Config) (store.Store, func() error, error) {
	client, s, err := newRedis(c.Store.Redis, c.ShortestLease())
	if err != nil {
		return nil, nil, err
	}
	if err := checkRedis(ctx, s, c.Store.Redis.TLS.Enabled); err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return s, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.Wait(ctx) // at worst, an unreleased claim blocks its key for one lease
		return client.Close()
	}, nil
}

// newRedis returns a Redis client and a store that uses the client. It does not connect yet.
func newRedis(c config.Redis, minLease time.Duration) (redis.UniversalClient, *redisstore.Store, error) {
	options, err := clientOptions(c)
	if err != nil {
		return nil, nil, fmt.Errorf("store.redis.tls: %w", err)
	}
	var client redis.UniversalClient
	if c.Cluster {
		client = redis.NewClusterClient(options.Cluster())
	} else {
		client = redis.NewUniversalClient(options)
	}
	newStore := redisstore.New
	if c.JavaCompatible {
		newStore = redisstore.NewJavaCompatible
	}
	s, err := newStore(client, redisstore.Options{
		Prefix:        c.Prefix,
		MinLease:      minLease,
		AllowEviction: c.AllowEviction,
		NoInfo:        c.NoInfo,
		Compact:       c.Compact,
	})
	if err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return client, s, nil
}

// clientOptions returns the options of the Redis client. It sets three retries, the number that validation assumes
// when it compares the read timeout with the lease. Each try dials only once, so that a refused connection is
// reported as such and not as a timeout.
func clientOptions(c config.Redis) (*redis.UniversalOptions, error) {
	encryption, err := c.TLS.Config()
	if err != nil {
		return nil, err
	}
	o := &redis.UniversalOptions{
		Addrs:                 c.Addrs,
		Username:              c.Username,
		Password:              c.Password.Reveal(),
		DB:                    c.DB,
		MasterName:            c.Sentinel.MasterName,
		SentinelUsername:      c.Sentinel.Username,
		SentinelPassword:      c.Sentinel.Password.Reveal(),
		TLSConfig:             encryption,
		PoolSize:              c.PoolSize,
		DialTimeout:           c.DialTimeout,
		ReadTimeout:           c.ReadTimeout,
		WriteTimeout:          c.ReadTimeout,
		ContextTimeoutEnabled: true,
		Protocol:              2, // RESP3 costs more and gives nothing here
		MaxRetries:            3,
		MaxRedirects:          3,
		DialerRetries:         1,
	}
	if c.Cluster {
		o.MaxRetries = 0 // the cluster client retries through MaxRedirects; both would multiply
	}
	if o.MasterName != "" {
		// go-redis applies DialTimeout to each connection, but also to its whole search for the master. It makes two
		// rounds of tries at the sentinel that it has used so far, and only the third round goes to the others.
		o.Dialer = redis.NewDialer(&redis.Options{DialTimeout: c.DialTimeout, TLSConfig: encryption})
		o.DialTimeout = 3 * time.Duration(o.MaxRetries+1) * (c.DialTimeout + c.ReadTimeout)
	}
	return o, nil
}

// checkRedis returns an error for each Redis setting that could lose records, and logs the settings that are only
// unwise.
func checkRedis(ctx context.Context, s *redisstore.Store, encrypted bool) error {
	ctx, cancel := withStartTimeout(ctx)
	defer cancel()
	findings, err := s.Inspect(ctx)
	errs := []error{err}
	for _, f := range findings {
		if f.Advice {
			slog.WarnContext(ctx, "dedup: "+f.Error())
			continue
		}
		errs = append(errs, f)
	}
	return explained(errors.Join(errs...), redisCausesOf(encrypted))
}

// pingRedis returns an error if Redis cannot be reached, or refuses the account.
func pingRedis(ctx context.Context, client redis.UniversalClient, s *redisstore.Store, encrypted bool) error {
	err := client.Ping(ctx).Err()
	switch {
	case err == nil, both(hasText("NOPERM "), hasText("'ping'"))(err): // consumers need no right to PING
		return nil
	case hungUp(err):
		err = s.Check(ctx) // it recognizes a proxy that go-redis cannot use
	}
	return explained(err, redisCausesOf(encrypted))
}

func redisCausesOf(encrypted bool) []cause {
	if encrypted {
		return slices.Concat(failedHandshake, redisCauses)
	}
	return redisCauses
}

func withStartTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, startTimeout)
}

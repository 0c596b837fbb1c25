package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/demo"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

const demoStores = "memory, sqlite:FILE or redis://[user:password@]host:port[/db]"

// demo returns the command "dedupctl demo", which runs the quickstart on a store of the user's choice.
func (t *tool) demo() *cobra.Command {
	var s demo.Settings
	f := flag.NewFlagSet("demo", flag.ContinueOnError)
	s.Flags(f)
	where := f.String("store", "memory", "`STORE` of the records: "+demoStores+";\n"+
		"with sqlite:FILE and without --namesrv, the runs are counted in FILE.ledger, so a killed demo can go on")
	c := newVerb("demo", "Play the quickstart with a store of your choice",
		func(ctx context.Context, _ []string) error { return t.runDemo(ctx, s, *where) })
	c.Flags().AddGoFlagSet(f)
	return c
}

func (t *tool) runDemo(ctx context.Context, s demo.Settings, where string) (err error) {
	file, isFile := strings.CutPrefix(where, "sqlite:")
	if isFile && s.NameServer == "" {
		s.Ledger = file + ".ledger"
	}
	if err := s.Validate(); err != nil {
		return usageError("demo: " + strings.ReplaceAll(err.Error(), "\n", ", "))
	}
	open.LogTo(slog.New(slog.DiscardHandler)) // the clients would log every connection that the demo cuts
	records, closeRecords, err := demoStore(ctx, where)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeRecords()) }()
	return demo.Run(ctx, s, records, t.stdout, t.stderr)
}

// demoStore opens the store that --store names, and returns a function that closes it.
func demoStore(ctx context.Context, where string) (store.Store, func() error, error) {
	if where == "memory" {
		records, err := memstore.New(memstore.Options{})
		return records, func() error { return nil }, err
	}
	if file, ok := strings.CutPrefix(where, "sqlite:"); ok && file != "" {
		// The busy timeout must fit the demo's short lease.
		records, err := sqlitestore.Open(ctx, file, sqlitestore.Options{Table: "dedup_demo", BusyTimeout: demo.Lease / 4})
		return records, func() error { return records.Close() }, err
	}
	if o, err := redis.ParseURL(where); err == nil {
		return demoRedis(ctx, o)
	}
	// Do not repeat the flag's value: it may contain a password.
	return nil, nil, usageError("demo: --store wants " + demoStores)
}

// demoRedis opens a Redis store with timeouts that fit the demo's short lease.
func demoRedis(ctx context.Context, o *redis.Options) (store.Store, func() error, error) {
	o.ContextTimeoutEnabled = true
	o.DialerRetries = 1
	o.MaxRetries = 1
	o.DialTimeout = time.Second
	o.ReadTimeout = demo.Lease / 10
	o.WriteTimeout = demo.Lease / 10
	client := redis.NewClient(o)
	records, err := redisstore.New(client, redisstore.Options{Prefix: "dedup-demo:", MinLease: demo.Lease})
	if err == nil {
		err = records.Check(ctx)
	}
	if err != nil {
		return nil, nil, errors.Join(err, client.Close())
	}
	return records, client.Close, nil
}

package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/bitmapfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/redisfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

type keyFilter interface {
	store.Gauger
	Seen(store.Key) bool
	Run(context.Context) error
}

// Orders 1 to 50 are done before the filter starts, so it must learn them from the table.
func TestEachOrderRunsOnceBehindLayers(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	client := redis.NewClient(redisstore.ClientOptions(testserver.Redis(t).Addr()))
	t.Cleanup(func() { client.Close() })
	quiet := slog.New(slog.DiscardHandler)
	for kind, newFilter := range map[string]func(*orderTable) (keyFilter, error){
		"bloom": func(o *orderTable) (keyFilter, error) {
			return filter.NewManager(o, 1000, filter.ManagerOptions{Logger: quiet})
		},
		"bitmap": func(o *orderTable) (keyFilter, error) {
			return bitmapfilter.New(o, 1000, filter.ManagerOptions{Logger: quiet})
		},
		"redis": func(o *orderTable) (keyFilter, error) {
			return redisfilter.New(client, o.name, o, 1000, redisfilter.Options{Logger: quiet})
		},
	} {
		for _, cached := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, cache %v", kind, cached), func(t *testing.T) {
				t.Parallel()
				o := newOrderTable(t, PGX.Open(t), Schema(t))
				o.fill(50, "false")
				f, err := newFilter(o)
				must(t, err)
				runService(t, f.Run)
				ready := "filter_keys"
				if kind == "redis" { // It counts its keys only after a minute.
					ready = "filter_bytes"
				}
				wait.Until(t, "a filled filter", func() bool {
					return slices.ContainsFunc(f.Gauges(), func(g store.Gauge) bool { return g.Name == ready && g.Value > 40 })
				})
				if !f.Seen(numberedOrder(1)) {
					t.Error("the filter has not learned order 1")
				}
				var cache store.Store
				if cached {
					cache, err = redisstore.New(client, redisstore.Options{Prefix: o.name + ":"})
					must(t, err)
				}
				index := &countingIndex{Index: o.Store}
				layers, err := layeredstore.New(index, cache, layeredstore.Options{Filter: f})
				must(t, err)
				if got := o.deliverThrice(layers, 100); got != "50 50 51" {
					t.Errorf("got runs, orders and lowest order %s, want 50 50 51", got)
				}
				must(t, layers.Wait(t.Context()))
				if n := index.transactions.Load(); n >= 300 {
					t.Errorf("got %d transactions for 300 messages, want duplicates that needed none", n)
				}
			})
		}
	}
}

// deliverThrice lets three consumers race for the orders 1 to count. It returns the number of committed runs, the
// number of their orders, and the lowest of them.
func (o *orderTable) deliverThrice(s store.Store, count int) string {
	runs := o.name + "_runs"
	Exec(o.t, o.db, "CREATE TABLE "+runs+" (n int)")
	ctx := endsAfter(o.t, wait.Limit)
	var consumers sync.WaitGroup
	for range 3 {
		guard, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
		must(o.t, err)
		consumers.Go(func() {
			for n := 1; n <= count && ctx.Err() == nil; {
				_, err := guard.DoTx(ctx, numberedOrder(n), dedup.Policy{}, func(ctx context.Context, tx *sql.Tx) error {
					_, err := tx.ExecContext(ctx, "INSERT INTO "+runs+" VALUES ($1)", n)
					return err
				})
				if err == nil { // Otherwise a broker would deliver the message again.
					n++
				}
			}
		})
	}
	consumers.Wait()
	return Value[string](o.t, o.db, "SELECT concat_ws(' ', count(*), count(DISTINCT n), min(n)) FROM "+runs)
}

// countingIndex counts the transactions that reach the database.
type countingIndex struct {
	layeredstore.Index
	transactions atomic.Int64
}

func (x *countingIndex) Unwrap() store.Store { return x.Index }

func (x *countingIndex) Transact(ctx context.Context, r store.TxRequest,
	do func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	x.transactions.Add(1)
	return x.Index.Transact(ctx, r, do)
}

// Package pooltest checks how a guard and an SQL store use the user's connection pool. Every store with
// transactions must pass [Run].
package pooltest

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Database is an empty store with its own connection pool.
type Database struct {
	Store store.Store
	DB    *sql.DB // the store's pool
	Stock string  // the name of a table with one row, whose column items is 0
}

// Run runs the cases. open returns a database whose pool has size connections, or no limit for 0.
func Run(t *testing.T, open func(t *testing.T, size int) Database) {
	tier.Require(t, tier.Full)
	var all sync.WaitGroup // The cases mostly sleep, so they run concurrently regardless of -parallel.
	defer all.Wait()
	for _, c := range []struct {
		name string
		size int
		run  func(*shop)
	}{
		{"batches that wait for a connection stay whole", 4, (*shop).slowBatches},
		{"handlers queue for a popular row", 0, (*shop).popularRow},
		{"failing batches do not exhaust a pool without a limit", 0, (*shop).failingBatches},
	} {
		all.Go(func() {
			t.Run(c.name, func(t *testing.T) {
				s := &shop{Database: open(t, c.size), t: t, stalls: wait.WatchStalls(t.Context())}
				var err error
				s.guard, err = dedup.New(s.Store, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
				if err != nil {
					t.Fatal(err)
				}
				c.run(s)
			})
		})
	}
}

type shop struct {
	Database
	t      *testing.T
	guard  *dedup.Guard
	stalls *wait.Stalls
}

type handler = func(context.Context, *sql.Tx) error

// slowBatches keeps two connections busy for longer than a claim may take.
func (s *shop) slowBatches() {
	var singles atomic.Int32
	alone := func(context.Context, *sql.Tx) error {
		singles.Add(1)
		return nil
	}
	together := func(context.Context, *sql.Tx, []int) error {
		time.Sleep(300 * time.Millisecond)
		return nil
	}
	s.deliver(26, 32, alone, dedup.BatchOptions{TxBatchHandler: together})
	if singles.Load() > 0 && s.stalls.Count() == 0 {
		s.t.Errorf("%d of 832 messages ran alone, want none", singles.Load())
	}
}

func (s *shop) popularRow() {
	const orders = 20
	s.deliver(orders, 1, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "UPDATE "+s.Stock+" SET items = items + 1")
		time.Sleep(200 * time.Millisecond)
		return err
	}, dedup.BatchOptions{})
	var sold int
	if err := s.DB.QueryRow("SELECT items FROM " + s.Stock).Scan(&sold); sold != orders && s.stalls.Count() == 0 {
		s.t.Errorf("sold %d items, %v, want %d", sold, err, orders)
	}
}

// failingBatches splits all batches concurrently. Each handler also takes a connection from the pool, one at a time.
func (s *shop) failingBatches() {
	var mu sync.Mutex // guards most
	var most int
	alone := func(ctx context.Context, _ *sql.Tx) error {
		if s.Store.Traits().Name != "sqlite" { // It runs one transaction at a time.
			time.Sleep(300 * time.Millisecond)
		}
		mu.Lock()
		defer mu.Unlock()
		most = max(most, s.DB.Stats().InUse)
		return s.DB.PingContext(ctx)
	}
	together := func(context.Context, *sql.Tx, []int) error { return errors.New("one order is wrong") }
	s.deliver(8, 16, alone, dedup.BatchOptions{TxBatchHandler: together, Parallel: 16})
	if most > settings.MaxConns {
		s.t.Errorf("%d connections were in use, want at most %d", most, settings.MaxConns)
	}
}

// deliver delivers batches of new orders concurrently. Each order must run, although none may wait for a store that is
// down.
func (s *shop) deliver(batches, size int, h handler, o dedup.BatchOptions) {
	var all sync.WaitGroup
	defer all.Wait()
	for range batches {
		orders := make([]dedup.Delivery, size)
		for i := range orders {
			k := dedup.Key{Application: "shop", Topic: "orders", ID: rand.Text()}
			orders[i] = dedup.Delivery{Key: k, Tx: h, Policy: dedup.Policy{OnStoreDown: dedup.RetryLater}}
		}
		all.Go(func() {
			for _, r := range s.guard.DeliverBatch(s.t.Context(), orders, o) {
				if r.Outcome != dedup.Ran && s.stalls.Count() == 0 {
					s.t.Errorf("got %v, %v, want the order to run", r.Outcome, r.Err)
					return
				}
			}
		})
	}
}

package open

import (
	"context"
	"fmt"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// table is what the stores of mysqlstore and sqlitestore have in common.
type table interface {
	layeredstore.Index
	store.Digester
	store.Sweeper
}

// swept is a table with the gauges of its sweeper.
type swept struct {
	table
	dedup.Gauger
}

// Unwrap returns the table, for store.As.
func (s swept) Unwrap() store.Store { return s.table }

// keepSwept removes expired records of s, if c wants it, until stop is called,
// which waits for the end of that. Use the store that it returns.
func keepSwept(s table, c config.Sweep) (_ store.Store, stop func(), err error) {
	if !c.Enabled {
		return s, func() {}, nil
	}
	loop, err := sweep.New(s, sweep.Options{Every: c.Every, Batch: c.Batch, Share: c.Share})
	if err != nil {
		return nil, nil, fmt.Errorf("open: %w", err)
	}
	return swept{s, loop}, inBackground(loop.Run), nil
}

// inBackground runs a service, which fails only when it runs already, until stop is called.
func inBackground(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

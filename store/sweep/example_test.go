package sweep_test

import (
	"context"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// backlog is a store with so many expired records.
type backlog struct {
	store.Store
	records int
	empty   context.CancelFunc
}

func (b *backlog) Sweep(_ context.Context, _ string, limit int) (store.SweepResult, error) {
	n := min(limit, b.records)
	if b.records -= n; b.records == 0 {
		b.empty()
		return store.SweepResult{Examined: n, Removed: n}, nil
	}
	return store.SweepResult{Examined: n, Removed: n, Next: "more"}, nil
}

// A loop runs for as long as the program. Here the program ends with the
// backlog.
func Example() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	memory, err := memstore.New(memstore.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	loop, err := sweep.New(&backlog{Store: memory, records: 1200, empty: cancel}, sweep.Options{Batch: 500})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(loop.Run(ctx))
	removed := loop.Gauges()[0]
	fmt.Println(removed.Name, removed.Value)
	// Output:
	// <nil>
	// sweep_removed_total 1200
}

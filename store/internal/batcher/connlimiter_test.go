package batcher_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

func TestHowManyConnectionsAStoreTakes(t *testing.T) {
	t.Parallel()
	const plenty = 100
	for name, c := range map[string]struct {
		size                int
		oneWriter, nested   bool
		transactions, calls int
	}{
		"no limit":           {transactions: 30, calls: 2},
		"nested, no limit":   {nested: true, transactions: plenty, calls: 32},
		"a small pool":       {size: 4, transactions: 2, calls: plenty},
		"nested, small pool": {size: 4, nested: true, transactions: 2, calls: plenty},
		"a large pool":       {size: 64, transactions: 62, calls: plenty},
		"one writer":         {size: 5, oneWriter: true, transactions: 1, calls: plenty},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := sql.OpenDB(nil)
			defer db.Close()
			db.SetMaxOpenConns(c.size)
			l := &batcher.ConnLimiter{DB: db, OneWriter: c.oneWriter}
			count := func(acquire func(context.Context) (func(), error)) (n int) {
				ctx, cancel := context.WithCancel(contract.WithTxInfo(t.Context(), contract.TxInfo{}))
				t.Cleanup(cancel)
				if c.nested {
					ctx = contract.WithTxInfo(ctx, contract.TxInfo{})
				}
				for ; n < plenty; n++ {
					limited, cancel := context.WithCancel(ctx)
					timeout := time.AfterFunc(time.Second, cancel)
					if _, err := acquire(limited); err != nil {
						break
					}
					timeout.Stop()
				}
				return n
			}
			transactions := count(l.AcquireTx)
			if calls := count(l.AcquireConn); transactions != c.transactions || calls != c.calls {
				t.Errorf("%s: got %d transactions and %d calls, want %d and %d", name, transactions, calls, c.transactions, c.calls)
			}
		})
	}
}

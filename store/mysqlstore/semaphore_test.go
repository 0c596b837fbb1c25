package mysqlstore_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestConcurrentBatchesAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		enter := mysqlstore.NewGate()
		var inside atomic.Int32
		var all sync.WaitGroup
		start := time.Now()
		for range 3 * mysqlstore.Batches {
			all.Go(func() {
				leave, err := enter(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				if n := inside.Add(1); n > mysqlstore.Batches {
					t.Errorf("got %d on their way, want at most %d", n, mysqlstore.Batches)
				}
				time.Sleep(mysqlstore.Overdue / 2)
				inside.Add(-1)
				leave()
			})
		}
		all.Wait()
		if got, want := time.Since(start), 3*mysqlstore.Overdue/2; got != want {
			t.Errorf("all were back after %v, want three turns: %v", got, want)
		}
	})
}

func TestHungBatchBlocksNoOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		enter := mysqlstore.NewGate()
		var late []func()
		for range mysqlstore.Batches {
			leave, err := enter(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			late = append(late, leave)
		}
		ended, cancel := context.WithTimeout(t.Context(), mysqlstore.Overdue/2)
		defer cancel()
		if _, err := enter(ended); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v while all slots were taken, want the deadline", err)
		}
		for range 2 { // the slots are released only once, even though their holders also leave
			var leaves []func()
			start := time.Now()
			for range mysqlstore.Batches {
				leave, err := enter(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				leaves = append(leaves, leave)
			}
			if took := time.Since(start); took > mysqlstore.Overdue/2 {
				t.Errorf("waited %v, want until the others are overdue", took)
			}
			for _, leave := range append(leaves, late...) {
				leave()
			}
			late = nil
		}
	})
}

func TestOnlyLargeWritesOfClaimsWaitForEachOther(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := migrated(t, pool(t, address, ""), mysqlstore.Options{})
		keys := newKeys(32)
		claimsAll(t, s, requests(keys))
		s.TakeWriteSlots()
		claimsAll(t, s, requests(newKeys(8)))
		for _, size := range []int{2, 2, 32} { // After two batches with duplicates, the store reads first.
			for _, c := range claimMany(within(t, ample), s, requests(keys[:size])) {
				if c.Err != nil || c.Result.State != store.Busy {
					t.Fatalf("%d duplicates: got %+v, %v, want busy", size, c.Result, c.Err)
				}
			}
		}
		ctx := within(t, 100*time.Millisecond)
		err := claimMany(ctx, s, requests(newKeys(9)))[0].Err
		if err == nil || ctx.Err() == nil { // On a slow machine, the deadline can end an earlier statement.
			t.Errorf("9 new keys: got %v, want them to wait for a slot until their deadline", err)
		}
	})
}

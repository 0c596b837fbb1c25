package mysqlstore_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// finish claims and completes the keys in one batch.
func finish(ctx context.Context, s store.Store, keys []store.Key, retention time.Duration) error {
	var settlements []store.Settlement
	for _, c := range claimMany(ctx, s, requests(keys)) {
		if c.Err != nil || c.Result.State != store.Claimed {
			return fmt.Errorf("claim: got %v, %w", c.Result.State, c.Err)
		}
		settlements = append(settlements, store.Settlement{End: store.Complete, Key: c.Key, Owner: c.Owner, Retention: retention})
	}
	for _, done := range settleMany(ctx, s, settlements) {
		if done.Err != nil {
			return done.Err
		}
	}
	return nil
}

// risingKeys returns the keys with the numbers from, from+step and so on, below to.
func risingKeys(from, to, step int) (keys []store.Key) {
	for i := from; i < to; i += step {
		keys = append(keys, store.Key{Application: "app", Topic: "orders", Tag: "paid", ID: fmt.Sprintf("%020d", i)})
	}
	return keys
}

// sweepWithLoop runs a loop with default options until ctx ends.
func sweepWithLoop(ctx context.Context, t *testing.T, s *mysqlstore.Store) {
	loop, err := sweep.New(s, sweep.Options{})
	if err == nil {
		err = loop.Run(ctx)
	}
	if err != nil {
		t.Error(err)
	}
}

// sweepWithoutDelays runs one pass after another until ctx ends. Like the loop, it repeats a batch that has failed.
func sweepWithoutDelays(ctx context.Context, t *testing.T, s *mysqlstore.Store) {
	for after := ""; ctx.Err() == nil; {
		r, err := s.Sweep(t.Context(), after, settings.SweepBatch)
		if err != nil {
			t.Log(err)
			continue
		}
		after = r.Next
	}
}

func TestTheLoopRemovesExpiredRows(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		completeAll(t, s, requests(risingKeys(0, 1200, 1)), time.Hour)
		executes(t, db, "UPDATE %s SET expire_time = 1 WHERE tag = 'paid'", s.Table())
		ctx, stop := context.WithTimeout(t.Context(), ample)
		var loop sync.WaitGroup
		defer loop.Wait()
		defer stop()
		loop.Go(func() { sweepWithLoop(ctx, t, s) })
		for number(t, db, "SELECT COUNT(*) FROM %s WHERE tag = 'paid'", s.Table()) > 0 {
			if ctx.Err() != nil {
				t.Fatal("expired rows are left")
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// TestTheSweeperKeepsUpWithWritersAtFullRate writes for three retentions. The long tier has a retention of a
// minute and lets the loop choose the pace. The full tier tests only the store's statements, because the loop takes
// minutes to speed up again if the writers stall for a whole pass. Package sweep tests that with a simulated clock.
func TestTheSweeperKeepsUpWithWritersAtFullRate(t *testing.T) {
	tier.Require(t, tier.Full)
	retention := 2 * time.Second
	runSweeper := sweepWithoutDelays
	if tier.Current() == tier.Long {
		retention = time.Minute
		runSweeper = sweepWithLoop
	}
	db := pool(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"), "")
	s := migrated(t, db, mysqlstore.Options{})
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	all.Go(func() { runSweeper(ctx, t, s) })
	var written atomic.Int64
	for range 8 {
		all.Go(func() {
			for ctx.Err() == nil {
				to := int(written.Add(32))
				if err := finish(t.Context(), s, risingKeys(to-32, to, 1), retention); err != nil {
					t.Log(err)
				}
			}
		})
	}
	// A busy machine may delay one pass, but a sweeper that is too slow never gets back to a small share.
	for start := time.Now(); ; {
		time.Sleep(retention / 4)
		var rows, expired int64
		err := db.QueryRow("SELECT COUNT(*), SUM(expire_time < UNIX_TIMESTAMP(NOW(3)) * 1000) FROM "+s.Table()).Scan(&rows, &expired)
		took := time.Since(start).Round(time.Second / 10)
		t.Logf("%v: %d written, %d rows, %d of them expired", took, written.Load(), rows, expired)
		if err != nil || took > 3*retention+ample {
			t.Fatalf("got %v, want less than a quarter of the rows expired", err)
		}
		if took > 3*retention && expired < rows/4 {
			return
		}
	}
}

// The table is small and most of it is deleted, which tempts the servers to scan, and so to lock, all of it.
func TestASweepLocksOnlyExpiredRowsAndSkipsLockedOnes(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		ctx := within(t, ample)
		for name, open := range map[string]func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error){
			"native": mysqlstore.New, "Java": mysqlstore.NewJavaCompatible,
		} {
			s, err := open(db, mysqlstore.Options{Table: table(t, db)})
			if err == nil {
				err = s.Migrate(ctx)
			}
			keys := risingKeys(0, 1200, 1)
			if err != nil || finish(ctx, s, keys, time.Hour) != nil {
				t.Fatalf("%s: no records: %v", name, err)
			}
			executes(t, db, "UPDATE %s SET expire_time = 1 WHERE status = 'CONSUMED'", s.Table())
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, i := range []int{0, 250, 599, 1000} { // The last one has expired, as far as the sweep can see.
				if i != 1000 {
					executes(t, db, "UPDATE %s SET expire_time = 1 << 60 WHERE %s", s.Table(), s.Where(keys[i]))
				}
				if _, err := tx.ExecContext(ctx, "UPDATE "+s.Table()+" SET expire_time = 1 << 61 WHERE "+s.Where(keys[i])); err != nil {
					t.Fatal(err)
				}
			}
			if removed := sweepAll(t, s, 700); removed < 690 || removed > 697 {
				t.Errorf("%s: removed %d rows, want the expired ones of the first 700", name, removed)
			}
			if err := tx.Commit(); err != nil {
				t.Fatal(err)
			}
			sweepAll(t, s, 700)
			if left := number(t, db, "SELECT COUNT(*) FROM %s WHERE status = 'CONSUMED'", s.Table()); left != 4 {
				t.Errorf("%s: %d records are left, want the 4 live ones", name, left)
			}
		}
	})
}

// sweepAll runs one pass and returns how many records it removed.
func sweepAll(t *testing.T, s store.Sweeper, limit int) (removed int) {
	t.Helper()
	for after := ""; ; {
		r, err := s.Sweep(within(t, ample), after, limit)
		if err != nil {
			t.Fatal(err)
		}
		removed += r.Removed
		after = r.Next
		if after == "" {
			return removed
		}
	}
}

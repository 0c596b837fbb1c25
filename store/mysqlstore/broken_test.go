package mysqlstore_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// onPrivateServer runs a test on a server of its own, which is of the same kind as the shared one.
func onPrivateServer(t *testing.T, test func(t *testing.T, s *testserver.SQLServer), args ...string) {
	testserver.OnSQL(t, func(t *testing.T, _ string) { test(t, testserver.SQL(t, args...)) })
}

// One server suffers it all, one after the other: to start one takes longest.
func TestAServerThatBreaksLosesNothing(t *testing.T) {
	t.Parallel()
	onPrivateServer(t, func(t *testing.T, server *testserver.SQLServer) {
		t.Run("frozen", func(t *testing.T) { frozen(t, server) })
		t.Run("killed under load", func(t *testing.T) { killed(t, server) })
		t.Run("failed over", func(t *testing.T) { failedOver(t, server) })
	})
}

func frozen(t *testing.T, server *testserver.SQLServer) {
	s := migrated(t, pool(t, server.Addr(), ""), mysqlstore.Options{})
	k := newKey()
	token := store.NewOwner()
	claims(t, s, request(k, token), 1)
	server.Pause()
	const (
		callers  = 30
		patience = 200 * time.Millisecond
	)
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			ctx := within(t, patience)
			var err error
			switch i % 3 {
			case 0:
				_, err = contract.Single(s).Claim(ctx, request(newKey(), store.NewOwner()))
			case 1:
				_, err = contract.Single(s).Complete(ctx, newKey(), store.NewOwner(), time.Hour)
			default:
				err = claimMany(ctx, s, requests(newKeys(3)))[2].Err
			}
			if err == nil || store.ErrorClassOf(err) == store.NotRetryable {
				t.Errorf("a call to a frozen server: got %v, want not applied or unknown", err)
			}
		})
	}
	all.Wait()
	server.Resume()
	if err := s.Wait(within(t, ample)); err != nil {
		t.Errorf("wait: %v", err)
	}
	completes(t, s, k, token, time.Hour, store.Completed)
	claims(t, s, request(newKey(), store.NewOwner()), 1)
}

// killed has callers compete for keys while the server is killed and started
// twice. What was acknowledged must be there, and nobody may own what another
// owns.
func killed(t *testing.T, server *testserver.SQLServer) {
	const (
		callers = 12
		keep    = time.Hour
	)
	s := migrated(t, pool(t, server.Addr(), ""), mysqlstore.Options{})
	owners := ownerTracker{t: t, held: map[store.Key]store.Owner{}}
	var completed sync.Map
	var count atomic.Int64
	stop := make(chan struct{})
	var all sync.WaitGroup
	for c := range callers {
		all.Go(func() {
			for round := 0; ; round++ {
				select {
				case <-stop:
					return
				default:
				}
				// Three callers meet on each key.
				k := store.Key{Application: "app", Topic: "t", ID: string(rune('a'+c%4)) + string(rune('0'+round))}
				token := store.NewOwner()
				if retryUntilSuccess(t, func(ctx context.Context) (store.State, error) {
					v, err := contract.Single(s).Claim(ctx, request(k, token))
					return v.State, err
				}) != store.Claimed {
					continue
				}
				owners.take(k, token)
				retryUntilSuccess(t, func(ctx context.Context) (store.CompleteResult, error) {
					return contract.Single(s).Complete(ctx, k, token, keep)
				})
				completed.Store(k, true)
				count.Add(1)
			}
		})
	}
	for range 2 {
		more := count.Load() + 50
		for start := time.Now(); count.Load() < more && time.Since(start) < ample; {
			claimAndComplete(s, newKey()) // under load, too; whether it fails does not matter
		}
		server.Kill()
		server.Restart()
	}
	close(stop)
	all.Wait()
	for k := range completed.Range {
		wantState(t, s, k.(store.Key), store.Done)
	}
	if count.Load() < 100 {
		t.Errorf("%d keys completed, want 100 at least", count.Load())
	}
}

// retryUntilSuccess retries a call until it succeeds, as a consumer does.
func retryUntilSuccess[A any](t *testing.T, call func(context.Context) (A, error)) A {
	for start := time.Now(); ; {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		result, err := call(ctx)
		cancel()
		if err == nil {
			return result
		}
		if store.ErrorClassOf(err) == store.NotRetryable || time.Since(start) > ample {
			t.Errorf("a call to a server that is killed: %v", err)
			return result
		}
	}
}

func TestAFullDiskIsNotAppliedUntilSpaceIsFree(t *testing.T) {
	t.Parallel()
	onPrivateServer(t, func(t *testing.T, server *testserver.SQLServer) {
		db := pool(t, server.Addr(), "")
		s := migrated(t, db, mysqlstore.Options{})
		// Rows that fit into a page leave the server the room that it needs to remove them.
		executes(t, db, "CREATE TABLE filler (a VARBINARY(4000)) ENGINE=InnoDB")
		for _, err := db.Exec("INSERT INTO filler VALUES (REPEAT('x', 4000))"); err == nil; {
			_, err = db.Exec("INSERT INTO filler SELECT a FROM filler LIMIT 50")
		}
		var full error
		for range 200 { // the table has some room of its own
			all := requests(newKeys(64))
			for i := range all {
				all[i].Key.Tag = strings.Repeat("x", 255)
			}
			if full = claimMany(within(t, ample), s, all)[63].Err; full != nil {
				break
			}
		}
		fails(t, "claim with a full disk", full, store.NotApplied)
		if n := serverError(full); n != 1114 && n != 1021 {
			t.Errorf("claim with a full disk: got %v, want that it is full", full)
		}
		executes(t, db, "DROP TABLE filler")
		// MariaDB frees the room in the background, and does not get round to it while
		// it is asked without a pause. MySQL has no such variable and needs none.
		_, _ = db.ExecContext(within(t, ample), "SET GLOBAL innodb_max_purge_lag_wait = 0")
		retryUntilSuccess(t, func(ctx context.Context) (store.State, error) {
			a := claimMany(ctx, s, requests(newKeys(64)))[63]
			return a.Result.State, a.Err
		})
	}, "--innodb-data-file-path=ibdata1:12M:autoextend:max:14M", "--innodb-file-per-table=0")
}

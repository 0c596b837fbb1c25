package mysqlstore_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// benchmarked is a store on MariaDB, over as many connections as the package
// comment recommends.
func benchmarked(b testing.TB) (*mysqlstore.Store, *sql.DB) {
	db := pool(b, testserver.Shared(b, "DEDUP_TEST_MARIADB"), "")
	return migrated(b, db, mysqlstore.Options{}), db
}

func BenchmarkClaimAndComplete(b *testing.B) {
	for _, c := range []struct {
		name    string
		callers int
	}{{"1 caller", 1}, {"20 callers", 20}, {"64 callers", 64}} {
		b.Run(c.name, func(b *testing.B) {
			s, _ := benchmarked(b)
			b.ReportAllocs()
			b.ResetTimer()
			together(c.callers, b.N, func() { claimThenComplete(b, s) })
		})
	}
}

func BenchmarkClaimOfADoneKey(b *testing.B) {
	s, _ := benchmarked(b)
	k := newKey()
	completes(b, s, k, store.NewOwner(), time.Hour, store.Recreated)
	b.ReportAllocs()
	for b.Loop() {
		wantState(b, s, k, store.Done)
	}
}

// 32 claims on new keys and their completes, each in one call.
func BenchmarkClaimAndSettleBatchOf32(b *testing.B) {
	s, _ := benchmarked(b)
	b.ReportAllocs()
	for b.Loop() {
		batchOf32(b, s)
	}
}

func BenchmarkRenewOf64(b *testing.B) {
	s, _ := benchmarked(b)
	all := requests(newKeys(64))
	claimsAll(b, s, all)
	held := renewals(all)
	b.ReportAllocs()
	for b.Loop() {
		s.Renew(b.Context(), held)
		for _, r := range held {
			if r.Err != nil {
				b.Fatal(r.Err)
			}
		}
	}
}

func claimThenComplete(t testing.TB, s *mysqlstore.Store) {
	if err := claimAndComplete(s, newKey()); err != nil {
		t.Error(err)
	}
}

func batchOf32(t testing.TB, s *mysqlstore.Store) {
	all := requests(newKeys(32))
	claimsAll(t, s, all)
	var settled []store.Settlement
	for _, r := range all {
		settled = append(settled, store.Settlement{Key: r.Key, Owner: r.Owner, End: store.Complete, Retention: time.Hour})
	}
	ctx, cancel := context.WithTimeout(context.Background(), ample)
	defer cancel()
	for _, a := range settleMany(ctx, s, settled) {
		if a.Err != nil || a.Result != store.Completed {
			t.Errorf("settle: got %v, %v, want completed", a.Result, a.Err)
		}
	}
}

// together makes n calls from many callers.
func together(callers, n int, call func()) {
	var all sync.WaitGroup
	var started atomic.Int64
	for range callers {
		all.Go(func() {
			for started.Add(1) <= int64(n) {
				call()
			}
		})
	}
	all.Wait()
}

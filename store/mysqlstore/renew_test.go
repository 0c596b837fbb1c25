package mysqlstore_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// A process that is frozen, or loses its power, in the middle of a transaction
// keeps all its rows locked until the server gives its connection up, which takes
// hours. What every process does all the time must not be one.
func TestRenewalsOfSeveralClaimsTakeNoTransaction(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		db.SetMaxOpenConns(1) // the status is that of a connection
		begun := func() int64 {
			var name string
			var n int64
			if err := db.QueryRow("SHOW SESSION STATUS LIKE 'Com_begin'").Scan(&name, &n); err != nil {
				t.Fatal(err)
			}
			return n
		}
		all := requests(newKeys(3))
		claimsAll(t, s, all)
		expiry := number(t, db, "SELECT MIN(expire_time) FROM %s", s.Table())
		executes(t, db, "UPDATE %s SET expire_time = expire_time - 30000", s.Table())
		before := begun()
		held := renewals(all)
		s.Renew(within(t, ample), held)
		for i, r := range held {
			if r.Err != nil {
				t.Errorf("renewal %d: %v", i, r.Err)
			}
		}
		if n := begun() - before; n != 0 {
			t.Errorf("%d transactions were started, want none", n)
		}
		if n := number(t, db, "SELECT COUNT(*) FROM %s WHERE status = 'CONSUMING' AND expire_time >= %d", s.Table(), expiry); n != 3 {
			t.Errorf("%d claims have a lease of their own length again, want 3", n)
		}
	})
}

func TestBatchRenewalLosesOnlyAbsentRecords(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		all := requests(newKeys(2))
		claimsAll(t, s, all)
		executes(t, db, "UPDATE %s SET expire_time = 1 WHERE %s", s.Table(), s.Where(all[1].Key))
		held := renewals(all)
		s.Renew(within(t, ample), held)
		if held[0].Err != nil || !errors.Is(held[1].Err, store.ErrNotOwner) {
			t.Errorf("got %v, %v, want nil and %v", held[0].Err, held[1].Err, store.ErrNotOwner)
		}
	})
}

// Read back with others, a renewal whose lease has ended again looks like a lost claim.
func TestConcurrentRenewalsOfShortLeasesAreNotLost(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := migrated(t, pool(t, address, ""), mysqlstore.Options{})
		held := requests(newKeys(20))
		for i := range held {
			held[i].Lease = time.Millisecond
		}
		claimsAll(t, s, held)
		var all sync.WaitGroup
		for _, c := range held {
			all.Go(func() {
				if err := contract.Single(s).Renew(within(t, ample), c.Key, c.Owner); err != nil {
					t.Errorf("renew: %v", err)
				}
			})
		}
		all.Wait()
	})
}

func TestRenewalsAndCompletesDoNotWaitBehindClaims(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := migrated(t, pool(t, address, ""), mysqlstore.Options{})
		all := requests(newKeys(2))
		claimsAll(t, s, all)
		s.TakeClaimSlots()
		held := renewals(all)
		done := settlements(all)
		s.Renew(within(t, ample), held)
		s.Settle(within(t, ample), done)
		if err := errors.Join(held[0].Err, done[0].Err); err != nil {
			t.Error(err)
		}
		waiting := requests(newKeys(2))
		if s.Claim(within(t, 100*time.Millisecond), waiting); !errors.Is(waiting[0].Err, context.DeadlineExceeded) {
			t.Errorf("claim: got %v, want it to wait for a slot until its deadline", waiting[0].Err)
		}
	})
}

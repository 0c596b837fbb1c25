package mysqlstore_test

import (
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

var isolations = []string{"READ-COMMITTED", "REPEATABLE-READ"}

// storesOnOneTable are stores over one table with a pool each, as several processes have
// them: calls of different ones never travel together.
func storesOnOneTable(t *testing.T, address, isolation string, n int,
	open func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error)) (stores []*mysqlstore.Store, db *sql.DB) {
	var name string
	for range n {
		db = pool(t, address, "tx_isolation=%27"+isolation+"%27")
		if name == "" {
			name = table(t, db)
		}
		s, err := open(db, mysqlstore.Options{Table: name})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Migrate(within(t, ample)); err != nil {
			t.Fatal(err)
		}
		stores = append(stores, s)
	}
	return stores, db
}

func TestOfManyClaimsOnAnExpiredRowExactlyOneWins(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, open := range map[string]func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error){
			"native": mysqlstore.New, "beside the original": mysqlstore.NewJavaCompatible,
		} {
			for _, isolation := range isolations {
				t.Run(name+" "+isolation, func(t *testing.T) {
					t.Parallel()
					stores, db := storesOnOneTable(t, address, isolation, 4, open)
					keys := newKeys(tier.Pick(10, 60, 300))
					claimsAll(t, stores[0], requests(keys))
					executes(t, db, "UPDATE %s SET expire_time = IF(LEFT(%s, 1) < 'A', 1, expire_time - 100000)",
						stores[0].Table(), "HEX(owner)")
					raceFor(t, stores, keys)
				})
			}
		}
	})
}

// raceFor has 16 claimers claim each key at about the same moment, some of them
// in batches, and checks that one of them gets it.
func raceFor(t *testing.T, stores []*mysqlstore.Store, keys []store.Key) {
	const (
		claimers = 16
		together = 10
	)
	winners := make([]atomic.Int64, len(keys))
	count := func(i int, v store.ClaimResult, err error) {
		switch {
		case err != nil:
			t.Errorf("round %d: %v", i, err)
		case v.State == store.Claimed:
			winners[i].Add(1)
		case v.State != store.Busy:
			t.Errorf("round %d: got %v, want claimed or busy", i, v.State)
		}
	}
	lasting := func(keys ...store.Key) []store.Claim {
		claims := requests(keys)
		for i := range claims {
			claims[i].Lease = time.Hour // a busy machine takes minutes for all rounds
		}
		return claims
	}
	start := make(chan struct{})
	ended := sync.WaitGroup{}
	for c := range claimers {
		s := stores[c%len(stores)]
		ended.Go(func() {
			<-start
			if c < len(stores) {
				i := 0
				for some := range slices.Chunk(keys, together) {
					for _, a := range claimMany(within(t, ample), s, lasting(some...)) {
						count(i, a.Result, a.Err)
						i++
					}
				}
				return
			}
			for i, k := range keys {
				v, err := contract.Single(s).Claim(within(t, ample), lasting(k)[0])
				count(i, v, err)
			}
		})
	}
	close(start)
	ended.Wait()
	for i := range winners {
		if n := winners[i].Load(); n != 1 {
			t.Errorf("round %d: %d of %d claimers got the key, want 1", i, n, claimers)
		}
	}
}

func TestAChangeBetweenTheReadAndTheWriteIsKept(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		name := table(t, db)
		direct := migrated(t, db, mysqlstore.Options{Table: name})
		later := fmt.Sprint("expire_time = ", time.Now().Add(30*time.Minute).UnixMilli())
		for _, c := range []struct{ write, change, want string }{
			{"STRAIGHT_JOIN", "status = 'DEAD'", "status = 'DEAD'"},
			{"STRAIGHT_JOIN", "owner = REPEAT('b', 16)", "owner = REPEAT('b', 16)"},
			{"STRAIGHT_JOIN", later, later},
			{"STRAIGHT_JOIN", "fencing_token = 9000000000000", "fencing_token = 9000000000001"},
			{"STRAIGHT_JOIN", "data = '00000001a'", "data = '00000001a'"},
			{"DELETE", later, later},
		} {
			held := request(newKey(), store.NewOwner())
			claims(t, direct, held, 1)
			set := func(what string) { executes(t, db, "UPDATE %s SET %s WHERE %s", name, what, direct.Where(held.Key)) }
			s := over(t, poolOver(t, watched(t, address, c.write, sync.OnceFunc(func() { set(c.change) }))), name)
			call := "fencing token"
			if c.write == "DELETE" {
				set("expire_time = 1")
				call = "sweep"
			}
			err := operations(within(t, ample), s, held)[call]()
			if number(t, db, "SELECT COUNT(*) FROM %s WHERE %s AND %s", name, s.Where(held.Key), c.want) != 1 {
				t.Errorf("%s: got %v and no row with %s", call, err, c.want)
			}
		}
	})
}

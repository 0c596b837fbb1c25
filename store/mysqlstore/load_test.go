package mysqlstore_test

import (
	"database/sql"
	"math/rand/v2"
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

// ownerTracker counts the owners of keys, and reports a second one.
type ownerTracker struct {
	t    *testing.T
	mu   sync.Mutex
	held map[store.Key]store.Owner
}

func (p *ownerTracker) take(k store.Key, owner store.Owner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if other, taken := p.held[k]; taken && other != owner {
		p.t.Errorf("key %s has two owners at the same time", k.ID)
	}
	p.held[k] = owner
}

func (p *ownerTracker) give(k store.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.held, k)
}

func TestCallersAndASweepNeitherDeadlockNorShareAKey(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for _, isolation := range isolations {
			for name, hot := range map[string]int{"hot keys": 12, "disjoint keys": 0} {
				if tier.Current() < tier.Long && hot == 0 && isolation == "READ-COMMITTED" {
					continue // Disjoint keys conflict through gap locks, which REPEATABLE READ takes more of.
				}
				t.Run(name+" "+isolation, func(t *testing.T) {
					t.Parallel()
					stores, db := storesOnOneTable(t, address, isolation, 4, mysqlstore.New)
					swept := sweeping(t, stores[0])
					l := &load{ownerTracker{t: t, held: map[store.Key]store.Owner{}}, newKeys(hot), atomic.Int64{}}
					l.run(stores)
					if swept() == 0 || l.granted.Load() == 0 {
						t.Errorf("%d records swept and %d claims granted, want more than 0", swept(), l.granted.Load())
					}
					t.Logf("%d claims granted, %d records swept, %d deadlocks in the server so far",
						l.granted.Load(), swept(), serverDeadlocks(t, db))
				})
			}
		}
	})
}

// sweeping removes expired records until the test ends.
func sweeping(t *testing.T, s *mysqlstore.Store) (swept func() int64) {
	var n atomic.Int64
	stop := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for after := ""; ; {
			r, err := s.Sweep(within(t, ample), after, 50)
			if err != nil {
				t.Errorf("sweep: %v", err)
			}
			n.Add(int64(r.Removed))
			after = r.Next
			select {
			case <-stop:
				return
			default:
			}
		}
	}()
	var once sync.Once
	end := func() { once.Do(func() { close(stop); <-ended }) }
	t.Cleanup(end)
	return func() int64 { end(); return n.Load() }
}

type load struct {
	ownerTracker
	hot     []store.Key // none: every claim has a new key
	granted atomic.Int64
}

func (l *load) run(stores []*mysqlstore.Store) {
	const (
		callers = 64
		rounds  = 12
	)
	var all sync.WaitGroup
	for c := range callers {
		all.Go(func() {
			random := rand.New(rand.NewPCG(uint64(c), 7))
			for range rounds {
				if s := stores[c%len(stores)]; c%4 == 3 {
					l.batch(s, random)
				} else {
					l.single(s, random)
				}
			}
		})
	}
	all.Wait()
}

func (l *load) request(random *rand.Rand) store.Claim {
	r := request(newKey(), store.NewOwner())
	if len(l.hot) > 0 {
		r.Key = l.hot[random.IntN(len(l.hot))]
	}
	if random.IntN(2) == 0 {
		r.AttemptRetention = time.Millisecond // so that the sweep finds it as soon as it is released
	}
	return r
}

func (l *load) single(s *mysqlstore.Store, random *rand.Rand) {
	r := l.request(random)
	v, err := contract.Single(s).Claim(within(l.t, ample), r)
	if !l.grants(r, v, err) {
		return
	}
	l.give(r.Key)
	if random.IntN(2) == 0 {
		err = contract.Single(s).Release(within(l.t, ample), r.Key, r.Owner, true)
	} else {
		_, err = contract.Single(s).Complete(within(l.t, ample), r.Key, r.Owner, time.Millisecond)
	}
	if err != nil {
		l.t.Errorf("settle: %v", err)
	}
}

func (l *load) batch(s *mysqlstore.Store, random *rand.Rand) {
	var all []store.Claim
	for range 8 {
		all = append(all, l.request(random))
	}
	var settled []store.Settlement
	for i, a := range claimMany(within(l.t, ample), s, all) {
		if !l.grants(all[i], a.Result, a.Err) {
			continue
		}
		l.give(all[i].Key)
		one := store.Settlement{Key: all[i].Key, Owner: all[i].Owner, End: store.Release, Ran: true}
		if random.IntN(2) == 0 {
			one.End = store.Complete
			one.Retention = time.Millisecond
		}
		settled = append(settled, one)
	}
	for _, a := range settleMany(within(l.t, ample), s, settled) {
		if a.Err != nil {
			l.t.Errorf("settle: %v", a.Err)
		}
	}
}

// grants reports whether the claim was granted, and takes the key if so.
func (l *load) grants(r store.Claim, v store.ClaimResult, err error) bool {
	switch {
	case err != nil:
		l.t.Errorf("claim: %v", err)
	case v.State == store.Claimed:
		l.granted.Add(1)
		l.take(r.Key, r.Owner)
		return true
	case v.State != store.Busy && v.State != store.Done:
		l.t.Errorf("claim: got %v, want claimed, busy or done", v.State)
	}
	return false
}

// serverDeadlocks returns how many deadlocks the server has resolved, or -1 if it does not report that.
func serverDeadlocks(t *testing.T, db *sql.DB) int64 {
	var name string
	n := int64(-1)
	err := db.QueryRowContext(within(t, ample), "SHOW GLOBAL STATUS LIKE 'Innodb_deadlocks'").Scan(&name, &n)
	if err != nil {
		return -1 // MySQL does not
	}
	return n
}

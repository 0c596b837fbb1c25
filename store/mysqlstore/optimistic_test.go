package mysqlstore_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// handlersOfConsumer is the default number of a RocketMQ consumer's concurrent handlers.
const handlersOfConsumer = 20

// newConsumer returns the shop as another process sees it, with a new store and pool.
func (b *shop) newConsumer(address, params string) *shop {
	c := *b
	c.through = pool(b.t, address, params)
	c.through.SetMaxOpenConns(handlersOfConsumer + 2)
	c.through.SetMaxIdleConns(handlersOfConsumer + 2)
	c.s = over(b.t, c.through, strings.Trim(b.s.Table(), "`"))
	c.wantTxState(newKey(), store.Claimed) // The first transaction also saves the topic's name.
	return &c
}

func TestLocksLeaveABoundedNumberOfSessions(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	const backup = "FLUSH TABLES WITH READ LOCK"
	for name, c := range map[string]struct {
		lock, params string
		interval     time.Duration // between the deliveries of a key
	}{
		"rows":                               {},
		"rows, long timeouts and rare calls": {params: longWaits, interval: 65 * time.Second},
		"a backup":                           {lock: backup},
		"a backup and rare calls":            {lock: backup, interval: 65 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			if c.interval > 0 {
				tier.Require(t, tier.Long)
			}
			t.Parallel()
			onPrivateServer(t, func(t *testing.T, server *testserver.SQLServer) {
				countSessions(t, server.Addr(), c.lock, c.params, c.interval)
			}, "--max-connections=1000")
		})
	}
}

// countSessions delivers locked keys again and again. If lock is empty, it locks their rows.
func countSessions(t *testing.T, address, lock, params string, interval time.Duration) {
	b := newShop(t, address, connectorTo(t, address, ""))
	consumers := make([]*shop, tier.Pick(0, 2, 10))
	for i := range consumers {
		consumers[i] = b.newConsumer(address, params)
	}
	keys := newKeys(handlersOfConsumer)
	if lock == "" {
		claimsAll(t, b.s, requests(keys))
		holding(t, b.db, "BEGIN", "SELECT 1 FROM "+b.s.Table()+" FOR UPDATE")
	} else {
		holding(t, b.db, lock)
	}
	sessions := func() int64 {
		return number(t, b.db, "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE DB = 'dedup'") -
			int64(b.db.Stats().OpenConnections+b.through.Stats().OpenConnections)
	}
	running := within(t, tier.Pick(0, 6*time.Second, 200*time.Second))
	var handlers sync.WaitGroup
	for _, c := range consumers {
		for _, k := range keys {
			handlers.Go(func() {
				for running.Err() == nil {
					v, err := c.transact(k, c.sell(k))
					if (lock == "" && v.State != store.Busy) || (lock != "" && !strings.Contains(fmt.Sprint(err), "backup")) {
						t.Errorf("got %v, %v; want a busy key or a locked table", v.State, err)
						return
					}
					sleep.For(running, interval)
				}
			})
		}
	}
	var most, last int64
	for sleep.For(running, 250*time.Millisecond) {
		last = sessions()
		most = max(most, last)
	}
	handlers.Wait()
	t.Logf("%d consumers had at most %d sessions, and %d at the end", len(consumers), most, last)
	if limit := int64(len(consumers)) * (2*handlersOfConsumer + 2); most > limit {
		t.Errorf("got %d sessions, want at most %d", most, limit)
	}
}

func TestAStalledServerMakesNoKeyBusy(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	onPrivateServer(t, func(t *testing.T, server *testserver.SQLServer) {
		b := newShop(t, server.Addr(), connectorTo(t, server.Addr(), ""))
		var orders atomic.Int64
		for range tier.Pick(0, 1, 20) {
			for _, stall := range []time.Duration{300 * time.Millisecond, 2 * time.Second} {
				stallUnderLoad(b.newConsumer(server.Addr(), ""), server, stall, &orders)
			}
		}
		const count = "SELECT COUNT(*) FROM %s WHERE what LIKE 'order%%'"
		if got := number(t, b.db, count, b.sales); got != orders.Load() {
			t.Errorf("got %d sales, want %d", got, orders.Load())
		}
		t.Logf("%d orders", orders.Load())
	})
}

// stallUnderLoad freezes the server once. The keys ascend, and the handlers of half the delayed orders outlast a lock
// wait, so a gap lock would make new keys busy.
func stallUnderLoad(b *shop, server *testserver.SQLServer, stall time.Duration, orders *atomic.Int64) {
	defer b.through.Close()
	running, stop := context.WithCancel(b.t.Context())
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer stop()
	for i := range handlersOfConsumer {
		handlers.Go(func() {
			for running.Err() == nil {
				k := newKey()
				k.ID = fmt.Sprintf("order%09d", orders.Add(1))
				start := time.Now()
				v, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
					if i%2 == 0 && time.Since(start) >= stall {
						time.Sleep(2500 * time.Millisecond)
					}
					return b.sell(k)(ctx, tx, attempt)
				})
				if err != nil || v.State != store.Claimed {
					b.t.Errorf("after a stall of %v: got %v, %v; want a new key", stall, v.State, err)
				}
			}
		})
	}
	before := orders.Load()
	wait.Until(b.t, "the load has started", func() bool { return orders.Load() > before+200 })
	server.Pause()
	time.Sleep(stall)
	server.Resume()
	time.Sleep(time.Second)
}

// Here the server responds to others while triggers delay the INSERTs of one key, before and after they lock its row.
func TestASlowInsertMakesNoKeyBusy(t *testing.T) {
	tier.Require(t, tier.Full)
	onSQL(t, func(t *testing.T, address string) {
		for _, delay := range []struct{ before, after float64 }{{0.3, 0}, {2, 0}, {0, 0.3}, {0, 1.4}, {0.4, 0.4}} {
			t.Run(fmt.Sprintf("%+v", delay), func(t *testing.T) {
				t.Parallel()
				b := newShop(t, address, connectorTo(t, address, longWaits))
				other := b.newConsumer(address, longWaits)
				k := newKey()
				const trigger = "CREATE TRIGGER %s_%s %[2]s INSERT ON %s FOR EACH ROW DO SLEEP(%v * (NEW.id = '%s'))"
				executes(t, b.db, trigger, b.sales, "before", b.s.Table(), delay.before, k.ID)
				executes(t, b.db, trigger, b.sales, "after", b.s.Table(), delay.after, k.ID)
				v, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
					wantTimeouts(t, "in the handler", tx)
					next := k
					next.ID += "0"
					other.wantTxState(next, store.Claimed)
					return b.sell(k)(ctx, tx, attempt)
				})
				if err != nil || v.State != store.Claimed || v.Attempt != 1 {
					t.Errorf("got %+v, %v; want the first attempt at a new key", v, err)
				}
				b.sold(k, 1)
			})
		}
	})
}

// meetLock delivers a key whose row is locked.
func (b *shop) meetLock() {
	k := newKey()
	wantState(b.t, b.s, k, store.Claimed)
	defer locked(b.t, b.db, b.s, k)()
	b.wantTxState(k, store.Busy)
}

func TestTheCooldownOutlastsEveryAbandonedInsert(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		if !testserver.IsMySQL() {
			t.Skip("SKIPPED: MariaDB always has short timeouts")
		}
		for params, length := range map[string]time.Duration{"": time.Minute, longWaits: 5000 * time.Second} {
			b := newShop(t, address, connectorTo(t, address, params))
			b.meetLock()
			b.s.AgeCooldown(length / 2)
			b.wantTxState(newKey(), store.Claimed)
			if !b.s.InCooldown() {
				t.Errorf("the cooldown was over after %v, want %v", length/2, length)
			}
			b.s.AgeCooldown(length / 2)
			if !b.s.InCooldown() {
				t.Error("the cooldown was over before a record was written")
			}
			b.wantTxState(newKey(), store.Claimed)
			if b.s.InCooldown() {
				t.Errorf("the cooldown lasted longer than %v", length)
			}
		}
	})
}

func TestAnInsertThatWaitedForALockNeverCommitsLater(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, longWaits))
		k := newKey()
		_, _ = b.transact(k, func(context.Context, *sql.Tx, int) error {
			b.newConsumer(address, longWaits).wantTxState(k, store.Busy)
			return errHandler
		})
		b.awaitEnd(k)
		b.wantTxState(k, store.Claimed)
		b.sold(k, 1)
	})
}

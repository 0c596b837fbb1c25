package mysqlstore_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// shop is a store with a business table in the same database.
type shop struct {
	t     *testing.T
	db    *sql.DB // past any proxy
	sales string  // the business table
	stock string  // another, for deadlocks; each has its own without

	through *sql.DB // of s
	s       *mysqlstore.Store
}

// newShop returns a shop whose store uses a Connector around through.
func newShop(t *testing.T, address string, through driver.Connector) *shop {
	t.Helper()
	return shopOver(t, address, mysqlstore.Connector(through))
}

func shopOver(t *testing.T, address string, through driver.Connector) *shop {
	t.Helper()
	db := pool(t, address, "")
	b := &shop{t: t, db: db, sales: table(t, db), through: poolOver(t, through)}
	b.s = migrated(t, b.through, mysqlstore.Options{})
	if *withSurrogate {
		executes(t, db, "ALTER TABLE %s %s", b.s.Table(), addSurrogate)
	}
	executes(t, db, "CREATE TABLE %s (id INT AUTO_INCREMENT PRIMARY KEY, what VARBINARY(64) NOT NULL) ENGINE=InnoDB", b.sales)
	return b
}

// onSQL runs a parallel test on the SQL server.
func onSQL(t *testing.T, test func(t *testing.T, address string)) {
	t.Parallel()
	testserver.OnSQL(t, test)
}

// onOneServer is onSQL for tests that wait for a timeout in the client, which is the same for every server.
func onOneServer(t *testing.T, test func(t *testing.T, address string)) {
	if tier.Current() == tier.Long {
		onSQL(t, test)
		return
	}
	t.Parallel()
	test(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"))
}

// sell is a callback that sells k.
func (b *shop) sell(k store.Key) func(context.Context, *sql.Tx, int) error {
	return func(ctx context.Context, tx *sql.Tx, _ int) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO "+b.sales+" (what) VALUES (?)", k.ID)
		return err
	}
}

// sold wants k to have been sold so often.
func (b *shop) sold(k store.Key, want int64) {
	b.t.Helper()
	if got := number(b.t, b.db, "SELECT COUNT(*) FROM %s WHERE what = '%s'", b.sales, k.ID); got != want {
		b.t.Errorf("sold %d times, want %d", got, want)
	}
}

// awaitEnd waits until the server has ended the transaction of k. After a cancellation or a lost connection, that
// happens in the background, and may take longer than a claim waits for a lock.
func (b *shop) awaitEnd(k store.Key) {
	b.t.Helper()
	executes(b.t, b.db, "SELECT 1 FROM %s WHERE %s FOR UPDATE", b.s.Table(), b.s.Where(k))
}

func (b *shop) transact(k store.Key, do func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	b.t.Helper()
	return b.s.Transact(within(b.t, ample), store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}, do)
}

// wantTxState checks that a transaction returns the given state and no error.
func (b *shop) wantTxState(k store.Key, want store.State) store.ClaimResult {
	b.t.Helper()
	v, err := b.transact(k, b.sell(k))
	if err != nil || v.State != want {
		b.t.Fatalf("transact: got %+v, %v, want %v", v, err, want)
	}
	return v
}

func TestRecordAndBusinessDataCommitAtomically(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		k := newKey()
		failure := errors.New("no stock")
		v, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
			if attempt != 1 {
				t.Errorf("got attempt %d, want 1", attempt)
			}
			return errors.Join(b.sell(k)(ctx, tx, attempt), failure)
		})
		if !errors.Is(err, failure) || v.State != store.Claimed {
			t.Fatalf("got %+v, %v, want the callback's error", v, err)
		}
		b.sold(k, 0)
		if v := b.wantTxState(k, store.Claimed); v.Attempt != 1 {
			t.Errorf("got attempt %d, want 1: nothing has remained of the first", v.Attempt)
		}
		b.wantTxState(k, store.Done)
		b.sold(k, 1)
		wantState(t, b.s, k, store.Done) // to a consumer without transactions, too
	})
}

func TestTransactionRespectsClaimsAndTakesOverExpiredOnes(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		start := time.Now()
		held := newKey()
		expired := newKey()
		dead := newKey()
		released := newKey()
		token := store.NewOwner()
		for _, k := range []store.Key{held, expired, dead, released} {
			claims(t, b.s, request(k, token), 1)
		}
		releases(t, b.s, released, token)
		if err := contract.Single(b.s).DeadLetter(within(t, ample), dead, token, time.Hour); err != nil {
			t.Fatal(err)
		}
		executes(t, b.db, "UPDATE %s SET expire_time = expire_time - 100000 WHERE %s", b.s.Table(), b.s.Where(expired))
		v := b.wantTxState(held, store.Busy)
		if v.LeaseLeft < time.Minute-time.Since(start)-time.Second || v.LeaseLeft > time.Minute {
			t.Errorf("got %v left, want about a minute", v.LeaseLeft)
		}
		b.wantTxState(dead, store.DeadLettered)
		for _, k := range []store.Key{expired, released} {
			if v := b.wantTxState(k, store.Claimed); v.Attempt != 2 {
				t.Errorf("got attempt %d, want 2", v.Attempt)
			}
			b.sold(k, 1)
		}
		b.sold(held, 0)
		b.sold(dead, 0)
	})
}

func TestADuplicateOfARunningTransactionIsBusy(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		connector, timeouts := countingLockTimeouts(t, address)
		b := newShop(t, address, connector)
		k := newKey()
		v, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
			b.wantTxState(k, store.Busy)
			if n := timeouts.Swap(0); n < 1 || n > 2 { // On MySQL, its placeholder waits, too.
				t.Errorf("the first duplicate waited %d times, want once or twice", n)
			}
			b.wantTxState(k, store.Busy)
			wantState(t, b.s, k, store.Busy)
			if n := timeouts.Load(); n != 2 {
				t.Errorf("two duplicates waited %d times, want once each", n)
			}
			return b.sell(k)(ctx, tx, attempt)
		})
		if err != nil || v.State != store.Claimed {
			t.Fatalf("got %+v, %v, want it committed", v, err)
		}
		b.sold(k, 1)
	})
}

func TestACommitWhoseResponseIsLostIsReadBack(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		proxy := testserver.NewProxy(t, address)
		var armed atomic.Bool
		b := newShop(t, address, watched(t, proxy.Addr(), "COMMIT", func() {
			if armed.CompareAndSwap(true, false) {
				proxy.CutReplies(1)
			}
		}))
		k := newKey()
		armed.Store(true)
		v, err := b.transact(k, b.sell(k))
		if armed.Load() {
			t.Fatal("no COMMIT was sent")
		}
		if err != nil || v.State != store.Claimed {
			t.Fatalf("got %+v, %v, want it committed", v, err)
		}
		b.sold(k, 1)
		b.wantTxState(k, store.Done)
	})
}

// watched is a connector whose connections call sees before it sends a statement with this text.
func watched(t testing.TB, address, text string, sees func()) driver.Connector {
	t.Helper()
	return wrappedNetwork(t, address, func(conn net.Conn) net.Conn { return watchedConn{conn, text, sees} })
}

// wrappedNetwork is a connector that passes each new network connection through wrap.
func wrappedNetwork(t testing.TB, address string, wrap func(net.Conn) net.Conn) driver.Connector {
	t.Helper()
	config := mysql.NewConfig()
	config.User = "root"
	config.Net = "tcp"
	config.Addr = address
	config.DBName = "dedup"
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return wrap(conn), err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		t.Fatal(err)
	}
	return connector
}

type watchedConn struct {
	net.Conn
	text string
	sees func()
}

func (c watchedConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte(c.text)) {
		c.sees()
	}
	return c.Conn.Write(b)
}

func TestATransactionThatIsCutOffBeforeItsCommitSavesNothing(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		proxy := testserver.NewProxy(t, address)
		b := newShop(t, address, connectorTo(t, proxy.Addr(), ""))
		k := newKey()
		b.wantTxState(newKey(), store.Claimed) // This connects.
		_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
			err := b.sell(k)(ctx, tx, attempt)
			proxy.Cut()
			return err
		})
		fails(t, "transact", err, store.MaybeApplied) // The store notices the cut only when its COMMIT fails.
		b.awaitEnd(k)
		b.sold(k, 0)
		b.wantTxState(k, store.Claimed)
		b.sold(k, 1)
	})
}

func TestAPanicOrTheEndOfTheContextRollsATransactionBack(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		k := newKey()
		func() {
			defer func() {
				if recover() != "out" {
					t.Error("the panic did not come through")
				}
			}()
			_, _ = b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
				if err := b.sell(k)(ctx, tx, attempt); err != nil {
					t.Error(err)
				}
				panic("out")
			})
		}()
		b.sold(k, 0)
		ctx, cancel := context.WithCancel(within(t, ample))
		_, err := b.s.Transact(ctx, store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour},
			func(ctx context.Context, tx *sql.Tx, attempt int) error {
				defer cancel()
				return b.sell(k)(ctx, tx, attempt)
			})
		fails(t, "transact", err, store.NotApplied)
		b.awaitEnd(k)
		b.sold(k, 0)
		b.wantTxState(k, store.Claimed)
		b.sold(k, 1)
	})
}

func TestOfManyTransactionsOfAKeyOneIsCommitted(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		keys := newKeys(10)
		done := make(chan error)
		for i := range 8 * len(keys) {
			go func() {
				k := keys[i%len(keys)]
				for {
					v, err := b.s.Transact(within(t, ample), store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour},
						b.sell(k))
					if err == nil && v.State == store.Busy {
						continue
					}
					done <- err
					return
				}
			}()
		}
		for range 8 * len(keys) {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		for _, k := range keys {
			b.sold(k, 1)
		}
	})
}

func TestTransactionRunsOnItsShard(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		a := newShop(t, address, connectorTo(t, address, ""))
		b := newShop(t, address, connectorTo(t, address, ""))
		s, err := mysqlstore.NewSharded(func(k store.Key) int { return len(k.Tag) }, a.s, b.s)
		if err != nil {
			t.Fatal(err)
		}
		here := newKey()
		there := newKey()
		here.Tag = ""
		there.Tag = "1"
		failure := &store.Error{Driver: "user's", Op: "sell", Class: store.NotApplied, Err: errors.New("no stock")}
		for k, shop := range map[store.Key]*shop{here: a, there: b} {
			r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
			_, err := s.Transact(within(t, ample), r, func(context.Context, *sql.Tx, int) error { return failure })
			if err != error(failure) {
				t.Errorf("got %v, want the callback's own error", err)
			}
			v, err := s.Transact(within(t, ample), r, shop.sell(k))
			if err != nil || v.State != store.Claimed {
				t.Errorf("got %+v, %v, want it committed", v, err)
			}
			shop.sold(k, 1)
			wantState(t, shop.s, k, store.Done)
		}
	})
}

func TestAPoolOfOneConnectionIsEnoughForOneTransactionAtATime(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		k := newKey()
		b.through.SetMaxOpenConns(1)
		token := store.NewOwner()
		claims(t, b.s, request(k, token), 1)
		if err := contract.Single(b.s).Release(within(t, ample), k, token, false); err != nil {
			t.Fatal(err)
		}
		b.wantTxState(newKey(), store.Claimed)
		b.wantTxState(k, store.Claimed)
		b.sold(k, 1)
	})
}

func TestHandlerReadsThroughSmallPoolDuringTransaction(t *testing.T) {
	t.Parallel()
	address := testserver.SharedSQL(t)
	b := newShop(t, address, connectorTo(t, address, ""))
	sellAndRead := func(k store.Key, patience time.Duration) (seen int, err error) {
		_, err = b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
			if err := b.sell(k)(ctx, tx, attempt); err != nil {
				return err
			}
			query := "SELECT COUNT(*) FROM " + b.sales + " WHERE what = ?"
			return b.through.QueryRowContext(within(t, patience), query, k.ID).Scan(&seen)
		})
		return seen, err
	}
	b.wantTxState(newKey(), store.Claimed) // This saves the scope's names, for which concurrent calls could time out.
	for _, size := range []int{4, 2} {
		b.through.SetMaxOpenConns(size)
		together(8, 16, func() {
			if seen, err := sellAndRead(newKey(), ample); err != nil || seen != 0 {
				t.Errorf("a pool of %d: got %d rows, %v, want a read that misses the handler's own row", size, seen, err)
			}
		})
	}
	b.through.SetMaxOpenConns(1)
	k := newKey()
	if _, err := sellAndRead(k, 100*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a pool of 1: got %v, want a wait until the deadline", err)
	}
	b.sold(k, 0)
}

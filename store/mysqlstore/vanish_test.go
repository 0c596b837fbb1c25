package mysqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// shortLease is the lease of the tests in this file. Its end is their subject, so they are not in the quick tier.
const shortLease = 3 * time.Second

type txHandler = func(context.Context, *sql.Tx) error

// txKinds are the ways in which a user's function for a key runs in a transaction.
var txKinds = map[string]func(context.Context, *dedup.Guard, store.Key, dedup.Policy, txHandler) error{
	"a handler": func(ctx context.Context, g *dedup.Guard, k store.Key, p dedup.Policy, do txHandler) error {
		return errorOf(g.DoTx(ctx, k, p, do))
	},
	"a batch": func(ctx context.Context, g *dedup.Guard, k store.Key, p dedup.Policy, do txHandler) error {
		deliveries := []dedup.Delivery{{Key: k, Policy: p, Tx: do}, {Key: newKey(), Policy: p, Tx: do}}
		o := dedup.BatchOptions{TxBatchHandler: func(ctx context.Context, tx *sql.Tx, _ []int) error { return do(ctx, tx) }}
		return g.DeliverBatch(ctx, deliveries, o)[0].Err
	},
	"a step": func(ctx context.Context, g *dedup.Guard, k store.Key, p dedup.Policy, do txHandler) error {
		return errorOf(g.Do(ctx, k, p, func(ctx context.Context) error {
			step := func(ctx context.Context, tx *sql.Tx) (int, error) { return 0, do(ctx, tx) }
			return errorOf(dedup.StepTx(ctx, "sell", step))
		}))
	},
}

// guardAt returns a guard whose store comes from Open, with the shop's table and a DSN without timeouts.
func (b *shop) guardAt(address string) *dedup.Guard {
	b.t.Helper()
	o := mysqlstore.Options{Table: strings.Trim(b.s.Table(), "`")}
	s, err := mysqlstore.Open(within(b.t, ample), "root@tcp("+address+")/dedup", o)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = s.Close() }) // Nothing is left to lose.
	g, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: ample})
	if err != nil {
		b.t.Fatal(err)
	}
	return g
}

// takeStock locks the popular row of the shop.
func (b *shop) takeStock(ctx context.Context, tx *sql.Tx) error {
	return lastOnes["a text"](ctx, tx, b.stock)
}

func (b *shop) wantTaken(want int64) {
	b.t.Helper()
	if got := number(b.t, b.db, "SELECT n FROM %s WHERE id = 2", b.stock); got != want {
		b.t.Errorf("got %d items taken from the stock, want %d", got, want)
	}
}

// The last of the 20 handlers waits for about two seconds.
func TestHandlersQueueForAPopularRow(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		for _, kind := range []string{"a handler", "a step"} {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				b := newShop(t, address, connectorTo(t, address, ""))
				b.stock = b.newStock()
				g := b.guardAt(address)
				orders := tier.Pick(20, 20, 60)
				together(20, orders, func() {
					err := txKinds[kind](t.Context(), g, newKey(), dedup.Policy{}, func(ctx context.Context, tx *sql.Tx) error {
						defer time.Sleep(100 * time.Millisecond)
						return b.takeStock(ctx, tx)
					})
					if err != nil {
						t.Error(err)
					}
				})
				b.wantTaken(int64(orders))
			})
		}
	})
}

func TestTheTransactionOfAVanishedConsumerEndsAfterALease(t *testing.T) {
	tier.Require(t, tier.Full)
	onSQL(t, func(t *testing.T, address string) {
		for kind, deliver := range txKinds {
			t.Run(kind, func(t *testing.T) {
				t.Parallel()
				b := newShop(t, address, connectorTo(t, address, ""))
				b.stock = b.newStock()
				proxy := testserver.NewProxy(t, address)
				lost := b.guardAt(proxy.Addr())
				other := b.guardAt(address)
				k := newKey()
				p := dedup.Policy{Lease: shortLease}
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				vanished := make(chan error, 2)
				go deliver(ctx, lost, k, p, func(ctx context.Context, tx *sql.Tx) error {
					err := b.takeStock(ctx, tx)
					proxy.Vanish()
					vanished <- err
					<-ctx.Done()
					return ctx.Err()
				})
				if err := <-vanished; err != nil {
					t.Fatal(err)
				}
				// A later order waits for the row, and does not fail. The default lease would outlast its context.
				if _, err := other.DoTx(within(t, 25*time.Second), newKey(), p, b.takeStock); err != nil {
					t.Fatalf("a later order: %v", err)
				}
				wait.Until(t, "the takeover", func() bool { return errorOf(other.DoTx(t.Context(), k, p, b.takeStock)) == nil })
				b.wantTaken(2)
			})
		}
	})
}

func TestALiveHandlerThatIsSilentForTwoLeasesCommits(t *testing.T) {
	tier.Require(t, tier.Full)
	const silence = 2*shortLease + time.Second
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		procedure := b.sales + "_p"
		executes(t, b.db, "CREATE PROCEDURE %s() BEGIN SELECT 'a' AS x UNION SELECT 'b'; SELECT 'c' AS y, 1.5; END", procedure)
		t.Cleanup(func() { drop(t, b.db, "PROCEDURE "+procedure) })
		// read is silent between Next and Scan of the first row, and compares the first columns of all rows.
		read := func(want, query string, args ...any) txHandler {
			return func(ctx context.Context, tx *sql.Tx) error {
				got, err := readSlowly(ctx, tx, silence, query, args...)
				if err == nil && got != want {
					err = fmt.Errorf("got the rows %q, want %q", got, want)
				}
				return err
			}
		}
		sleep := func(context.Context, *sql.Tx) error {
			time.Sleep(silence)
			return nil
		}
		const eight = "(SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4 UNION SELECT 5 UNION SELECT 6" +
			" UNION SELECT 7 UNION SELECT 8)"
		cases := map[string]struct {
			kind string
			wait txHandler
		}{
			"it sleeps":           {"a handler", sleep},
			"it sleeps in a step": {"a step", sleep},
			"its statement runs": {"a handler", func(ctx context.Context, tx *sql.Tx) error {
				return errorOf(tx.ExecContext(ctx, "DO SLEEP(11)")) // This is also longer than a usual readTimeout.
			}},
			"its rows are open":          {"a handler", read("x=a x=b ", "SELECT 'a' AS x UNION SELECT 'b'")},
			"its prepared rows are open": {"a step", read("x=a x=b ", "SELECT ? AS x UNION SELECT 'b'", "a")},
			"two results are open":       {"a handler", read("x=a x=b y=c ", "CALL "+procedure+"()")},
			"a result of 19 MB is open": {
				"a handler", read(strings.Repeat("x=a ", 64), "SELECT 'a' AS x, REPEAT('b', 300000) FROM "+eight+" a, "+eight+" b"),
			},
		}
		g := b.guardAt(address)
		stalls := wait.WatchStalls(t.Context())
		done := make(chan error)
		for name, c := range cases {
			go func() {
				k := newKey()
				err := txKinds[c.kind](t.Context(), g, k, dedup.Policy{Lease: shortLease}, func(ctx context.Context, tx *sql.Tx) error {
					return errors.Join(b.sell(k)(ctx, tx, 1), c.wait(ctx, tx), b.sell(k)(ctx, tx, 1))
				})
				if err != nil {
					done <- fmt.Errorf("%s: %w", name, err)
					return
				}
				done <- nil
			}()
		}
		var err error
		for range cases {
			err = errors.Join(err, <-done)
		}
		if err != nil && stalls.Total() > shortLease/2 {
			t.Skipf("SKIPPED: this process was frozen for a part of its lease: %v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := number(t, b.db, "SELECT COUNT(*) FROM %s", b.sales); got != int64(2*len(cases)) {
			t.Errorf("got %d sales, want two for each of the %d handlers", got, len(cases))
		}
	})
}

// readSlowly returns the name and value of the first column of each row. It waits before it scans the first row.
func readSlowly(ctx context.Context, tx *sql.Tx, delay time.Duration, query string, args ...any) (all string, _ error) {
	rows, err := tx.QueryContext(ctx, query, args...)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	for more := true; more; more = rows.NextResultSet() {
		for rows.Next() {
			time.Sleep(delay)
			delay = 0
			names, _ := rows.Columns() // After an error, Scan fails, too.
			var value string
			if err := rows.Scan([]any{&value, new(any)}[:len(names)]...); err != nil {
				return all, err
			}
			all += names[0] + "=" + value + " "
		}
	}
	return all, rows.Err()
}

// The driver's check of an idle connection is off, so that a connection which the server has closed is an error.
func TestOnlyOurTransactionsHaveAShortWaitTimeout(t *testing.T) {
	tier.Require(t, tier.Full)
	onSQL(t, func(t *testing.T, address string) {
		const query = "SELECT CONCAT(@@wait_timeout, ' ', CONNECTION_ID())"
		var got string
		b := newShop(t, address, connectorTo(t, address, "wait_timeout=700&checkConnLiveness=false"))
		b.through.SetMaxOpenConns(1)
		g, err := dedup.New(b.s, dedup.Options{CallTimeout: ample})
		if err != nil {
			t.Fatal(err)
		}
		var want string
		if err := b.through.QueryRow(query).Scan(&want); err != nil {
			t.Fatal(err)
		}
		for name, use := range map[string]func() error{
			"a query": func() error { return b.through.QueryRow(query).Scan(&got) },
			"a transaction": func() error {
				tx, err := b.through.Begin()
				if err != nil {
					return err
				}
				return errors.Join(tx.QueryRow(query).Scan(&got), tx.Commit())
			},
			"a query after two leases": func() error {
				time.Sleep(2 * shortLease)
				return b.through.QueryRow(query).Scan(&got)
			},
		} {
			_, err := g.DoTx(t.Context(), newKey(), dedup.Policy{Lease: shortLease}, func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, query).Scan(&got)
			})
			if err != nil || !strings.HasPrefix(got, "3 ") {
				t.Errorf("in a handler: got %q, %v, want a wait_timeout of one lease", got, err)
			}
			if err := use(); err != nil || got != want {
				t.Errorf("%s: got the wait_timeout and connection %q, %v, want %q", name, got, err, want)
			}
		}
	})
}

// Each call vanishes just before the statement that would free its locks.
func TestTheStoresOwnLocksAreFreedWhenItVanishes(t *testing.T) {
	tier.Require(t, tier.Full)
	withAndWithoutConnector(t, vanishesInEachCall)
}

func vanishesInEachCall(t *testing.T, wrap func(driver.Connector) driver.Connector) {
	onSQL(t, func(t *testing.T, address string) {
		for name, last := range map[string]string{
			"heartbeat": "COMMIT", "load steps": "ROLLBACK", "look up": "ROLLBACK", "sweep": "ROLLBACK",
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				db := pool(t, address, longWaits)
				other := migrated(t, db, mysqlstore.Options{})
				held := request(newKey(), store.NewOwner())
				claims(t, other, held, 1)
				ctx, connector := vanishingBefore(t, last, address, "dedup")
				s := over(t, poolOver(t, wrap(connector)), strings.Trim(other.Table(), "`"))
				s.SetIdleTimeout(shortLease)
				if err := operations(ctx, s, held)[name](); ctx.Err() == nil {
					t.Fatalf("got %v, and no %s was sent", err, last)
				}
				if _, err := db.ExecContext(within(t, ample), "TRUNCATE "+other.Table()); err != nil {
					t.Errorf("a statement that needs the whole table: %v", err)
				}
			})
		}
		t.Run("upgrade", func(t *testing.T) {
			t.Parallel()
			p := newTestDB(t, address)
			db := p.open(t, "")
			must(t, db, originalTable)
			ctx, connector := vanishingBefore(t, "ALTER TABLE", address, p.name)
			s := openCompat(t, poolOver(t, wrap(connector)), 0)
			s.SetIdleTimeout(shortLease)
			if err := s.Migrate(ctx); ctx.Err() == nil {
				t.Fatalf("got %v, and no ALTER TABLE was sent", err)
			}
			if err := openCompat(t, db, 0).Migrate(within(t, ample)); err != nil {
				t.Errorf("the start of another consumer: %v", err)
			}
		})
	})
}

// vanishingBefore returns a connector whose machine vanishes just before the given statement. The context ends then.
func vanishingBefore(t *testing.T, last, address, database string) (context.Context, driver.Connector) {
	proxy := testserver.NewProxy(t, address)
	c := mysql.NewConfig()
	c.User = "root"
	c.Addr = proxy.Addr()
	c.DBName = database
	connector, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, vanished := context.WithCancel(t.Context())
	t.Cleanup(vanished)
	return ctx, hookedConnector{connector, func(_ context.Context, statement string) error {
		if strings.HasPrefix(statement, last) {
			proxy.Vanish()
			vanished()
		}
		return nil
	}}
}

// switchable connects to another server once next is set.
type switchable struct {
	driver.Connector
	next atomic.Pointer[driver.Connector]
}

func (c *switchable) Connect(ctx context.Context) (driver.Conn, error) {
	if next := c.next.Load(); next != nil {
		return (*next).Connect(ctx)
	}
	return c.Connector.Connect(ctx)
}

// See https://github.com/go-sql-driver/mysql/issues/375.
func TestOnlyAFailoverEndsTheWaitForAStatement(t *testing.T) {
	tier.Require(t, tier.Full)
	onSQL(t, func(t *testing.T, address string) {
		for _, failover := range []bool{true, false} {
			t.Run(fmt.Sprint("failover is ", failover), func(t *testing.T) {
				t.Parallel()
				proxy := testserver.NewProxy(t, address)
				connector := &switchable{Connector: connectorTo(t, proxy.Addr(), "readTimeout=0")}
				db := poolOver(t, mysqlstore.Connector(connector))
				db.SetMaxIdleConns(0)
				s := migrated(t, db, mysqlstore.Options{})
				heartbeat := func(limit time.Duration) error {
					return errorOf(s.Heartbeat(within(t, limit), store.Heartbeat{Application: "shop", Node: store.NewOwner(), Number: 1}))
				}
				if err := heartbeat(ample); err != nil {
					t.Fatal(err)
				}
				handler := func(ctx context.Context, tx *sql.Tx, _ int) error {
					if heartbeat(0) == nil {
						t.Error("a heartbeat without any time has not timed out")
					}
					return errorOf(tx.ExecContext(ctx, "DO SLEEP(5)"))
				}
				if failover {
					standby := connectorTo(t, testserver.SQL(t).Addr(), "")
					migrated(t, poolOver(t, standby), mysqlstore.Options{Table: strings.Trim(s.Table(), "`")})
					handler = func(ctx context.Context, tx *sql.Tx, _ int) error {
						// The proxy would pass on that the server closes the connection.
						if _, err := tx.ExecContext(ctx, "SET wait_timeout = 3600"); err != nil {
							t.Error(err)
						}
						// The store keeps a connection for a moment after a statement, and would send the heartbeat there.
						wait.Until(t, "only the transaction has a connection", func() bool { return db.Stats().InUse == 1 })
						proxy.BlackHole(true)
						defer proxy.Heal()
						connector.next.Store(&standby)
						defer connector.next.Store(nil)
						return errors.Join(heartbeat(ample), errorOf(tx.ExecContext(ctx, "DO 0")))
					}
				}
				ctx := contract.WithTxInfo(within(t, wait.Limit), contract.TxInfo{Lease: shortLease, MaxConsumeTime: wait.Limit})
				_, err := s.Transact(ctx, store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}, handler)
				if failover != (err != nil) || (failover && !strings.Contains(err.Error(), "the database failed over")) {
					t.Errorf("got %v, want only the statement of the old server to fail", err)
				}
			})
		}
	})
}

func TestAHandlerThatHangsFreesItsLocksAfterItsMaxConsumeTime(t *testing.T) {
	tier.Require(t, tier.Full)
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		b.stock = b.newStock()
		g := b.guardAt(address)
		p := dedup.Policy{Lease: shortLease, MaxConsumeTime: shortLease}
		_, err := g.DoTx(t.Context(), newKey(), p, func(_ context.Context, tx *sql.Tx) error {
			if err := b.takeStock(t.Context(), tx); err != nil {
				return err
			}
			// The handler hangs in another order, which needs the same row.
			if _, err := g.DoTx(t.Context(), newKey(), dedup.Policy{}, b.takeStock); err != nil {
				t.Errorf("a later order: %v", err)
			}
			return nil
		})
		if err == nil {
			t.Error("the handler has committed after its locks were freed")
		}
		b.wantTaken(1)
	})
}

func TestTimeoutsThatAHandlerSavesAndRestoresDoNotReachThePool(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		db := poolOver(t, mysqlstore.Connector(connectorTo(t, address, "")))
		g, err := dedup.New(migrated(t, db, mysqlstore.Options{}), dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: ample})
		if err != nil {
			t.Fatal(err)
		}
		db.SetMaxOpenConns(1)
		for _, name := range []string{"innodb_lock_wait_timeout", "wait_timeout"} {
			before := number(t, db, "SELECT @@%s", name)
			err := txKinds["a batch"](t.Context(), g, newKey(), dedup.Policy{}, func(ctx context.Context, tx *sql.Tx) error {
				var saved int
				err := tx.QueryRowContext(ctx, "SELECT @@"+name).Scan(&saved)
				for _, seconds := range []int{120, saved} {
					err = errors.Join(err, errorOf(tx.ExecContext(ctx, fmt.Sprintf("SET %s = %d", name, seconds))))
				}
				return err
			})
			if after := number(t, db, "SELECT @@%s", name); after != before || err != nil {
				t.Errorf("%s: got %d and %v after the handler, want %d", name, after, err, before)
			}
		}
	})
}

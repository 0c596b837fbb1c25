package mysqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// wantTimeouts expects the timeouts of longWaits, or those that the test has set on this connection and noted in @own.
func wantTimeouts(t *testing.T, when string, on sqlrows.Querier) {
	t.Helper()
	const query = "SELECT CONCAT(@@innodb_lock_wait_timeout, ' ', @@lock_wait_timeout), IFNULL(@own, '5000 6000')"
	var got, want string
	err := on.QueryRowContext(within(t, ample), query).Scan(&got, &want)
	if err != nil || got != want {
		t.Errorf("%s: got the lock timeouts %q, %v, want %q", when, got, err, want)
	}
}

func TestTheStatementsOfTheServiceKeepTheirLockTimeouts(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, longWaits))
		b.through.SetMaxOpenConns(1)
		b.wantTxState(newKey(), store.Claimed) // The Connector remembers the timeouts, and must notice their change.
		executes(t, b.through, "SET innodb_lock_wait_timeout = 700, lock_wait_timeout = 800, @own = '700 800'")
		wantState(t, b.s, newKey(), store.Claimed)
		if number(t, b.through, "SELECT @own IS NULL") == 1 {
			t.Error("the connection was closed, want it restored")
		}
		var held store.Claim
		for name := range operations(t.Context(), b.s, held) {
			held = request(newKey(), store.NewOwner())
			claims(t, b.s, held, 1)
			if err := operations(within(t, ample), b.s, held)[name](); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			wantTimeouts(t, "after "+name, b.through)
		}
		unlock := locked(t, b.db, b.s, held.Key)
		wantState(t, b.s, held.Key, store.Busy)
		b.wantTxState(held.Key, store.Busy)
		unlock()
		wantTimeouts(t, "after a lock timeout", b.through)

		batch := txRequests(newKeys(2))
		for _, when := range []string{"after a batch", "after a batch of duplicates"} {
			_, errBatch := b.s.TransactBatch(within(t, ample), batch, func(ctx context.Context, tx *sql.Tx, _ []int) error {
				return b.sell(newKey())(ctx, tx, 1)
			})
			_, err := b.transact(newKey(), func(_ context.Context, tx *sql.Tx, _ int) error {
				wantTimeouts(t, "in a handler "+when, tx)
				return nil
			})
			if errBatch != nil || err != nil {
				t.Errorf("%s: got %v and %v", when, errBatch, err)
			}
		}

		for name, end := range map[string]func(cancel func()) error{
			"succeeds": func(func()) error { return nil },
			"fails":    func(func()) error { return errHandler },
			"panics":   func(func()) error { panic(errHandler) },
			"outlasts its context": func(cancel func()) error {
				cancel()
				wantTimeouts(t, "beside a canceled handler", b.through)
				return nil
			},
		} {
			for _, step := range []bool{false, true} {
				ctx, cancel := context.WithCancel(t.Context())
				handler := func(_ context.Context, tx *sql.Tx, _ int) error {
					wantTimeouts(t, "in a handler", tx)
					return end(cancel)
				}
				func() {
					defer cancel()
					defer func() {
						if got := recover(); (got != nil) != (name == "panics") {
							t.Errorf("a handler that %s: got the panic %v", name, got)
						}
					}()
					var err error
					if step {
						err = b.s.TransactStep(ctx, held.Key, held.Owner, func(ctx context.Context, tx *sql.Tx) (store.Steps, error) {
							return "", handler(ctx, tx, 1)
						})
					} else {
						_, err = b.s.Transact(ctx, store.TxRequest{Key: newKey(), Owner: held.Owner, Retention: time.Hour}, handler)
					}
					if (err == nil) != (name == "succeeds") {
						t.Errorf("a handler that %s: got %v", name, err)
					}
				}()
				wantTimeouts(t, "after a handler that "+name, b.through)
			}
		}
	})
}

// After a SET with a variable in it, ProxySQL rejects all queries on that connection that belong on another server.
func TestLockTimeoutsAreSetInAFormThatProxiesTrack(t *testing.T) {
	t.Parallel()
	address := testserver.SharedSQL(t)
	connector := hookedConnector{connectorTo(t, address, longWaits), func(_ context.Context, query string) error {
		if strings.HasPrefix(query, "SET") && (strings.Contains(query, "@") || strings.Contains(query, "STATEMENT")) {
			t.Errorf("got %q, want only constant values", query)
		}
		return nil
	}}
	b := newShop(t, address, connectorTo(t, address, "")) // Migrate may use variables, because it closes its connection.
	b.s = over(t, poolOver(t, mysqlstore.Connector(connector)), strings.Trim(b.s.Table(), "`"))
	k := newKey()
	wantState(t, b.s, newKey(), store.Claimed)
	if _, err := b.transact(k, b.sell(k)); err != nil {
		t.Error(err)
	}
}

// A replica that executes SET STATEMENT stops replicating if a backup locks its tables.
func TestMariaDBNeedsExtraStatementsOnlyToProtectReplicas(t *testing.T) {
	t.Parallel()
	server := testserver.MariaDB(t, "--log-bin=binlog", "--server-id=1", "--binlog-annotate-row-events=0")
	for _, format := range []string{"ROW", "MIXED", "STATEMENT"} {
		var sets atomic.Int64
		connector := connectorTo(t, server.Addr(), longWaits+"&innodb_snapshot_isolation=0&binlog_format="+format)
		db := poolOver(t, mysqlstore.Connector(hookedConnector{connector, func(_ context.Context, query string) error {
			if strings.HasPrefix(query, "SET innodb_lock_wait_timeout = 1,") {
				sets.Add(1)
			}
			return nil
		}}))
		db.SetMaxOpenConns(1)
		s := migrated(t, db, mysqlstore.Options{})
		for name := range operations(t.Context(), s, store.Claim{}) {
			held := request(newKey(), store.NewOwner())
			claims(t, s, held, 1)
			sets.Store(0)
			if err := operations(within(t, ample), s, held)[name](); err != nil {
				t.Errorf("%s with %s: %v", name, format, err)
			}
			frequent := slices.Contains([]string{"claim", "renew", "complete", "release", "transact"}, name)
			if frequent && format != "STATEMENT" && sets.Load() > 0 {
				t.Errorf("%s with %s: got %d SET statements, want none", name, format, sets.Load())
			}
		}
		if log := server.Exec("SHOW BINLOG EVENTS"); strings.Contains(log, "SET STATEMENT") || !strings.Contains(log, "Write_rows") {
			t.Fatalf("%s: got this binary log, want rows and none of our settings:\n%s", format, log)
		}
	}
}

func TestAConnectorRestoresTheTimeoutsOfAnIdleConnection(t *testing.T) {
	t.Parallel()
	const shorten = sqlSet + " = 1, lock_wait_timeout = 1, wait_timeout = 10"
	const restore = sqlSet + " = 50, lock_wait_timeout = 31536000, wait_timeout = 28800"
	for name, c := range map[string]struct {
		idle time.Duration
		want int
	}{
		"once after a series of calls": {3 * time.Second, 1},
		"in each long delay":           {4 * time.Second, 20},
	} {
		onFake(t, name, script{sqlSet: {0}}, func(t *testing.T, f *fakeServer) {
			for range 20 {
				wantFailure(t, operations(t.Context(), f.s, request(newKey(), store.NewOwner()))["renew"](), failure{})
				time.Sleep(c.idle)
			}
			time.Sleep(time.Second)
			f.wantSent(shorten, c.want)
			f.wantSent(restore, c.want)
		})
	}
}

func TestAStatementIsNotSentIfItsTimeoutsCannotBeSet(t *testing.T) {
	t.Parallel()
	onFake(t, "the server is silent", nil, func(t *testing.T, f *fakeServer) {
		wantFailure(t, f.claim(t.Context(), 1), failure{})
		time.Sleep(time.Minute)
		f.play(script{sqlSet: {silence{}}})
		wantFailure(t, f.claim(within(t, time.Second), 2), notApplied(context.DeadlineExceeded))
		f.wantSent(sqlInsert, 0)
	})
}

// preparingConnector has connections that accept only prepared statements.
type preparingConnector struct{ driver.Connector }

func (c preparingConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return preparingConn{conn.(mysqlConn)}, nil
}

type preparingConn struct{ mysqlConn }

func (preparingConn) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	return nil, driver.ErrSkip
}

func (preparingConn) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return nil, driver.ErrSkip
}

func TestOnEveryPoolOnlyTheStoresStatementsHaveShortTimeouts(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		c := connectorTo(t, address, longWaits)
		for name, connector := range map[string]driver.Connector{
			"a Connector":                           mysqlstore.Connector(c),
			"no Connector":                          c,
			"an outer wrapper prepares everything":  simpleConnector{mysqlstore.Connector(c)},
			"an inner wrapper prepares everything":  mysqlstore.Connector(preparingConnector{c}),
			"an inner wrapper hides the connection": mysqlstore.Connector(plainConnector{c}),
			"an inner wrapper hides the statements": mysqlstore.Connector(bareConnector{c, true}),
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				b := shopOver(t, address, connector)
				b.through.SetMaxOpenConns(1)
				executes(t, b.db, "CREATE TRIGGER %[1]s BEFORE INSERT ON %[2]s FOR EACH ROW"+
					" SET @seen = CONCAT(@@innodb_lock_wait_timeout, ' ', @@lock_wait_timeout)", b.sales, b.s.Table())
				executes(t, b.db, "CREATE PROCEDURE %s() SET innodb_lock_wait_timeout = 700", b.sales)
				defer drop(t, b.db, "PROCEDURE "+b.sales)
				const query = "SELECT CONCAT_WS(' ', @seen, @@innodb_lock_wait_timeout, @@lock_wait_timeout, @@wait_timeout > 10)"
				stmt, err := b.through.PrepareContext(t.Context(), query)
				if err != nil {
					t.Fatal(err)
				}
				defer stmt.Close()
				for _, want := range []string{"1 1 5000 6000 1", "1 1 700 6000 1"} {
					for _, call := range []string{"claim", "heartbeat"} {
						executes(t, b.through, "SET @seen = NULL")
						if err := operations(within(t, ample), b.s, request(newKey(), store.NewOwner()))[call](); err != nil {
							t.Fatalf("%s: %v", call, err)
						}
						var got string
						if err := stmt.QueryRowContext(within(t, ample)).Scan(&got); err != nil || got != want {
							t.Errorf("%s: got the timeouts of the store and the service %q, %v, want %q", call, got, err, want)
						}
					}
					executes(t, b.through, "CALL %s()", b.sales)
				}
			})
		}
	})
}

func TestTheServiceKeepsItsTimeoutsWhileTheStoreIsBusy(t *testing.T) {
	t.Parallel()
	db := pool(t, testserver.SharedSQL(t), longWaits)
	s := migrated(t, db, mysqlstore.Options{})
	db.SetMaxOpenConns(6)
	together(4, tier.Pick(40, 200, 200), func() {
		if err := errors.Join(claimAndComplete(s, newKey()), operations(t.Context(), s, store.Claim{})["get metadata"]()); err != nil {
			t.Error(err)
		}
		wantTimeouts(t, "beside the store", db)
	})
}

func TestACanceledHandlerLeavesTheOtherConnectionsOpen(t *testing.T) {
	t.Parallel()
	onFake(t, "two are idle", nil, func(t *testing.T, f *fakeServer) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := f.transact(ctx, func(*sql.Tx) error {
			cancel()
			return nil
		})
		wantFailure(t, err, notApplied(context.Canceled))
		if n := f.db.Stats().Idle; n < 2 {
			t.Errorf("got %d idle connections, want at least 2", n)
		}
	})
}

func TestLockTimeoutsAreRestoredWhereverACallIsInterrupted(t *testing.T) {
	withAndWithoutConnector(t, interruptsEachStatement)
}

func interruptsEachStatement(t *testing.T, wrap func(driver.Connector) driver.Connector) {
	onSQL(t, func(t *testing.T, address string) {
		type hookKey struct{}
		connector := hookedConnector{connectorTo(t, address, longWaits), func(ctx context.Context, _ string) error {
			if hook, ok := ctx.Value(hookKey{}).(func() error); ok {
				return hook()
			}
			return nil
		}}
		b := shopOver(t, address, wrap(connector))
		b.through.SetMaxOpenConns(1)
		for _, name := range []string{"renew", "sweep", "heartbeat", "transact", "transact a busy key", "transact step"} {
			for _, failure := range []error{errTooLong, nil} { // With nil, the context ends.
				for n := int64(1); ; n++ {
					held := request(newKey(), store.NewOwner())
					b.s.Claim(t.Context(), []store.Claim{held})
					var sent atomic.Int64
					ctx, cancel := context.WithCancel(t.Context())
					ctx = context.WithValue(ctx, hookKey{}, func() error {
						count := sent.Add(1)
						if count < n {
							return nil
						}
						if failure == nil {
							cancel()
						}
						if sent.Load() > n+2 { // The rollback and the second try to restore have failed, too.
							return nil
						}
						return failure
					})
					_ = operations(ctx, b.s, held)[name]() // Only the settings matter here.
					cancel()
					wantTimeouts(t, fmt.Sprintf("%s with %v at statement %d", name, failure, n), b.through)
					if sent.Load() < n {
						break
					}
				}
			}
		}
	})
}

// A statement that the client gives up keeps its connection on the server, and the pool opens another one. So the
// server itself must end every wait, except that of a Store's first transaction on MySQL.
func TestALockedTableIsAnOutageThatCostsNoConnections(t *testing.T) {
	t.Parallel()
	onPrivateServer(t, func(t *testing.T, server *testserver.SQLServer) {
		root := pool(t, server.Addr(), longWaits)
		migrated(t, root, mysqlstore.Options{Table: "records"})
		writes := []string{
			"claim", "claim in a new scope", "renew", "complete", "release", "transact", "transact step", "heartbeat",
			"put metadata",
		}
		for lock, names := range map[string][]string{
			"FLUSH TABLES WITH READ LOCK": writes,
			"LOCK TABLES records READ":    writes,
			"LOCK TABLES records WRITE":   append(writes, "get", "scan", "sweep", "look up", "load steps", "get metadata"),
		} {
			t.Run(lock, func(t *testing.T) {
				calls := map[string]func() error{}
				var abandoned int64
				for _, params := range []string{"", longWaits, "lock_wait_timeout=6000"} {
					if testserver.IsMySQL() {
						abandoned++
					}
					s := over(t, pool(t, server.Addr(), params), "records")
					held := request(newKey(), store.NewOwner())
					for _, name := range names {
						held.Key = newKey()
						claims(t, s, held, 1)
						calls[name+" with "+params] = operations(within(t, ample), s, held)[name]
					}
				}
				holding(t, root, lock)
				var all sync.WaitGroup
				for name, call := range calls {
					all.Go(func() {
						err := call()
						if strings.HasPrefix(name, "transact step") && errors.Is(err, context.DeadlineExceeded) {
							return // A slow machine has used up the five seconds for the end of a step.
						}
						if !strings.Contains(fmt.Sprint(err), "backup") || store.ErrorClassOf(err) != store.NotApplied {
							t.Errorf("%s: got %v, want a call that was not applied because of a locked table", name, err)
						}
					})
				}
				all.Wait()
				const waiting = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for %%lock'" +
					" AND DB = 'dedup'"
				for ctx := within(t, ample); number(t, root, waiting) > abandoned; time.Sleep(50 * time.Millisecond) {
					if ctx.Err() != nil {
						t.Fatal("connections still wait on the server")
					}
				}
			})
		}
	})
}

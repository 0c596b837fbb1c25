//go:build go1.26

package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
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
		b.answersTx(newKey(), store.Claimed) // The Connector remembers the timeouts, and must notice their change.
		executes(t, b.through, "SET innodb_lock_wait_timeout = 700, lock_wait_timeout = 800, @own = '700 800'")
		answers(t, b.s, newKey(), store.Claimed)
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
		answers(t, b.s, held.Key, store.Busy)
		b.answersTx(held.Key, store.Busy)
		unlock()
		wantTimeouts(t, "after a lock timeout", b.through)

		for name, end := range map[string]func(cancel func()) error{
			"succeeds": func(func()) error { return nil },
			"fails":    func(func()) error { return errHandler },
			"panics":   func(func()) error { panic(errHandler) },
			"outlasts its context": func(cancel func()) error {
				cancel()
				wantTimeouts(t, "beside a cancelled handler", b.through)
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

// After a SET with a variable in it, ProxySQL refuses all queries of that connection that belong on another server.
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
	answers(t, b.s, newKey(), store.Claimed)
	if _, err := b.transact(k, b.sell(k)); err != nil {
		t.Error(err)
	}
}

// A replica that executes SET STATEMENT stops replicating if a backup locks its tables.
func TestMariaDBNeedsNoExtraStatementsUnlessReplicasWouldGetTheLockTimeouts(t *testing.T) {
	t.Parallel()
	server := testserver.MariaDB(t, "--log-bin=binlog", "--server-id=1", "--binlog-annotate-row-events=0")
	for _, format := range []string{"ROW", "MIXED", "STATEMENT"} {
		var sets atomic.Int64
		connector := connectorTo(t, server.Addr(), longWaits+"&binlog_format="+format)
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
		if log := server.Exec("SHOW BINLOG EVENTS"); strings.Contains(log, "lock_wait") || !strings.Contains(log, "Write_rows") {
			t.Fatalf("%s: got this binary log, want rows and no lock timeouts:\n%s", format, log)
		}
	}
}

func TestConsecutiveStatementsShareAConnectionWithShortenedTimeouts(t *testing.T) {
	t.Parallel()
	onMySQL := script{sqlTimeouts: {resultSet{{int64(50), int64(60), int64(70)}}}, "SET STATEMENT": {resultSet{{false}}}}
	for name, c := range map[string]struct {
		pause      time.Duration
		pool, want int
	}{
		"once a second under load":       {5 * time.Millisecond, 8, 2},
		"not after a pause":              {20 * time.Millisecond, 8, 300},
		"not the pool's last connection": {5 * time.Millisecond, 1, 300},
	} {
		onFake(t, name, onMySQL, func(t *testing.T, f *fakeServer) {
			f.db.SetMaxOpenConns(c.pool)
			for range 300 {
				time.Sleep(c.pause)
				if err := operations(t.Context(), f.s, request(newKey(), store.NewOwner()))["renew"](); err != nil {
					t.Fatal(err)
				}
			}
			if err := f.s.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			f.wantSent("SET innodb_lock_wait_timeout = 1,", c.want)
			f.wantSent("SET innodb_lock_wait_timeout = 50, lock_wait_timeout = 60", c.want)
		})
	}
}

func TestTheServiceNeverGetsAConnectionThatTheStoreHasKept(t *testing.T) {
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

func TestAKeptConnectionIsNotUsedAfterAFailure(t *testing.T) {
	t.Parallel()
	getMetadata := func(t *testing.T, s *mysqlstore.Store) {
		t.Helper()
		wantFailure(t, errorOf(s.GetMetadata(t.Context(), []string{"group"})), failure{})
	}
	t.Run("the connection is closed", func(t *testing.T) {
		address := testserver.SharedSQL(t)
		name := strings.Trim(migrated(t, pool(t, address, ""), mysqlstore.Options{}).Table(), "`")
		config, err := mysql.ParseDSN("root@tcp(" + address + ")/dedup?" + longWaits)
		if err != nil {
			t.Fatal(err)
		}
		var socket net.Conn
		config.DialFunc = func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
			socket, err = new(net.Dialer).DialContext(ctx, network, addr)
			return socket, err
		}
		connector, err := mysql.NewConnector(config)
		if err != nil {
			t.Fatal(err)
		}
		s := over(t, poolOver(t, mysqlstore.Connector(connector)), name)
		for range 5 {
			getMetadata(t, s)
			socket.Close()
		}
	})
	slowRestore := script{
		sqlTimeouts: {resultSet{{int64(50), int64(60), int64(70)}}}, "@@binlog_format": {resultSet{{false}}},
		"BEGIN": {errReadOnly}, "SET innodb_lock_wait_timeout = 50": {time.Second / 2},
	}
	onFake(t, "a failover comes during the restore", slowRestore, func(t *testing.T, f *fakeServer) {
		getMetadata(t, f.s)
		time.Sleep(2 * mysqlstore.MaxIdle)
		wantFailure(t, f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), savesTx("")), notApplied(errReadOnly))
		time.Sleep(time.Second)
		f.wantSent("disconnect", 3)
	})
	for name, pause := range map[string]time.Duration{"a call follows a failover": 0, "none follows": time.Second} {
		replies := script{
			sqlTimeouts: {resultSet{{int64(50), int64(60), int64(70)}}}, "@@binlog_format": {resultSet{{false}}},
			"BEGIN": {errReadOnly},
		}
		onFake(t, name, replies, func(t *testing.T, f *fakeServer) {
			getMetadata(t, f.s)
			err := f.s.TransactStep(t.Context(), newKey(), store.NewOwner(), savesTx(""))
			wantFailure(t, err, notApplied(errReadOnly))
			time.Sleep(pause)
			getMetadata(t, f.s)
			f.wantSent("disconnect", 3)
		})
	}
}

func TestACancelledHandlerLeavesTheOtherConnectionsOpen(t *testing.T) {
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
	onSQL(t, func(t *testing.T, address string) {
		type hookKey struct{}
		connector := hookedConnector{connectorTo(t, address, longWaits), func(ctx context.Context, _ string) error {
			if hook, ok := ctx.Value(hookKey{}).(func() error); ok {
				return hook()
			}
			return nil
		}}
		b := newShop(t, address, connector)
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
// server itself must end every wait.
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
				for _, params := range []string{"", longWaits, "lock_wait_timeout=6000"} {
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
				for ctx := within(t, ample); number(t, root, waiting) != 0; time.Sleep(50 * time.Millisecond) {
					if ctx.Err() != nil {
						t.Fatal("connections still wait on the server")
					}
				}
			})
		}
	})
}

func TestAGapLockIsNotReportedAsABusyKey(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		g, err := dedup.New(b.s, dedup.Options{CallTimeout: ample})
		if err != nil {
			t.Fatal(err)
		}
		wants := func(k store.Key, text string) {
			p := dedup.Policy{Lease: 5 * ample}
			_, errTx := g.DoTx(t.Context(), k, p, func(context.Context, *sql.Tx) error { return nil })
			_, errClaim := g.Do(t.Context(), k, p, func(context.Context) error { return nil })
			for _, err := range []error{errTx, errClaim} {
				if !errors.Is(err, dedup.ErrBusy) || !strings.Contains(err.Error(), text) {
					t.Errorf("got %v, want ErrBusy with %q", err, text)
				}
			}
		}
		running := newKey()
		_, err = b.transact(running, func(context.Context, *sql.Tx, int) error {
			wants(running, "key is busy")
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		// This is the lock that a waiting duplicate inherits when the transaction before it rolls back.
		free := newKey()
		holding(t, b.db, "BEGIN", "SELECT 1 FROM "+b.s.Table()+" WHERE "+b.s.Where(free)+" LOCK IN SHARE MODE")
		wants(free, "gap lock")
	})
}

// BenchmarkLockTimeouts compares a pool with short lock timeouts to one whose timeouts the store must change.
func BenchmarkLockTimeouts(b *testing.B) {
	for name, seconds := range map[string]string{"short": "1", "long": "50"} {
		var trips atomic.Int64
		config := mysql.NewConfig()
		config.User = "root"
		config.Addr = testserver.SharedSQL(b)
		config.DBName = "dedup"
		config.Params = map[string]string{"innodb_lock_wait_timeout": seconds, "lock_wait_timeout": seconds}
		config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return watchedConn{conn, "", func() { trips.Add(1) }}, err
		}
		connector, err := mysql.NewConnector(config)
		if err != nil {
			b.Fatal(err)
		}
		s := migrated(b, poolOver(b, mysqlstore.Connector(connector)), mysqlstore.Options{})
		transact := operations(b.Context(), s, store.Claim{})["transact"]
		for mode, call := range map[string]func() error{
			"claim": func() error { return claimAndComplete(s, newKey()) }, "transact": transact,
		} {
			for _, callers := range []int{1, 20} {
				b.Run(fmt.Sprintf("%s/%d/%s", mode, callers, name), func(b *testing.B) {
					b.ReportAllocs()
					trips.Store(0)
					together(callers, b.N, func() {
						if err := call(); err != nil {
							b.Error(err)
						}
					})
					b.ReportMetric(float64(trips.Load())/float64(b.N), "trips/op")
				})
			}
		}
	}
}

package mysqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// listed returns the keys on all pages of a scan, and the number of pages.
func listed(t *testing.T, s *mysqlstore.Store, q store.Query) (keys []store.Key, pages int) {
	t.Helper()
	for pages = 1; ; pages++ {
		page, err := s.Scan(within(t, ample), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Records {
			keys = append(keys, r.Key)
		}
		if page.Next == "" {
			return keys, pages
		}
		q.After = page.Next
	}
}

func claimOf(k store.Key) store.Claim {
	return store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Hour, AttemptRetention: time.Hour}
}

func TestKeysAreListedAgainAfterTheTableWasEmptied(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		k := store.Key{Application: "a \"b\"\n\xff", Topic: "订单", ID: "1"}
		wantState(t, s, k, store.Claimed)
		executes(t, db, "TRUNCATE %s", s.Table())
		wantState(t, s, k, store.Claimed)
		s.ExpireScopes()
		wantState(t, s, k, store.Busy)
		if keys, _ := listed(t, s, store.Query{Limit: 10}); !slices.Equal(keys, []store.Key{k}) {
			t.Errorf("got %q, want %q", keys, k)
		}
	})
}

func TestASecondScopeWithTheSameHashIsRejected(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := migrated(t, pool(t, address, ""), mysqlstore.Options{})
		second := store.Key{Application: "a", Topic: "second", ID: "1"}
		other := store.Key{Application: "a", Topic: "t", ID: "1"}
		if err := s.SaveScope(within(t, ample), second, "a", "first"); err != nil {
			t.Fatal(err)
		}
		claims := []store.Claim{claimOf(second), claimOf(other)}
		s.Claim(within(t, ample), claims)
		if c := claims[1]; c.Err != nil || c.Result.State != store.Claimed {
			t.Errorf("another scope in the same batch: got %+v, want it claimed", c)
		}
		_, errTx := s.Transact(within(t, ample), store.TxRequest{Key: second, Owner: store.NewOwner(), Retention: time.Hour},
			func(context.Context, *sql.Tx, int) error { return errors.New("the handler ran") })
		for _, err := range []error{claims[0].Err, errTx} {
			if !errors.Is(err, store.ErrInvalid) {
				t.Errorf("got %v, want ErrInvalid", err)
			}
			wantMentions(t, err, `"first"`, `"second"`, "a different application name or table")
		}
	})
}

// The server's count of the rows that it has read shows a page that starts at the beginning of the table again.
func TestAScanReadsEachRowOnlyAFewTimes(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, open := range map[string]func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error){
			"ours": mysqlstore.New, "Java": mysqlstore.NewJavaCompatible,
		} {
			t.Run(name, func(t *testing.T) {
				db := countedPool(t, address)
				s, err := open(db, mysqlstore.Options{Table: table(t, db)})
				if err != nil || s.Migrate(within(t, ample)) != nil {
					t.Fatal("no table", err)
				}
				s.SetScanRows(200)
				const rows = 2000
				var running []store.Key
				var claims []store.Claim
				var completes []store.Settlement
				for i := range rows {
					c := claimOf(store.Key{Application: "a", Topic: "t", ID: fmt.Sprintf("%05d", i)})
					claims = append(claims, c)
					if i%500 == 199 {
						running = append(running, c.Key)
						continue
					}
					completes = append(completes,
						store.Settlement{Key: c.Key, Owner: c.Owner, End: store.Complete, Retention: time.Hour})
				}
				s.Claim(within(t, ample), claims)
				s.Settle(within(t, ample), completes)
				scan := func(status store.Status, limit, want, wantPages, mostRows int) {
					t.Helper()
					for _, application := range []string{"", "a"} {
						before := rowsRead(t, db)
						keys, pages := listed(t, s, store.Query{Application: application, Status: status, Limit: limit})
						read := rowsRead(t, db) - before
						if len(keys) != want || pages != wantPages || read > mostRows ||
							(status == store.StatusRunning && !slices.Equal(keys, running)) {
							t.Errorf("%v of %q: got %d keys on %d pages after reading %d rows, want %d on %d after at most %d",
								status, application, len(keys), pages, read, want, wantPages, mostRows)
						}
					}
				}
				scan(store.StatusDone, 99, rows-len(running), 21, 2*rows)
				scan(store.StatusRunning, 100, len(running), 11, 3*rows)
				executes(t, db, "ALTER TABLE %s ADD KEY idx_status (status)", s.Table())
				scan(store.StatusRunning, 3, len(running), 2, rows/10)
				if err := s.Check(within(t, ample)); err != nil {
					t.Errorf("with the index: %v", err)
				}
			})
		}
	})
}

// countedPool has one session, which reads only our tables. MySQL also counts the rows of its data dictionary, and may
// scan them for a query of information_schema. Such queries therefore run in another session.
func countedPool(t *testing.T, address string) *sql.DB {
	db := poolOver(t, mysqlstore.Connector(countedConnector{connectorTo(t, address, "")}))
	db.SetMaxOpenConns(1)
	return db
}

type countedConnector struct{ driver.Connector }

func (c countedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	other, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return countedConn{conn.(mysqlConn), other.(mysqlConn)}, nil
}

type countedConn struct {
	mysqlConn
	other mysqlConn
}

func (c countedConn) Close() error { return errors.Join(c.mysqlConn.Close(), c.other.Close()) }

func (c countedConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	if strings.Contains(query, "information_schema") {
		return c.other.QueryContext(ctx, query, args)
	}
	return c.mysqlConn.QueryContext(ctx, query, args)
}

// rowsRead returns how many rows and index entries the session of a countedPool has read.
func rowsRead(t *testing.T, db *sql.DB) (n int) {
	t.Helper()
	for _, name := range []string{"Handler_read_next", "Handler_read_rnd_next"} {
		var rows int
		if err := db.QueryRowContext(t.Context(), "SHOW SESSION STATUS LIKE '"+name+"'").Scan(&name, &rows); err != nil {
			t.Fatal(err)
		}
		n += rows
	}
	return n
}

// Another consumer has written the names of the scope, and its commit is slow.
func TestATransactionIsBusyWhileTheNamesOfItsScopeAreLocked(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		k := newKey()
		if err := over(t, b.db, strings.Trim(b.s.Table(), "`")).SaveScope(t.Context(), k, k.Application, k.Topic); err != nil {
			t.Fatal(err)
		}
		executes(t, b.db, "UPDATE %s SET expire_time = 0", b.s.Table())
		unlock := holding(t, b.db, "BEGIN", "UPDATE "+b.s.Table()+" SET expire_time = 1")
		b.wantTxState(k, store.Busy)
		unlock()
		b.wantTxState(k, store.Claimed)
	})
}

func TestOneCallerAtATimeSavesTheNamesOfAScope(t *testing.T) {
	t.Parallel()
	const save = "'METADATA',X''"
	onFake(t, "the first one hangs", script{save: {silence{}, 1}}, func(t *testing.T, f *fakeServer) {
		nothing := func(*sql.Tx) error { return nil }
		first, cancel := context.WithCancel(t.Context())
		go f.transact(first, nothing)
		f.wantSent(save, 1)
		for range 8 {
			go f.transact(t.Context(), nothing)
		}
		f.wantSent(save, 1)
		cancel()
		f.wantSent(save, 2)
		f.wantSent(sqlInsert, 8)
	})
}

package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

var withSurrogate = flag.Bool("surrogate", false, "give the table of every shop an AUTO_INCREMENT primary key")

const (
	addRowID     = "ADD row_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY FIRST"
	addSurrogate = "DROP PRIMARY KEY, " + addRowID + ", ADD UNIQUE KEY uk_key (scope, tag, id)"
	addIndexes   = "ADD KEY (status), ADD KEY (expire_time), ADD KEY (tag), ADD new_status INT"
)

// altered returns a checked store whose table has been changed.
func altered(t testing.TB, db *sql.DB, change string) *mysqlstore.Store {
	t.Helper()
	s := migrated(t, db, mysqlstore.Options{})
	executes(t, db, "ALTER TABLE %s %s", s.Table(), change)
	if err := s.Check(within(t, ample)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestContractWithASurrogatePrimaryKey(t *testing.T) {
	extraContract(t)
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := poolOver(t, mysqlstore.Connector(connectorTo(t, address, "")))
		s := altered(t, db, addSurrogate)
		storetest.Run(t, storetest.Harness{New: func(testing.TB) store.Store { return s }, Hooks: hooks(db, s)})
	})
}

func TestShardsMayHaveDifferentPrimaryKeys(t *testing.T) {
	t.Parallel()
	db := pool(t, testserver.SharedSQL(t), "")
	keys := newKeys(8)
	pick := func(k store.Key) int { return max(0, slices.Index(keys, k)) % 2 }
	s, err := mysqlstore.NewSharded(pick, altered(t, db, addSurrogate), migrated(t, db, mysqlstore.Options{}))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(s.Migrate(within(t, ample)), s.Check(within(t, ample))); err != nil {
		t.Fatal(err)
	}
	completeAll(t, s, claimMany(within(t, ample), s, requests(keys)), time.Hour)
	for _, k := range keys {
		wantState(t, s, k, store.Done)
	}
}

func completeAll(t testing.TB, s store.Store, all []store.Claim, retention time.Duration) {
	t.Helper()
	var ends []store.Settlement
	for _, c := range all {
		ends = append(ends, store.Settlement{Key: c.Key, Owner: c.Owner, End: store.Complete, Retention: retention})
	}
	for _, end := range settleMany(within(t, ample), s, ends) {
		if end.Err != nil {
			t.Fatal(end.Err)
		}
	}
}

func emptyTransaction(t testing.TB, s *mysqlstore.Store, k store.Key) (store.ClaimResult, error) {
	r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
	return s.Transact(within(t, ample), r, func(context.Context, *sql.Tx, int) error { return nil })
}

// useEveryStatement claims, renews, releases, takes over and completes n new keys together.
func useEveryStatement(t *testing.T, s *mysqlstore.Store, n int) {
	t.Helper()
	ctx := within(t, ample)
	all := requests(newKeys(n))
	claimsAll(t, s, all)
	held := renewals(all)
	s.Renew(ctx, held)
	steps := make([]store.Steps, n)
	ends := make([]store.Settlement, n)
	for i, c := range all {
		steps[i] = store.NewSteps(1, "paid")
		ends[i] = store.Settlement{Key: c.Key, Owner: c.Owner, End: store.Release, Ran: true}
	}
	errs := s.SaveTogether(ctx, all, steps)
	for i, end := range settleMany(ctx, s, ends) {
		errs = append(errs, held[i].Err, end.Err)
		all[i].Owner = store.NewOwner()
	}
	claimsAll(t, s, all)
	completeAll(t, s, all, time.Hour)
	wantState(t, s, all[0].Key, store.Done)
	if err := errors.Join(errors.Join(errs...), s.Forget(ctx, all[0].Key)); err != nil {
		t.Fatal(err)
	}
}

func TestNoStatementScansATableThatIsAlteredWhileInUse(t *testing.T) {
	t.Parallel()
	const rows = 1500
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, c := range map[string]struct {
			open    func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error)
			changes []string
		}{
			"ours": {mysqlstore.New, []string{
				addSurrogate,
				"DROP KEY uk_key, ADD UNIQUE KEY `a ``key` (scope, tag, id), " + addIndexes,
				"DROP KEY `a ``key`, ADD UNIQUE KEY `why?` (scope, tag, id)",
				"DROP row_id, DROP KEY `why?`, ADD PRIMARY KEY (scope, tag, id)",
			}},
			"Java": {mysqlstore.NewJavaCompatible, []string{
				addRowID,
				"DROP KEY uniq_key, ADD UNIQUE KEY uk (application_name, topic, tag, msg_uniq_key), " + addIndexes,
			}},
		} {
			t.Run(name, func(t *testing.T) {
				db := countedPool(t, address)
				s, err := c.open(db, mysqlstore.Options{Table: table(t, db)}.WithRetries(-1))
				if err != nil || s.Migrate(within(t, ample)) != nil {
					t.Fatal("no table", err)
				}
				completeAll(t, s, requests(newKeys(rows)), time.Hour)
				for _, change := range tier.Pick(c.changes[:2], c.changes, c.changes) {
					executes(t, db, "ALTER TABLE %s %s", s.Table(), change)
					for _, when := range []string{"immediately", "after Check"} {
						executes(t, db, "UPDATE %s SET expire_time = 1 WHERE tag = 'paid' ORDER BY %s LIMIT 5",
							s.Table(), map[string]string{"ours": "id", "Java": "msg_uniq_key"}[name])
						before := rowsRead(t, db)
						useEveryStatement(t, s, 8)
						useEveryStatement(t, s, 1)
						swept, errSweep := s.Sweep(within(t, ample), "", 30)
						_, errScan := s.Scan(within(t, ample), store.Query{Limit: 10})
						read := rowsRead(t, db) - before
						t.Logf("%s: %d rows read", when, read)
						err := errors.Join(errSweep, errScan, s.Check(within(t, ample)))
						if err != nil || read >= rows || swept.Removed != 5 {
							t.Errorf("%s, %s: got %v, %d rows read and %d swept, want fewer than %d and 5",
								change, when, err, read, swept.Removed, rows)
						}
					}
				}
			})
		}
	})
}

func TestEachKeyIsSoldOnceWhileThePrimaryKeyIsReplaced(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		b.s = migrated(t, b.through, mysqlstore.Options{}) // The flag -surrogate must not alter this table.
		dba := opened(t, "root@tcp("+address+")/dedup")
		keys := newKeys(60)
		var calls atomic.Int64
		together(6, 3*len(keys), func() {
			n := calls.Add(1) - 1
			if n == 30 {
				if _, err := dba.Exec("ALTER TABLE " + b.s.Table() + " " + addSurrogate); err != nil {
					t.Error(err)
				}
			}
			_, _ = b.transact(keys[n/3], b.sell(keys[n/3])) // A call that the ALTER holds up is repeated below.
		})
		for _, k := range keys {
			if _, err := b.transact(k, b.sell(k)); err != nil {
				t.Error(err)
			}
			b.sold(k, 1)
		}
	})
}

func TestOpenTransactionDoesNotBlockNeighborsInAlteredTable(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for _, change := range []string{addIndexes, addSurrogate, addSurrogate + ", " + addIndexes} {
			for _, isolation := range []string{"READ-COMMITTED", "REPEATABLE-READ"} {
				t.Run(isolation, func(t *testing.T) {
					db := pool(t, address, "tx_isolation=%27"+isolation+"%27")
					s := altered(t, db, change)
					besideATransaction(t, s, "a new key", false)
					// MariaDB also locks the gap before a row that it updates through a secondary index.
					if change == addIndexes || isolation == "READ-COMMITTED" || !isMariaDB(t, db) {
						besideATransaction(t, s, "a released key", true)
					}
				})
			}
		}
	})
}

// The servers prefer to scan a table if a statement names many of its rows. A sweep would then lock live rows too, and
// wait for transactions or deadlock with them.
func TestASweepOfMostRowsDoesNotWaitForAnOpenTransaction(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, c := range map[string]struct {
			open   func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error)
			change string
		}{
			"ours":               {mysqlstore.New, addIndexes},
			"ours with a row ID": {mysqlstore.New, addSurrogate},
			"Java":               {mysqlstore.NewJavaCompatible, addIndexes},
			"Java with a row ID": {mysqlstore.NewJavaCompatible, addRowID},
		} {
			t.Run(name, func(t *testing.T) {
				db := pool(t, address, "")
				for _, params := range []string{"", "sql_safe_updates=1"} {
					s, err := c.open(pool(t, address, params), mysqlstore.Options{Table: table(t, db)})
					if err != nil || s.Migrate(within(t, ample)) != nil {
						t.Fatal("no table", err)
					}
					executes(t, db, "ALTER TABLE %s %s", s.Table(), c.change)
					counts := []int{1, 20, 2, 600}
					for _, expired := range tier.Pick(counts[:2], counts, counts) {
						sweepBesideATransaction(t, db, s, expired)
					}
				}
			})
		}
	})
}

// sweepBesideATransaction writes expired rows, and wants a sweep to remove them while a transaction holds another key.
func sweepBesideATransaction(t *testing.T, db *sql.DB, s *mysqlstore.Store, expired int) {
	t.Helper()
	completeAll(t, s, requests(newKeys(expired)), time.Hour)
	executes(t, db, "UPDATE %s SET expire_time = 1 WHERE tag = 'paid'", s.Table())
	executes(t, db, "ANALYZE TABLE %s", s.Table())
	open := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
	open.Key.ID = "!" + open.Key.ID // It sorts before the expired keys, so every scan meets it.
	var swept store.SweepResult
	_, err := s.Transact(within(t, ample), open, func(ctx context.Context, _ *sql.Tx, _ int) (err error) {
		swept, err = s.Sweep(ctx, "", 1000)
		return err
	})
	if err != nil || swept.Removed != expired {
		t.Fatalf("got %v and %d rows swept, want %d", err, swept.Removed, expired)
	}
	if err := s.Forget(within(t, ample), open.Key); err != nil {
		t.Fatal(err)
	}
}

func isMariaDB(t *testing.T, db *sql.DB) bool {
	return number(t, db, "SELECT LOCATE('MariaDB', VERSION())") > 0
}

// An INSERT that meets an existing row uses up an AUTO_INCREMENT value, so the next value shows whether there was one.
func TestHeartbeatsAndFrequentDuplicatesInsertNothingInTx(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := altered(t, db, addSurrogate)
		duplicate := newKey()
		beat := store.Heartbeat{Application: "app", Node: store.NewOwner(), LossSuspected: true}
		var last int64
		for round := range 5 {
			beat.Number++
			replies, err := s.Heartbeat(within(t, ample), beat)
			if err != nil || replies[0].Before != beat.Number-1 {
				t.Fatalf("heartbeat %d: got %+v, %v, want the number before", beat.Number, replies, err)
			}
			for _, k := range []store.Key{duplicate, newKey()} {
				got, err := emptyTransaction(t, s, k)
				if done := k == duplicate && round > 0; err != nil || (got.State == store.Done) != done {
					t.Fatalf("round %d: got %+v, %v, want done to be %v", round, got, err, done)
				}
			}
			id := number(t, db, "SELECT MAX(row_id) FROM %s", s.Table())
			if round > 1 && id != last+1 {
				t.Errorf("round %d: got the row ID %d, want %d", round, id, last+1)
			}
			last = id
		}
	})
}

func TestClaimsStopWhileTheUniqueKeyIsMissing(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		done := newKeys(1)
		completeAll(t, s, requests(done), time.Hour)
		executes(t, db, "ALTER TABLE %s DROP PRIMARY KEY, %s", s.Table(), addRowID)
		_, errBeat := s.Heartbeat(within(t, ample), store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 1})
		_, errTx := emptyTransaction(t, s, done[0])
		for _, err := range []error{errBeat, errTx, claimMany(within(t, ample), s, requests(done))[0].Err} {
			fails(t, "without the key", err, store.NotApplied)
			wantMentions(t, err, "unique key", "doctor")
		}
		if plan, err := s.Plan(within(t, ample)); err != nil || len(plan) != 1 || strings.Contains(plan[0], "PRIMARY") {
			t.Errorf("got %q, %v, want one statement that leaves the primary key alone", plan, err)
		}
		executes(t, db, "ALTER TABLE %s ADD UNIQUE KEY (scope, tag, id)", s.Table())
		wantState(t, s, done[0], store.Done)
	})
}

func TestHeartbeatsDistinguishHiddenFromDroppedIndexes(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		view := table(t, db)
		executes(t, db, "CREATE VIEW %s AS SELECT * FROM %s", view, s.Table())
		defer executes(t, db, "DROP VIEW %s", view)
		beat := store.Heartbeat{Application: "app", Node: store.NewOwner(), Number: 1}
		if _, err := over(t, db, view).Heartbeat(within(t, ample), beat); err != nil {
			t.Errorf("through a view: %v", err)
		}
		executes(t, db, "ALTER TABLE %s DROP PRIMARY KEY", s.Table())
		_, err := s.Heartbeat(within(t, ample), beat)
		wantMentions(t, err, "unique key")
	})
}

// Each change is tried on the servers that know its syntax.
func TestCheckKnowsTheIndexesOfNewerServers(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		for change, problem := range map[string]string{
			addSurrogate + " INVISIBLE":          "uk_key is invisible",
			addSurrogate + " IGNORED":            "uk_key is invisible",
			"ADD KEY (status) INVISIBLE":         "",
			"ADD KEY (status) IGNORED":           "",
			"ADD KEY ((expire_time DIV 1000))":   "",
			"ADD UNIQUE KEY ((expire_time + 1))": "could make two records collide",
		} {
			t.Run(change, func(t *testing.T) {
				s := migrated(t, db, mysqlstore.Options{})
				_, err := db.Exec("ALTER TABLE " + s.Table() + " " + change)
				if err != nil {
					wantMentions(t, err, "1064")
					return
				}
				wantRepairable(t, db, s, problem)
				listed(t, s, store.Query{Status: store.StatusDead, Limit: 1})
			})
		}
		const generate = "sql_generate_invisible_primary_key"
		if db.QueryRow("SELECT @@"+generate).Scan(new(int)) != nil {
			return
		}
		db = pool(t, address, generate+"=1&show_gipk_in_create_table_and_information_schema=0")
		s, err := mysqlstore.NewJavaCompatible(db, mysqlstore.Options{Table: table(t, db)})
		if err != nil {
			t.Fatal(err)
		}
		wantRepairable(t, db, s, "it is missing")
		besideATransaction(t, s, "a generated primary key", true)
	})
}

// BenchmarkSurrogatePrimaryKey has the unit x-plain: the rate of a table with an AUTO_INCREMENT primary key, divided by
// that of the plain table. Both have 100,000 rows at the start.
func BenchmarkSurrogatePrimaryKey(b *testing.B) {
	db := pool(b, testserver.SharedSQL(b), "")
	stores := []*mysqlstore.Store{migrated(b, db, mysqlstore.Options{}), altered(b, db, addSurrogate)}
	for _, s := range stores {
		together(2, 100, func() { claimsAll(b, s, requests(newKeys(1000))) })
	}
	var calls atomic.Int64
	transactions := func(duplicatesInFive int64) func(testing.TB, *mysqlstore.Store) {
		return func(t testing.TB, s *mysqlstore.Store) {
			k := newKey()
			n := calls.Add(1)
			if n%5 < duplicatesInFive {
				k.ID = fmt.Sprint(n % 100)
			}
			if _, err := emptyTransaction(t, s, k); err != nil {
				t.Error(err)
			}
		}
	}
	for _, c := range []struct {
		name  string
		calls int
		call  func(testing.TB, *mysqlstore.Store)
	}{
		{"single", 300, claimThenComplete}, {"batches", 24, batchOf32},
		{"transactions", 200, transactions(0)}, {"transactions with duplicates", 200, transactions(1)},
	} {
		b.Run(c.name, func(b *testing.B) {
			seconds := func(s *mysqlstore.Store) float64 {
				start := time.Now()
				together(12, c.calls, func() { c.call(b, s) })
				return time.Since(start).Seconds()
			}
			var ratios []float64
			for b.Loop() {
				ratios = append(ratios, seconds(stores[0])/seconds(stores[1]))
			}
			b.ReportMetric(median(ratios), "x-plain")
		})
	}
}

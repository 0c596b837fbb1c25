package mysqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// hookedConnector calls a hook before each statement that returns no rows. If the hook fails, the statement fails.
type hookedConnector struct {
	driver.Connector
	before func(ctx context.Context, statement string) error
}

func (c hookedConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return hookedConn{conn.(mysqlConn), c.before}, nil
}

type hookedConn struct {
	mysqlConn
	before func(ctx context.Context, statement string) error
}

func (c hookedConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	if err := c.before(ctx, query); err != nil {
		return nil, err
	}
	return c.mysqlConn.ExecContext(ctx, query, args)
}

// The driver sends nothing then, and the connection remains usable. The next transaction must not commit what is still
// open on it.
func TestCancelJustBeforeCommitLeavesNoOpenTransaction(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		for name, wrap := range map[string]func(driver.Connector) driver.Connector{
			"as it is": func(c driver.Connector) driver.Connector { return c },
			"wrapped":  func(c driver.Connector) driver.Connector { return plainConnector{c} },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				ctx, cancel := context.WithCancel(context.Background())
				late := hookedConnector{connectorTo(t, address, ""), func(_ context.Context, statement string) error {
					if statement == "COMMIT" {
						cancel()
					}
					return nil
				}}
				b := shopOver(t, address, wrap(mysqlstore.Connector(late)))
				k := newKey()
				b.through.SetMaxOpenConns(1)
				_, err := b.s.Transact(ctx, store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}, b.sell(k))
				fails(t, "transact", err, store.MaybeApplied) // The driver does not say that it has sent nothing.
				b.awaitEnd(k)
				b.sold(k, 0)
				b.wantTxState(k, store.Claimed)
				b.sold(k, 1)
			})
		}
	})
}

// callsOf are the ways to call what handles its errors itself.
var callsOf = map[string]func(ctx context.Context, tx *sql.Tx, call string) error{
	"a text": func(ctx context.Context, tx *sql.Tx, call string) error {
		_, err := tx.ExecContext(ctx, call)
		return err
	},
	"a query": func(ctx context.Context, tx *sql.Tx, call string) error { return drained(tx.QueryContext(ctx, call)) },
	"a prepared statement": func(ctx context.Context, tx *sql.Tx, call string) error {
		stmt, err := tx.PrepareContext(ctx, call)
		if err != nil {
			return err
		}
		_, err = stmt.ExecContext(ctx)
		return err
	},
	"a prepared query": func(ctx context.Context, tx *sql.Tx, call string) error {
		stmt, err := tx.PrepareContext(ctx, call)
		if err != nil {
			return err
		}
		return drained(stmt.QueryContext(ctx))
	},
}

// drained reads all the results of a query.
func drained(rows *sql.Rows, err error) error {
	if err != nil {
		return err
	}
	defer rows.Close() // Err has what matters
	for more := true; more; more = rows.NextResultSet() {
		for rows.Next() {
			continue
		}
	}
	return rows.Err()
}

// A procedure may handle errors, too, and then nobody hears of them.
func TestDeadlockSwallowedByProcedureIsNotCommitted(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		for name, calls := range callsOf {
			t.Run("called by "+name, func(t *testing.T) {
				t.Parallel()
				b := newShop(t, address, connectorTo(t, address, ""))
				k := newKey()
				b.stock = b.newStock()
				procedure := b.stock + "_p"
				executes(t, b.db, "CREATE PROCEDURE %s() BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;"+
					" UPDATE %s SET n = n + 1 WHERE id = 2; END", procedure, b.stock)
				t.Cleanup(func() { drop(t, b.db, "PROCEDURE "+procedure) })
				_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, _ int) error {
					b.victim(ctx, tx, func(ctx context.Context, tx *sql.Tx, _ string) error {
						return calls(ctx, tx, "CALL "+procedure+"()")
					}, 0)
					return nil
				})
				fails(t, "transact", err, store.NotApplied)
				b.wantTxState(k, store.Claimed)
			})
		}
	})
}

func TestDeadlockSwallowedByBlockIsNotCommitted(t *testing.T) {
	t.Parallel()
	address := testserver.Shared(t, "DEDUP_TEST_MARIADB")
	b := newShop(t, address, connectorTo(t, address, ""))
	k := newKey()
	_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, _ int) error {
		b.victim(ctx, tx, func(ctx context.Context, tx *sql.Tx, table string) error {
			_, err := tx.ExecContext(ctx, "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;"+
				" UPDATE "+table+" SET n = n + 1 WHERE id = 2; END")
			return err
		}, 0)
		return nil
	})
	fails(t, "transact", err, store.NotApplied)
	b.wantTxState(k, store.Claimed)
}

// The second result fails: a caller that reads it gets the error; otherwise Close does.
func TestADeadlockInALaterResultIsNotCommitted(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, read := range map[string]func(*sql.Rows) error{
			"looked for":     func(rows *sql.Rows) error { return drained(rows, nil) },
			"not looked for": func(rows *sql.Rows) error { return rows.Close() },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				b := newShop(t, address, connectorTo(t, address, "multiStatements=true"))
				k := newKey()
				_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
					b.deadlock(ctx, tx, func(ctx context.Context, tx *sql.Tx, table string) error {
						rows, err := tx.QueryContext(ctx, "SELECT 1; UPDATE "+table+" SET n = n + 1 WHERE id = 2")
						if err != nil {
							return err
						}
						return read(rows)
					})
					if err := b.sell(k)(ctx, tx, attempt); err == nil {
						t.Error("a statement after the deadlock is not rejected")
					}
					return nil
				})
				fails(t, "transact", err, store.NotApplied)
				b.sold(k, 0)
			})
		}
	})
}

// The check would cost a round trip.
func TestATransactionWithoutAFailureIsNotCheckedBeforeCommit(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		var looks atomic.Int32
		b := newShop(t, address, watched(t, address, "SELECT 1 FROM `", func() { looks.Add(1) }))
		k := newKey()
		_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
			// With arguments, the driver asks package sql to prepare the statement. The rows are read to the end.
			return errors.Join(b.sell(k)(ctx, tx, attempt), drained(tx.QueryContext(ctx, "SELECT * FROM "+b.sales)))
		})
		if err != nil || looks.Load() != 0 {
			t.Errorf("got %v and %d looks, want none", err, looks.Load())
		}
	})
}

// plainConnector wraps what Connector returns, as tracers do, in connections that
// have no more than they must.
type plainConnector struct{ driver.Connector }

func (c plainConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	full := conn.(mysqlConn)
	return struct {
		driver.Conn
		driver.ConnBeginTx
		driver.ConnPrepareContext
		driver.ExecerContext
		driver.QueryerContext
	}{full, full, full, full, full}, nil
}

// Without a call of ResetSession nothing may be left of a transaction, either.
func TestRejectedTransactionReleasesItsConnection(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, wrap := range map[string]func(driver.Connector) driver.Connector{
			"as it is": func(c driver.Connector) driver.Connector { return c },
			"wrapped":  func(c driver.Connector) driver.Connector { return plainConnector{c} },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				b := shopOver(t, address, wrap(mysqlstore.Connector(connectorTo(t, address, ""))))
				k := newKey()
				b.through.SetMaxOpenConns(1)
				_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
					b.deadlock(ctx, tx, lastOnes["a text"])
					if err := b.sell(k)(ctx, tx, attempt); err == nil {
						t.Error("a statement after the deadlock is not rejected")
					}
					return nil
				})
				fails(t, "transact", err, store.NotApplied)
				executes(t, b.through, "UPDATE %s SET what = what", b.sales)
				tx, err := b.through.BeginTx(within(t, ample), nil)
				if err != nil {
					t.Fatal(err)
				}
				if err := errors.Join(b.sell(k)(within(t, ample), tx, 1), tx.Commit()); err != nil {
					t.Errorf("a transaction of somebody else: %v", err)
				}
				b.sold(k, 1)
				b.wantTxState(k, store.Claimed)
			})
		}
	})
}

// With snapshot isolation, MariaDB also rolls back a transaction that writes a row which has changed since its first
// read. All transactions here use one connection, so a setting that we left behind would show.
func TestTransactionRolledBackByChangedRowIsNotCommitted(t *testing.T) {
	t.Parallel()
	address := testserver.Shared(t, "DEDUP_TEST_MARIADB")
	b := newShop(t, address, connectorTo(t, address, "innodb_snapshot_isolation=1"))
	b.through.SetMaxOpenConns(1)
	stock := b.newStock()
	executes(t, b.db, "CREATE FUNCTION %s() RETURNS INT BEGIN UPDATE %[1]s SET n = n + 1; RETURN 0; END", stock)
	t.Cleanup(func() { drop(t, b.db, "FUNCTION "+stock) })
	if err := b.deliver(newKey(), b.sellStep(newKey(), nil)); err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string]uint16{
		"UPDATE {t} SET n = n + 1":             1020,
		"INSERT IGNORE INTO {t} VALUES (1, 0)": 1020,
		"SELECT n FROM {t} FOR UPDATE":         1020,
		"DO {t}()":                             0, // The error becomes a warning.
	} {
		for kind, transact := range b.kindsOfTransactions(t.Context()) {
			if kind == "batch" && want == 0 { // A batch rejects DO.
				continue
			}
			k := newKey()
			err := transact(k, func(ctx context.Context, tx *sql.Tx) error {
				if err := errors.Join(b.sell(k)(ctx, tx, 0), drained(tx.QueryContext(ctx, "SELECT n FROM "+stock))); err != nil {
					t.Error(err)
				}
				executes(t, b.db, "UPDATE %s SET n = n + 7", stock)
				if err := drained(tx.QueryContext(ctx, strings.ReplaceAll(query, "{t}", stock))); serverError(err) != want {
					t.Errorf("%s, %s: got %v, want error %d", kind, query, err, want)
				}
				if err := b.sell(k)(ctx, tx, 0); err == nil {
					t.Errorf("%s, %s: a statement after that is not rejected", kind, query)
				}
				return nil
			})
			fails(t, kind, err, store.NotApplied)
			b.sold(k, 0)
			if kind != "step" {
				b.wantTxState(k, store.Claimed)
			}
		}
	}
}

// kindsOfTransactions returns the ways to run do in a transaction that writes the record of a key.
func (b *shop) kindsOfTransactions(ctx context.Context) map[string]func(store.Key, func(context.Context, *sql.Tx) error) error {
	return map[string]func(store.Key, func(context.Context, *sql.Tx) error) error{
		"handler": func(k store.Key, do func(context.Context, *sql.Tx) error) error {
			return errorOf(b.s.Transact(ctx, txRequests([]store.Key{k})[0], func(ctx context.Context, tx *sql.Tx, _ int) error {
				return do(ctx, tx)
			}))
		},
		"batch": func(k store.Key, do func(context.Context, *sql.Tx) error) error {
			return errorOf(b.s.TransactBatch(ctx, txRequests([]store.Key{k}), func(ctx context.Context, tx *sql.Tx, _ []int) error {
				return do(ctx, tx)
			}))
		},
		"step": func(k store.Key, do func(context.Context, *sql.Tx) error) error {
			c := request(k, store.NewOwner())
			claims(b.t, b.s, c, 1)
			return b.s.TransactStep(ctx, k, c.Owner, func(ctx context.Context, tx *sql.Tx) (store.Steps, error) {
				return store.NewSteps(1, ""), do(ctx, tx)
			})
		},
	}
}

// A statement of the pool stays prepared on its connections, transaction after
// transaction.
func TestAStatementThatIsOlderThanItsTransactionIsWatched(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		k := newKey()
		b.through.SetMaxOpenConns(1)
		b.stock = b.newStock()
		old, err := b.through.PrepareContext(within(t, ample), "UPDATE "+b.stock+" SET n = n + 1 WHERE id = 2")
		if err != nil {
			t.Fatal(err)
		}
		_, err = b.transact(k, func(ctx context.Context, tx *sql.Tx, _ int) error {
			b.deadlock(ctx, tx, func(ctx context.Context, tx *sql.Tx, _ string) error {
				_, err := tx.StmtContext(ctx, old).ExecContext(ctx)
				return err
			})
			return nil
		})
		fails(t, "transact", err, store.NotApplied)
		b.wantTxState(k, store.Claimed)
	})
}

// By the token of the record others find out how a transaction has ended.
func TestCommittedRecordHasTransactionOwnerID(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		for name, open := range map[string]func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error){
			"native": mysqlstore.New, "beside the original": mysqlstore.NewJavaCompatible,
		} {
			db := pool(t, address, "")
			s, err := open(db, mysqlstore.Options{Table: table(t, db)})
			if err == nil {
				err = s.Migrate(within(t, ample))
			}
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			expired := newKey()
			fresh := newKey()
			before := store.NewOwner()
			claims(t, s, request(expired, before), 1)
			releases(t, s, expired, before)
			for _, k := range []store.Key{expired, fresh} {
				r := store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}
				_, err := s.Transact(within(t, ample), r, func(ctx context.Context, _ *sql.Tx, _ int) error {
					if record, err := s.Get(ctx, k); err == nil && record.Status == store.StatusDone {
						t.Errorf("%s: got %+v before the commit", name, record)
					}
					return nil
				})
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				// A consumer that comes late with the same key changes nothing of it.
				completes(t, s, k, before, 2*time.Hour, store.CompletedByOther)
				record, err := s.Get(within(t, ample), k)
				if err != nil || record.Status != store.StatusDone || record.Owner != r.Owner {
					t.Errorf("%s: got %+v, %v, want it done by %v", name, record, err, r.Owner)
				}
			}
		}
	})
}

// closing is a connector that a pool must close.
type closing struct {
	driver.Connector
	err error
}

func (c closing) Close() error { return c.err }

func TestAPoolClosesTheConnectorThatIsWrapped(t *testing.T) {
	t.Parallel()
	failure := errors.New("out of order")
	if err := sql.OpenDB(mysqlstore.Connector(closing{err: failure})).Close(); !errors.Is(err, failure) {
		t.Errorf("got %v, want its error", err)
	}
}

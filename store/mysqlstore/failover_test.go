package mysqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// eachCall has every kind of call. Each returns nil only if the responding server has the two claims in held and the
// done record for done.
func eachCall(s *mysqlstore.Store, held []store.Claim, done store.Key) map[string]func(context.Context) error {
	one := contract.Single(s)
	k := held[0].Key
	token := held[0].Owner
	note := store.Metadata{Group: "board", Name: k.ID, Text: "text", Retention: time.Hour}
	steps := store.NewSteps(1, "")
	want := func(ok bool, err error) error {
		if err == nil && !ok {
			return errors.New("the response is from a server without the latest records")
		}
		return err
	}
	return map[string]func(context.Context) error{
		"claim": func(ctx context.Context) error {
			v, err := one.Claim(ctx, request(done, store.NewOwner()))
			return want(v.State == store.Done, err)
		},
		"claim of a batch": func(ctx context.Context) error {
			all := claimMany(ctx, s, requests([]store.Key{done, k}))
			return want(all[0].Result.State == store.Done && all[1].Result.State == store.Busy, all[0].Err)
		},
		"complete": func(ctx context.Context) error {
			c, err := one.Complete(ctx, k, token, time.Hour)
			return want(c == store.Completed, err)
		},
		"renew of a batch": func(ctx context.Context) error {
			all := renewals(append(requests(newKeys(1)), held...))
			s.Renew(ctx, all)
			return all[1].Err
		},
		"release of a batch": func(ctx context.Context) error {
			return settleMany(ctx, s, []store.Settlement{
				{Key: k, Owner: token, End: store.Release}, {Key: held[1].Key, Owner: held[1].Owner, End: store.Release},
			})[0].Err
		},
		"dead letter": func(ctx context.Context) error { return one.DeadLetter(ctx, k, token, time.Hour) },
		"fence":       func(ctx context.Context) error { _, err := s.FencingToken(ctx, k, token); return err },
		"save steps": func(ctx context.Context) error { // The second save changes nothing, so it reads the record.
			return errors.Join(s.SaveSteps(ctx, k, token, steps), s.SaveSteps(ctx, k, token, steps))
		},
		"load steps":    func(ctx context.Context) error { _, err := s.LoadSteps(ctx, k, token); return err },
		"transact step": func(ctx context.Context) error { return s.TransactStep(ctx, k, token, savesTx(steps)) },
		"forget":        func(ctx context.Context) error { return s.Forget(ctx, done) },
		"get":           func(ctx context.Context) error { _, err := s.Get(ctx, done); return err },
		"know": func(ctx context.Context) error {
			questions := []store.DoneQuery{{Key: done}}
			s.LookUp(ctx, questions)
			return want(questions[0].ExpiresIn > 0, questions[0].Err)
		},
		"scan": func(ctx context.Context) error {
			page, err := s.Scan(ctx, store.Query{Limit: 10})
			return want(len(page.Records) > 0, err)
		},
		"post":     func(ctx context.Context) error { return s.PutMetadata(ctx, []store.Metadata{note}) },
		"metadata": func(ctx context.Context) error { _, err := s.GetMetadata(ctx, []string{note.Group}); return err },
		"heartbeat": func(ctx context.Context) error {
			_, err := s.Heartbeat(ctx, store.Heartbeat{Application: "app", Node: token, Number: 1})
			return err
		},
		"sweep":   func(ctx context.Context) error { _, err := s.Sweep(ctx, "", 10); return err },
		"check":   s.Check,
		"migrate": s.Migrate,
		"transact": func(ctx context.Context) error {
			r := store.TxRequest{Key: done, Owner: store.NewOwner(), Retention: time.Hour}
			v, err := s.Transact(ctx, r, func(context.Context, *sql.Tx, int) error { return nil })
			return want(v.State == store.Done, err)
		},
	}
}

// withRecords creates the records that eachCall needs.
func withRecords(t *testing.T, s *mysqlstore.Store) (held []store.Claim, done store.Key) {
	t.Helper()
	held = requests(newKeys(2))
	done = newKey()
	claimsAll(t, s, held)
	completes(t, s, done, store.NewOwner(), time.Hour, store.Recreated)
	return held, done
}

// failover is an old primary, a new one, and a user who may write on both.
type failover struct {
	old, next         *sql.DB // as root
	oldAddr, nextAddr string
	table, user       string
}

func newFailover(t *testing.T, server *testserver.SQLServer) *failover {
	f := &failover{oldAddr: server.Addr(), user: "r" + store.NewOwner().String()[:12]}
	f.nextAddr = testserver.SharedSQL(t)
	f.old = pool(t, f.oldAddr, "")
	f.next = pool(t, f.nextAddr, "")
	f.table = table(t, f.next)
	for _, db := range []*sql.DB{f.old, f.next} {
		migrated(t, db, mysqlstore.Options{Table: f.table})
		executes(t, db, "CREATE USER '%s'@'127.0.0.1'", f.user)
		t.Cleanup(func() { executes(t, db, "DROP USER '%s'@'127.0.0.1'", f.user) })
		executes(t, db, "GRANT SELECT, INSERT, UPDATE, DELETE ON dedup.* TO '%s'@'127.0.0.1'", f.user)
	}
	return f
}

// pool has eight idle connections to the address first. Later connections go to the new primary.
func (f *failover) pool(t *testing.T, user, first string) *sql.DB {
	var primary atomic.Value
	primary.Store(first)
	c := mysql.NewConfig()
	c.User = user
	c.Net = "tcp"
	c.Addr = "primary:3306"
	c.DBName = "dedup"
	c.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, primary.Load().(string))
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	db := poolOver(t, mysqlstore.Connector(connector))
	onEachConnection(t, db, "DO 0")
	primary.Store(f.nextAddr)
	return db
}

func onEachConnection(t *testing.T, db *sql.DB, statement string) {
	for range 8 {
		conn, err := db.Conn(within(t, ample))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.ExecContext(within(t, ample), statement); err != nil {
			t.Fatal(err)
		}
	}
}

func (f *failover) demote(t *testing.T) {
	executes(t, f.old, "SET GLOBAL read_only = 1")
	t.Cleanup(func() { executes(t, f.old, "SET GLOBAL read_only = 0") })
}

// recovers makes the named calls, or all, each over a pool of its own from broken. The first try may
// fail after patience, but must not return the old primary's response. The second must succeed.
func (f *failover) recovers(t *testing.T, patience time.Duration, broken func(*testing.T) *sql.DB, names ...string) {
	if len(names) == 0 {
		for name := range eachCall(nil, requests(newKeys(2)), newKey()) {
			names = append(names, name)
		}
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			held, done := withRecords(t, over(t, f.next, f.table))
			db := broken(t)
			s := over(t, db, f.table)
			call := eachCall(s, held, done)[name]
			err := call(within(t, patience))
			_, failed := errors.AsType[*store.Error](err)
			if err != nil && !failed && len(problems(err)) == 0 {
				t.Fatalf("first try: %v", err)
			}
			if err != nil {
				_ = s.Wait(within(t, ample)) // the second try shows what is left
				err = call(within(t, ample))
			}
			if err != nil {
				t.Fatalf("second try: %v", err)
			}
			if n := db.Stats().OpenConnections; n >= 8 {
				t.Errorf("the pool still has %d connections", n)
			}
		})
	}
}

// failedOver leaves the connections to the server open and useless, in one way after the other.
func failedOver(t *testing.T, server *testserver.SQLServer) {
	f := newFailover(t, server)
	t.Run("read_only", func(t *testing.T) {
		f.demote(t)
		f.recovers(t, ample, func(t *testing.T) *sql.DB { return f.pool(t, f.user, f.oldAddr) })
	})
	t.Run("read_only, and the user may write anyway", func(t *testing.T) {
		f.demote(t)
		f.recovers(t, ample, func(t *testing.T) *sql.DB { return f.pool(t, "root", f.oldAddr) },
			"heartbeat", "get", "scan", "check", "load steps")
	})
	t.Run("read_only, and there is no new primary", func(t *testing.T) {
		s := over(t, opened(t, f.user+"@tcp("+f.oldAddr+")/dedup"), f.table)
		f.demote(t)
		everyStep(t, s, store.NotApplied, "read")
		for _, err := range []error{s.Check(within(t, ample)), s.Migrate(within(t, ample))} {
			if found := problems(err); len(found) != 1 || found[0].Field != "read_only" {
				t.Errorf("got %v, want a problem about read_only", err)
			}
		}
	})
	for _, statement := range []string{"SET SESSION TRANSACTION READ ONLY", "USE information_schema"} {
		t.Run(statement, func(t *testing.T) {
			f.recovers(t, ample, func(t *testing.T) *sql.DB {
				db := f.pool(t, f.user, f.nextAddr)
				onEachConnection(t, db, statement)
				return db
			}, "claim", "transact", "heartbeat")
		})
	}
	t.Run("silent", func(t *testing.T) {
		f.recovers(t, 100*time.Millisecond, func(t *testing.T) *sql.DB {
			proxy := testserver.NewProxy(t, f.oldAddr)
			defer proxy.BlackHole(true)
			return f.pool(t, f.user, proxy.Addr())
		}, "claim", "claim of a batch", "transact", "get", "heartbeat")
	})
	for _, statement := range []string{"DELETE FROM " + f.table + " WHERE topic = 'none'", "DO 0"} {
		t.Run(fmt.Sprintf("in a transaction before %.6s", statement), func(t *testing.T) { f.interrupts(t, statement) })
	}
}

// interrupts demotes the server during a callback, so that its statement or the commit is rejected.
func (f *failover) interrupts(t *testing.T, statement string) {
	s := over(t, f.pool(t, f.user, f.oldAddr), f.table)
	r := store.TxRequest{Key: newKey(), Owner: store.NewOwner(), Retention: time.Hour}
	var own error
	_, err := s.Transact(within(t, ample), r, func(ctx context.Context, tx *sql.Tx, _ int) error {
		f.demote(t)
		_, own = tx.ExecContext(ctx, statement)
		return own
	})
	if err == nil || (own != nil && err != own) || (own == nil && store.ErrorClassOf(err) != store.NotApplied) {
		t.Fatalf("got %v, want the callback's error or not applied", err)
	}
	r.Owner = store.NewOwner()
	v, err := s.Transact(within(t, ample), r, func(context.Context, *sql.Tx, int) error { return nil })
	if err != nil || v.State != store.Claimed {
		t.Fatalf("the next transaction: got %v, %v, want claimed", v.State, err)
	}
	wantState(t, over(t, f.next, f.table), r.Key, store.Done)
}

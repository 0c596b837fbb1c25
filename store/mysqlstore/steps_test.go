package mysqlstore_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// deliver runs a handler through a guard over the shop's store.
func (b *shop) deliver(k store.Key, handler func(context.Context) error) error {
	g, err := dedup.New(b.s, dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: ample})
	if err != nil {
		return err
	}
	_, err = g.Do(within(b.t, ample), k, dedup.Policy{Lease: 5 * ample}, handler)
	return err
}

// sellStep is a handler with one StepTx, which sells k and then calls then.
func (b *shop) sellStep(k store.Key, then func(context.Context, *sql.Tx) error) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := dedup.StepTx(ctx, "sell", func(ctx context.Context, tx *sql.Tx) (int, error) {
			if err := b.sell(k)(ctx, tx, 0); err != nil || then == nil {
				return 1, err
			}
			return 1, then(ctx, tx)
		})
		return err
	}
}

// savesTx is a callback of TransactStep that only returns the steps.
func savesTx(steps store.Steps) func(context.Context, *sql.Tx) (store.Steps, error) {
	return func(context.Context, *sql.Tx) (store.Steps, error) { return steps, nil }
}

// Each case disturbs the first attempt of a StepTx. The handler then fails in any case, and the key is delivered again.
func TestAStepTxIsNeverCommittedTwice(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		proxy := testserver.NewProxy(t, address)
		var beforeCommit atomic.Pointer[func()]
		b := newShop(t, address, hookedConnector{connectorTo(t, proxy.Addr(), ""),
			func(_ context.Context, statement string) error {
				if statement == "COMMIT" && beforeCommit.Load() != nil {
					(*beforeCommit.Swap(nil))()
				}
				return nil
			}})
		b.through.SetMaxOpenConns(1)
		b.stock = b.newStock()
		created := table(t, b.db)
		var k store.Key
		var cancel func()
		const (
			saved  = "saved"
			undone = "undone"
		)
		for _, c := range []struct {
			name string
			then func(ctx context.Context, tx *sql.Tx) error
			want string
			sold int64 // after the first attempt
		}{
			{"nothing", nil, saved, 1},
			{"an error", func(context.Context, *sql.Tx) error { return errHandler }, undone, 0},
			{"a panic", func(context.Context, *sql.Tx) error { panic("out") }, undone, 0},
			{"Goexit", func(context.Context, *sql.Tx) error { runtime.Goexit(); return nil }, undone, 0},
			{"an ended context", func(context.Context, *sql.Tx) error { cancel(); return nil }, undone, 0},
			{"a context that ends at COMMIT", func(context.Context, *sql.Tx) error {
				beforeCommit.Store(&cancel)
				return nil
			}, undone, 0},
			{"a cut connection", func(context.Context, *sql.Tx) error { proxy.Cut(); return nil }, undone, 0},
			{"a lost reply to COMMIT", func(context.Context, *sql.Tx) error {
				cut := func() { proxy.CutReplies(1) }
				beforeCommit.Store(&cut)
				return nil
			}, saved, 1},
			{"a takeover", func(ctx context.Context, _ *sql.Tx) error {
				_, err := b.db.ExecContext(ctx, "UPDATE "+b.s.Table()+" SET owner = 'other', status = 'RELEASED' WHERE "+b.s.Where(k))
				return err
			}, undone, 0},
			{"a returned deadlock", func(ctx context.Context, tx *sql.Tx) error {
				b.deadlock(ctx, tx, lastOnes["a text"])
				return errHandler
			}, undone, 0},
			{"a hidden deadlock", func(ctx context.Context, tx *sql.Tx) error {
				b.deadlock(ctx, tx, lastOnes["a text"])
				return nil
			}, undone, 0},
			{"a write after a hidden deadlock", func(ctx context.Context, tx *sql.Tx) error {
				b.deadlock(ctx, tx, lastOnes["a text"])
				_ = b.sell(k)(ctx, tx, 0)            // The Connector rejects it.
				_, _ = tx.ExecContext(ctx, "COMMIT") // MySQL 5.6 does not commit it on its own.
				return nil
			}, undone, 0},
			{"Commit", func(_ context.Context, tx *sql.Tx) error { _ = tx.Commit(); return nil }, undone, 0},
			{"Rollback", func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() }, undone, 0},
			{"CREATE TABLE", func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "CREATE TABLE "+created+" (id INT) ENGINE=InnoDB")
				return err
			}, undone, 0},
			{"Commit and an error", func(_ context.Context, tx *sql.Tx) error { _ = tx.Commit(); return errHandler }, undone, 0},
		} {
			t.Run(c.name, func(t *testing.T) {
				b.t = t
				k = newKey()
				first := errHandler
				ended := make(chan struct{})
				go func() { // Goexit ends this goroutine.
					defer close(ended)
					_ = b.deliver(k, func(ctx context.Context) error {
						ctx, cancel = context.WithCancel(ctx)
						defer cancel()
						first = b.sellStep(k, c.then)(ctx)
						return errHandler
					})
				}()
				<-ended
				if (first == nil) != (c.want == saved) || beforeCommit.Load() != nil {
					t.Errorf("first attempt: got %v, want the step %s", first, c.want)
				}
				b.sold(k, c.sold)
				if err := b.deliver(k, b.sellStep(k, nil)); err != nil {
					t.Errorf("got %v and then %v, want the step %s", first, err, c.want)
				}
				b.sold(k, 1)
			})
		}
	})
}

func TestAStepTxThatHidesALockWaitTimeoutIsRolledBack(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, "innodb_lock_wait_timeout=1"))
		k := newKey()
		stock := b.newStock()
		rival, err := b.db.BeginTx(within(t, ample), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer rival.Rollback() // it is not about the rival
		if err := lastOnes["a text"](within(t, ample), rival, stock); err != nil {
			t.Fatal(err)
		}
		err = b.deliver(k, b.sellStep(k, func(ctx context.Context, tx *sql.Tx) error {
			_ = lastOnes["a text"](ctx, tx, stock) // This is the hidden timeout.
			return nil
		}))
		wantErrorText(t, err, "return statement errors from the handler")
		b.sold(k, 0)
	})
}

// The snapshot of the transaction is older than the change of its record. MariaDB's snapshot isolation must not apply to
// our statements, but must stay on for the step's.
func TestTheRecordMayChangeDuringAStepTx(t *testing.T) {
	onSQL(t, func(t *testing.T, address string) {
		const on = "innodb_snapshot_isolation=1"
		cases := []struct{ params, first string }{{}}
		if !testserver.IsMySQL() {
			cases = append(cases, []struct{ params, first string }{
				{params: "innodb_snapshot_isolation=0"},
				{params: "innodb_snapshot_isolation=0", first: "SET SESSION " + on},
				{params: on},
				{params: on + "&binlog_format=STATEMENT"},
				{params: on + "&tx_isolation=%27READ-COMMITTED%27"},
				{params: on + "&tx_isolation=%27SERIALIZABLE%27"},
			}...)
		}
		for _, c := range cases {
			b := newShop(t, address, connectorTo(t, address, c.params))
			step := func(claim store.Claim, change func(context.Context) error) error {
				claims(t, b.s, claim, 1)
				return b.s.TransactStep(within(t, ample), claim.Key, claim.Owner, func(ctx context.Context, tx *sql.Tx) (store.Steps, error) {
					_, err := tx.ExecContext(ctx, cmp.Or(c.first, "SELECT 1"))
					err = errors.Join(err, drained(tx.QueryContext(ctx, "SELECT * FROM "+b.sales)), b.sell(claim.Key)(ctx, tx, 0))
					time.Sleep(2 * time.Millisecond) // so that a renewal changes the row
					return store.NewSteps(1, ""), errors.Join(err, change(ctx))
				})
			}
			renewed := request(newKey(), store.NewOwner())
			if err := step(renewed, func(ctx context.Context) error {
				return contract.Single(b.s).Renew(ctx, renewed.Key, renewed.Owner)
			}); err != nil {
				t.Errorf("%+v: got %v after a renewal, want no error", c, err)
			}
			b.sold(renewed.Key, 1)
			lost := request(newKey(), store.NewOwner())
			if err := step(lost, func(context.Context) error {
				executes(t, b.db, "UPDATE %s SET owner = 'other' WHERE %s", b.s.Table(), b.s.Where(lost.Key))
				return nil
			}); !errors.Is(err, store.ErrNotOwner) {
				t.Errorf("%+v: got %v after a takeover, want ErrNotOwner", c, err)
			}
			b.sold(lost.Key, 0)
		}
	})
}

func TestALoadWaitsForATransactionThatHasSavedSteps(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		var b *shop
		c := request(newKey(), store.NewOwner())
		steps := store.NewSteps(1, "sold")
		b = newShop(t, address, watched(t, address, "COMMIT", func() {
			if got, err := b.s.LoadSteps(within(t, ample), c.Key, c.Owner); serverError(err) != 1205 {
				t.Errorf("before the commit: got %q, %v, want a lock wait timeout", got, err)
			}
		}))
		claims(t, b.s, c, 1)
		if err := b.s.TransactStep(within(t, ample), c.Key, c.Owner, savesTx(steps)); err != nil {
			t.Error(err)
		}
	})
}

// The record then no longer shows whether the commit happened.
func TestStepCommitReplyLostBeforeTakeoverMayBeApplied(t *testing.T) {
	onOneServer(t, func(t *testing.T, address string) {
		proxy := testserver.NewProxy(t, address)
		var b *shop
		var committed bool
		b = newShop(t, address, hookedConnector{connectorTo(t, proxy.Addr(), ""),
			func(_ context.Context, statement string) error {
				if statement == "COMMIT" {
					committed = true
					proxy.CutReplies(1)
				} else if committed && statement == "START TRANSACTION READ WRITE" {
					executes(t, b.db, "UPDATE %s SET owner = 'other'", b.s.Table())
				}
				return nil
			}})
		c := request(newKey(), store.NewOwner())
		claims(t, b.s, c, 1)
		fails(t, "step", b.s.TransactStep(within(t, ample), c.Key, c.Owner, savesTx(store.NewSteps(1, ""))), store.MaybeApplied)
	})
}

// sharesSaves sends saves of all kinds in one batch: new, repeated, delayed, and of an earlier owner.
func sharesSaves(t *testing.T, s *mysqlstore.Store) {
	ctx := within(t, ample)
	cs := requests(newKeys(2))
	claimsAll(t, s, cs)
	a := cs[0]
	b := cs[1]
	stale := request(cs[1].Key, store.NewOwner())
	one := store.NewSteps(1, "\xff'\\")
	two := store.NewSteps(2, "\x00")
	three := store.NewSteps(3, "")
	for _, batch := range []struct {
		claims []store.Claim
		steps  []store.Steps
		want   []error
	}{
		{[]store.Claim{a, b}, []store.Steps{one, one}, []error{nil, nil}},
		{[]store.Claim{a}, []store.Steps{one}, []error{nil}},
		{[]store.Claim{a, stale, b}, []store.Steps{one, three, two}, []error{nil, store.ErrNotOwner, nil}},
		{[]store.Claim{a, a, b}, []store.Steps{two, three, one}, []error{store.ErrNotOwner, nil, store.ErrNotOwner}},
	} {
		if got := s.SaveTogether(ctx, batch.claims, batch.steps); !slices.Equal(got, batch.want) {
			t.Errorf("saves of %q: got %v, want %v", batch.steps, got, batch.want)
		}
	}
	for c, want := range map[store.Claim]store.Steps{a: three, b: two} {
		if got, err := s.LoadSteps(ctx, c.Key, c.Owner); err != nil || got != want {
			t.Errorf("load: got %q, %v, want %q", got, err, want)
		}
	}
}

// transactsSteps saves steps in transactions: new, repeated and delayed ones.
func transactsSteps(t *testing.T, s *mysqlstore.Store) {
	c := request(newKey(), store.NewOwner())
	claims(t, s, c, 1)
	for i, want := range []error{nil, nil, store.ErrNotOwner} {
		if err := s.TransactStep(within(t, ample), c.Key, c.Owner, savesTx(store.NewSteps(2-i/2, ""))); err != want {
			t.Errorf("transaction %d: got %v, want %v", i, err, want)
		}
	}
}

// In one statement they would exceed the 4 MiB that MySQL 5.6 accepts by default.
func TestManySavesOfTheLargestSizeFitIntoPackets(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		s := migrated(t, pool(t, address, ""), mysqlstore.Options{})
		cs := requests(newKeys(140))
		claimsAll(t, s, cs)
		steps := slices.Repeat([]store.Steps{store.NewSteps(1, strings.Repeat("\xff", store.MaxSteps-8))}, len(cs))
		if err := errors.Join(s.SaveTogether(within(t, ample), cs, steps)...); err != nil {
			t.Error(err)
		}
	})
}

func TestAKeyThatTheOriginalHasFinishedOrRecreatedHasNoSteps(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		_, db, s := shared(t, address, time.Millisecond)
		ctx := within(t, ample)
		o := newOriginal(db)
		cs := requests(newKeys(2))
		sharesSaves(t, s)
		transactsSteps(t, s)
		claimsAll(t, s, cs)
		if err := errors.Join(s.SaveTogether(ctx, cs, []store.Steps{store.NewSteps(1, "a"), store.NewSteps(1, "b")})...); err != nil {
			t.Fatal(err)
		}
		o.mustSucceed(t, cs[0].Key)
		o.mustFail(t, cs[1].Key)
		if _, err := o.meets(ctx, cs[1].Key); err != nil {
			t.Fatal(err)
		}
		for _, c := range cs {
			r, err := s.Get(ctx, c.Key)
			_, errLoad := s.LoadSteps(ctx, c.Key, c.Owner)
			if err != nil || r.Steps != "" || errLoad != store.ErrNotOwner {
				t.Errorf("got %+v, %v, and from the load %v, want no steps and no owner", r, err, errLoad)
			}
			executes(t, db, "UPDATE %s SET expire_time = 1 WHERE %s", s.Table(), s.Where(c.Key))
			claims(t, s, c, 1)
			if steps, err := s.LoadSteps(ctx, c.Key, c.Owner); err != nil || steps != "" {
				t.Errorf("after the expiry: got %q, %v, want no steps", steps, err)
			}
		}
	})
}

func TestStepsTakeFewStatements(t *testing.T) {
	t.Parallel()
	address := testserver.Shared(t, "DEDUP_TEST_MARIADB")
	var writes atomic.Int32
	b := newShop(t, address, watched(t, address, "", func() { writes.Add(1) }))
	b.through.SetMaxOpenConns(1)
	if err := claimAndComplete(b.s, newKey()); err != nil { // This saves the topic's name.
		t.Fatal(err)
	}
	for _, c := range []struct {
		steps, txSteps int
		want           int32
	}{{0, 0, 2}, {3, 0, 5}, {0, 1, 11}} {
		writes.Store(0)
		err := b.deliver(newKey(), func(ctx context.Context) (err error) {
			for i := range c.steps {
				_, err = dedup.Step(ctx, fmt.Sprint("step", i), func(context.Context) (int, error) { return i, err })
			}
			if c.txSteps > 0 {
				_, err = dedup.StepTx(ctx, "tx", func(context.Context, *sql.Tx) (int, error) { return 0, nil })
			}
			return err
		})
		if got := writes.Load(); err != nil || got != c.want {
			t.Errorf("%+v: got %d round trips and %v", c, got, err)
		}
	}
}

func TestInShadowModeAStepTxCommitsEachSuccess(t *testing.T) {
	t.Parallel()
	testserver.OnSQL(t, func(t *testing.T, address string) {
		b := newShop(t, address, connectorTo(t, address, ""))
		k := newKey()
		g, _ := dedup.New(b.s, dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: ample})
		for _, failure := range []error{errors.New("no stock"), nil, nil} {
			_, err := g.Do(t.Context(), k, dedup.Policy{Mode: dedup.Shadow, Lease: 5 * ample}, func(ctx context.Context) error {
				_, err := dedup.StepTx(ctx, "sell", func(ctx context.Context, tx *sql.Tx) (int, error) {
					return 1, errors.Join(b.sell(k)(ctx, tx, 0), failure)
				})
				return err
			})
			if failure != nil && !errors.Is(err, failure) {
				t.Errorf("got %v, want %v", err, failure)
			}
		}
		b.sold(k, 2)
	})
}

func TestTransactionsLeaveConnectionsForRenewals(t *testing.T) {
	t.Parallel()
	const handlers = 8
	for _, size := range []int{2, 6} {
		for _, kind := range []string{"steps", "handlers"} {
			t.Run(fmt.Sprint(kind, " with a pool of ", size), func(t *testing.T) {
				db := pool(t, testserver.SharedSQL(t), "")
				a := migrated(t, db, mysqlstore.Options{Table: table(t, db)})
				b := migrated(t, db, mysqlstore.Options{Table: table(t, db)})
				held := requests(newKeys(handlers))
				s, _ := mysqlstore.NewSharded(func(k store.Key) int { return int(k.ID[len(k.ID)-1] % 2) }, a, b)
				claimMany(within(t, ample), s, held)
				db.SetMaxOpenConns(size)
				ctx := within(t, ample)
				errs := make(chan error)
				for _, c := range held {
					renew := func() error { return contract.Single(s).Renew(ctx, c.Key, c.Owner) }
					go func() {
						if kind == "steps" {
							errs <- s.TransactStep(ctx, c.Key, c.Owner, func(context.Context, *sql.Tx) (store.Steps, error) {
								return store.NewSteps(1, ""), renew()
							})
							return
						}
						r := store.TxRequest{Key: newKey(), Owner: c.Owner, Retention: time.Hour}
						_, err := s.Transact(ctx, r, func(context.Context, *sql.Tx, int) error { return renew() })
						errs <- err
					}()
				}
				for range handlers {
					if err := <-errs; err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
}

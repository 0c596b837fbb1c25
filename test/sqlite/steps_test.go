package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var soldStep = store.NewSteps(1, "sold")

// sellInStep sells in a step's transaction, and calls then before the step returns. It turns a panic into an error.
func (b *shop) sellInStep(ctx context.Context, c store.Claim, then func(*sql.Tx) error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = p.(error)
		}
	}()
	return b.s.TransactStep(ctx, c.Key, c.Owner, func(ctx context.Context, tx *sql.Tx) (store.Steps, error) {
		var sales int // a transaction that reads first must still get the write lock
		if err := tx.QueryRowContext(ctx, `SELECT COUNT(*) FROM sale`).Scan(&sales); err != nil {
			return "", err
		}
		if err := b.sell(c.Key)(ctx, tx, 0); err != nil {
			return "", err
		}
		return soldStep, then(tx)
	})
}

func (b *shop) hasSteps(c store.Claim, want store.Steps) {
	b.t.Helper()
	if got, err := b.s.LoadSteps(b.t.Context(), c.Key, c.Owner); got != want || err != nil {
		b.t.Errorf("got steps %q, %v, want %q", got, err, want)
	}
}

// guard returns a guard whose calls to the store do not time out on a slow machine.
func (b *shop) guard() *dedup.Guard {
	b.t.Helper()
	o := dedup.Options{Logger: slog.New(slog.DiscardHandler), CallTimeout: wait.Limit}
	g, err := dedup.New(b.s, o)
	if err != nil {
		b.t.Fatal(err)
	}
	return g
}

func goOn(*sql.Tx) error { return nil }

func TestAStepIsNeverSavedWithoutItsData(t *testing.T) {
	t.Parallel()
	failure := errors.New("no stock")
	// ignoring runs statements and hides their errors.
	ignoring := func(statements ...string) func(*sql.Tx, func()) error {
		return func(tx *sql.Tx, _ func()) error {
			for _, statement := range statements {
				_, _ = tx.Exec(statement)
			}
			return nil
		}
	}
	// leavingOpen runs a query and neither reads nor closes its rows.
	leavingOpen := func(query string) func(*sql.Tx, func()) error {
		return func(tx *sql.Tx, _ func()) error {
			tx.QueryRow(query)
			return nil
		}
	}
	const rollsBack = `INSERT OR ROLLBACK INTO sale VALUES (NULL)`
	for name, row := range map[string]struct {
		then func(tx *sql.Tx, cancel func()) error
		want error
		sold int
	}{
		"it succeeds":                     {ignoring(), nil, 1},
		"it hides a harmless error":       {ignoring(`INSERT INTO sale VALUES (NULL)`), nil, 1},
		"it uses a savepoint of its own":  {ignoring(`SAVEPOINT a`, `DELETE FROM sale`, `ROLLBACK TO a`), nil, 1},
		"it fails":                        {func(*sql.Tx, func()) error { return failure }, failure, 0},
		"it panics":                       {func(*sql.Tx, func()) error { panic(failure) }, failure, 0},
		"its context ends":                {func(_ *sql.Tx, cancel func()) error { cancel(); return nil }, context.Canceled, 0},
		"it calls Commit":                 {func(tx *sql.Tx, _ func()) error { return tx.Commit() }, contract.ErrRolledBack, 0},
		"it calls Rollback":               {func(tx *sql.Tx, _ func()) error { return tx.Rollback() }, contract.ErrRolledBack, 0},
		"it sends COMMIT":                 {ignoring(`COMMIT`), contract.ErrRolledBack, 0},
		"it begins another transaction":   {ignoring(`ROLLBACK`, `BEGIN`, `INSERT INTO sale VALUES ('1')`), contract.ErrRolledBack, 0},
		"it hides a rollback":             {ignoring(rollsBack), contract.ErrRolledBack, 0},
		"its open rows hide a rollback":   {leavingOpen(rollsBackInRows), contract.ErrRolledBack, 0},
		"a later result hides a rollback": {leavingOpen(`SELECT 1; ` + rollsBackInRows), contract.ErrRolledBack, 0},
		"it hides a rollback and goes on": {ignoring(rollsBack, `INSERT INTO sale VALUES ('1')`), contract.ErrRolledBack, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := newShop(t)
			b.db.SetMaxOpenConns(2) // the store keeps one, so every later call gets the step's connection
			c := claim(t, b.s, "1", store.Claimed)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if err := b.sellInStep(ctx, c, func(tx *sql.Tx) error { return row.then(tx, cancel) }); !errors.Is(err, row.want) {
				t.Errorf("got %v, want %v", err, row.want)
			}
			b.sold(c.Key, row.sold)
			b.hasSteps(c, map[bool]store.Steps{true: soldStep}[row.want == nil])
			if err := b.sellInStep(t.Context(), c, goOn); err != nil {
				t.Errorf("the next step: got %v, want nil", err)
			}
		})
	}
}

func TestTheDataOfAnEarlierOwnerAreRolledBack(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	c := claim(t, b.s, "1", store.Claimed)
	c.Owner = store.NewOwner()
	if err := b.sellInStep(t.Context(), c, goOn); !errors.Is(err, store.ErrNotOwner) {
		t.Errorf("got %v, want not owner", err)
	}
	b.sold(c.Key, 0)
}

// SQLite leaves a transaction open when a deferred foreign key fails its commit.
// See https://github.com/mattn/go-sqlite3/issues/364.
func TestRejectedStepCommitReleasesWriteLock(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	b.db.SetMaxOpenConns(2)
	execute(t, b.db, `PRAGMA foreign_keys = ON; CREATE TABLE customer (id INTEGER PRIMARY KEY);
		CREATE TABLE bill (customer REFERENCES customer DEFERRABLE INITIALLY DEFERRED)`)
	c := claim(t, b.s, "1", store.Claimed)
	err := b.sellInStep(t.Context(), c, func(tx *sql.Tx) error {
		_, err := tx.Exec(`INSERT INTO bill VALUES (7)`)
		return err
	})
	if err == nil || store.ErrorClassOf(err) != store.NotApplied {
		t.Errorf("got %v, want an error that is not applied", err)
	}
	b.sold(c.Key, 0)
	b.hasSteps(c, "")
	claim(t, b.s, "2", store.Claimed)
}

func TestConcurrentStepsThatReadFirstAreAllCommitted(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	var all sync.WaitGroup
	for i := range 16 {
		c := claim(t, b.s, strconv.Itoa(i), store.Claimed)
		all.Go(func() {
			if err := b.sellInStep(t.Context(), c, goOn); err != nil {
				t.Errorf("got %v, want nil", err)
			}
			b.sold(c.Key, 1)
		})
	}
	all.Wait()
}

func TestTakeoverWaitsForStepThatOutlastsItsLease(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	first := request("1")
	second := request("1")
	first.Lease = time.Millisecond
	if _, err := contract.Single(b.s).Claim(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	var takeover sync.WaitGroup
	err := b.sellInStep(t.Context(), first, func(*sql.Tx) error {
		time.Sleep(10 * first.Lease)
		takeover.Go(func() {
			if v, err := contract.Single(b.s).Claim(t.Context(), second); v.Attempt != 2 || err != nil {
				t.Errorf("takeover: got %+v, %v, want attempt 2", v, err)
			}
		})
		time.Sleep(10 * first.Lease)
		return nil
	})
	takeover.Wait()
	if err != nil {
		t.Errorf("got %v, want nil", err)
	}
	b.sold(first.Key, 1)
	b.hasSteps(second, soldStep)
}

// The step's own transaction keeps the guard from renewing the lease.
func TestAStepTxThatOutlastsItsLeaseIsRolledBackAndRunsAgain(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	k := request("1").Key
	g := b.guard()
	run := func(lease time.Duration, then func(context.Context)) (dedup.Outcome, error) {
		return g.Do(t.Context(), k, dedup.Policy{Lease: lease}, func(ctx context.Context) error {
			ctx = context.WithoutCancel(ctx) // as in a wrapped callback
			_, err := dedup.StepTx(ctx, "sell", func(ctx context.Context, tx *sql.Tx) (int, error) {
				defer then(ctx)
				return 1, b.sell(k)(ctx, tx, 0)
			})
			return err
		})
	}
	if got, err := run(300*time.Millisecond, func(ctx context.Context) { <-ctx.Done() }); got.Finished() || err == nil {
		t.Errorf("got %v, %v, want an error", got, err)
	}
	b.sold(k, 0)
	if got, err := run(5*wait.Limit, func(context.Context) {}); got != dedup.Ran || err != nil {
		t.Errorf("the next run: got %v, %v, want it to run", got, err)
	}
	b.sold(k, 1)
}

func TestInShadowModeAStepTxCommitsEachSuccess(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	k := store.Key{Application: "shop", Topic: "orders", ID: "1"}
	g := b.guard()
	for _, failure := range []error{errors.New("no stock"), nil, nil} {
		_, err := g.Do(t.Context(), k, dedup.Policy{Mode: dedup.Shadow, Lease: 5 * wait.Limit}, func(ctx context.Context) error {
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
}

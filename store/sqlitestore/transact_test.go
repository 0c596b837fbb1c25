//go:build go1.26

package sqlitestore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// shop is a store with a business table in the same file.
type shop struct {
	t  *testing.T
	db *sql.DB
	s  *sqlitestore.Store
}

func newShop(t *testing.T) *shop {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(t.TempDir(), "shop.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() }) // nothing is left to lose
	s, err := sqlitestore.New(t.Context(), db, sqlitestore.Options{BusyTimeout: wait.Limit})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() }) // nothing is under way
	if _, err := db.Exec(`CREATE TABLE sale (what TEXT NOT NULL)`); err != nil {
		t.Fatal(err)
	}
	return &shop{t, db, s}
}

func (b *shop) sell(k store.Key) func(context.Context, *sql.Tx, int) error {
	return func(ctx context.Context, tx *sql.Tx, _ int) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO sale VALUES (?)`, k.ID)
		return err
	}
}

func (b *shop) sold(k store.Key, want int) {
	b.t.Helper()
	var got int
	if err := b.db.QueryRow(`SELECT COUNT(*) FROM sale WHERE what = ?`, k.ID).Scan(&got); err != nil || got != want {
		b.t.Errorf("sold %d times, %v, want %d", got, err, want)
	}
}

func (b *shop) transact(k store.Key, do func(context.Context, *sql.Tx, int) error) (store.ClaimResult, error) {
	return b.s.Transact(b.t.Context(), store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour}, do)
}

func (b *shop) answers(k store.Key, want store.State) store.ClaimResult {
	b.t.Helper()
	v, err := b.transact(k, b.sell(k))
	if err != nil || v.State != want {
		b.t.Fatalf("transact: got %+v, %v, want %v", v, err, want)
	}
	return v
}

func TestARecordAndTheBusinessAreCommittedTogetherOrNotAtAll(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	k := store.Key{Application: "a", Topic: "t", ID: "1"}
	failure := errors.New("no stock")
	v, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
		return errors.Join(b.sell(k)(ctx, tx, attempt), failure)
	})
	if !errors.Is(err, failure) || v.State != store.Claimed {
		t.Fatalf("got %+v, %v, want the callback's error", v, err)
	}
	b.sold(k, 0)
	if v := b.answers(k, store.Claimed); v.Attempt != 1 {
		t.Errorf("got attempt %d, want 1: nothing has remained of the first", v.Attempt)
	}
	b.answers(k, store.Done)
	b.sold(k, 1)
}

func TestATransactionThatWasUndoneMeanwhileIsNotCommitted(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	k := store.Key{Application: "a", Topic: "t", ID: "1"}
	_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
		// What SQLite does itself when the disk is full, and a callback that takes no notice.
		if _, err := tx.ExecContext(ctx, `ROLLBACK`); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `BEGIN`)
		return errors.Join(err, b.sell(k)(ctx, tx, attempt))
	})
	if store.ErrorClassOf(err) != store.NotApplied {
		t.Fatalf("got %v, want an error that says that nothing has changed", err)
	}
	b.sold(k, 0)
	b.answers(k, store.Claimed)
	b.sold(k, 1)
}

func TestAWriteAfterAHiddenRollbackIsReportedAsCommitted(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	k := store.Key{Application: "a", Topic: "t", ID: "1"}
	_, err := b.transact(k, func(ctx context.Context, tx *sql.Tx, attempt int) error {
		_, _ = tx.ExecContext(ctx, `INSERT OR ROLLBACK INTO sale VALUES (NULL)`) // The handler hides this error.
		return b.sell(k)(ctx, tx, attempt)
	})
	if err == nil || !strings.Contains(err.Error(), "has committed any later statement") {
		t.Errorf("got %v, want an error that warns of the committed statement", err)
	}
	b.sold(k, 1)
}

func TestOfManyTransactionsOfAKeyOneIsCommitted(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	keys := []store.Key{{Application: "a", Topic: "t", ID: "1"}, {Application: "a", Topic: "t", ID: "2"}}
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			k := keys[i%len(keys)]
			if v, err := b.transact(k, b.sell(k)); err != nil || (v.State != store.Claimed && v.State != store.Done) {
				t.Errorf("got %+v, %v, want it committed or done", v, err)
			}
		})
	}
	all.Wait()
	for _, k := range keys {
		b.sold(k, 1)
	}
}

func TestAPanicOrTheEndOfTheContextRollsATransactionBack(t *testing.T) {
	t.Parallel()
	b := newShop(t)
	k := store.Key{Application: "a", Topic: "t", ID: "1"}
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
	ctx, cancel := context.WithCancel(t.Context())
	_, err := b.s.Transact(ctx, store.TxRequest{Key: k, Owner: store.NewOwner(), Retention: time.Hour},
		func(ctx context.Context, tx *sql.Tx, attempt int) error {
			defer cancel()
			return b.sell(k)(ctx, tx, attempt)
		})
	if store.ErrorClassOf(err) != store.NotApplied {
		t.Fatalf("got %v, want an error that says that nothing has changed", err)
	}
	b.sold(k, 0)
	b.answers(k, store.Claimed)
	b.sold(k, 1)
}

// The context ends when a handler outlasts its lease. The store can write nothing after that.
func TestAHandlerThatCommitsAlsoCommitsItsRecord(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		then func(cancel func()) error
		want string // from Transact
	}{
		"and succeeds":             {func(func()) error { return nil }, "<nil>"},
		"and outlasts its context": {func(cancel func()) error { cancel(); return nil }, "<nil>"},
		"and fails":                {func(func()) error { return errors.New("no stock") }, "the key is done"},
	} {
		for _, batch := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, batch %t", name, batch), func(t *testing.T) {
				b := newShop(t)
				r := store.TxRequest{Key: request("1").Key, Owner: store.NewOwner(), Retention: time.Hour}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				handler := func(ctx context.Context, tx *sql.Tx, _ int) error {
					if _, err := tx.ExecContext(ctx, `INSERT INTO sale VALUES ('1'); COMMIT`); err != nil {
						t.Error(err)
					}
					return c.then(cancel)
				}
				var err error
				want := c.want
				if batch {
					want = store.MaybeApplied.String()
					_, err = b.s.TransactBatch(ctx, []store.TxRequest{r}, handler)
				} else {
					_, err = b.s.Transact(ctx, r, handler)
				}
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("got %v, want %s", err, want)
				}
				if _, err := b.s.Transact(t.Context(), r, b.sell(r.Key)); err != nil {
					t.Error(err)
				}
				b.sold(r.Key, 1)
				b.answers(r.Key, store.Done)
			})
		}
	}
}

//go:build go1.26

package e2e_test

import (
	"context"
	"database/sql"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// Two consumers share tables and restart in the middle. Their filters are made for a tenth of the keys, so
// that they are replaced again and again under load.
func TestEachKeyRunsOnceWhileFiltersAreReplaced(t *testing.T) {
	t.Parallel()
	t.Run("MariaDB", func(t *testing.T) {
		t.Parallel()
		index, db, table := onMariaDB(t)
		runOnce(t, 10_000, place{index, db, table + "_runs"})
	})
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		index, db := onSQLite(t)
		runOnce(t, 500, place{index, db, "runs"})
	})
}

// place is a database with the records and a table runs.
type place struct {
	index layeredstore.Index
	db    *sql.DB
	runs  string // has one column, id
}

// runOnce sends two copies of each key in any order, and wants each to run once.
func runOnce(t *testing.T, keys int, p place) {
	if _, err := p.db.ExecContext(t.Context(), "CREATE TABLE "+p.runs+" (id INTEGER NOT NULL)"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = p.db.Exec("DROP TABLE " + p.runs) }) // The next run has another name.
	messages := rand.Perm(2 * keys)
	for _, half := range [][]int{messages[:keys], messages[keys:]} {
		var consumers sync.WaitGroup
		for c := range 2 {
			consumers.Go(func() { consume(t, p, keys, half[c*keys/2:(c+1)*keys/2]) })
		}
		consumers.Wait()
	}
	var runs, different int
	err := p.db.QueryRowContext(t.Context(), "SELECT COUNT(*), COUNT(DISTINCT id) FROM "+p.runs).Scan(&runs, &different)
	if err != nil || runs != keys || different != keys {
		t.Errorf("got %d runs of %d keys, %v, want one of each of %d", runs, different, err, keys)
	}
}

// consume is the life of a consumer with 16 callers.
func consume(t *testing.T, p place, keys int, messages []int) {
	planned := uint64(keys / 10)
	m, err := filter.NewManager(p.index, planned, filter.ManagerOptions{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Error(err)
		return
	}
	measureEvery(m, 100*time.Millisecond)
	recent, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Error(err)
		return
	}
	s, err := layeredstore.New(p.index, recent, layeredstore.Options{Filter: m, Retention: time.Second})
	if err != nil {
		t.Error(err)
		return
	}
	ctx, cancel := context.WithCancel(t.Context())
	var keeping, calling sync.WaitGroup
	keeping.Go(func() {
		if err := m.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	const callers = 16
	for c := range callers {
		calling.Go(func() {
			for i := c; i < len(messages); i += callers {
				transact(t, s, p.runs, messages[i]%keys)
			}
		})
	}
	calling.Wait()
	for end := time.Now().Add(time.Minute); m.Stats().Planned == planned; time.Sleep(time.Millisecond) {
		if time.Now().After(end) { // a fast machine may need some turns more
			t.Errorf("the filter is still for %d keys, want it to have grown", planned)
			break
		}
	}
	cancel()
	keeping.Wait()
	t.Logf("%+v, %+v", s.Stats(), m.Stats())
}

// measureEvery gives a manager a shorter interval than its options allow.
func measureEvery(m *filter.Manager, interval time.Duration) {
	field := reflect.ValueOf(m).Elem().FieldByName("options").FieldByName("Every")
	*(*time.Duration)(field.Addr().UnsafePointer()) = interval
}

// transact takes a message again until it is done, as the broker would send it.
func transact(t *testing.T, s *layeredstore.Store, runs string, id int) {
	k := store.Key{Application: "billing", Topic: "orders", ID: strconv.Itoa(id)}
	r := store.TxRequest{Key: k, Retention: retention}
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		r.Owner = store.NewOwner()
		v, err := s.Transact(t.Context(), r, func(ctx context.Context, tx *sql.Tx, _ int) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO "+runs+" (id) VALUES (?)", id)
			return err
		})
		if err == nil && (v.State == store.Claimed || v.State == store.Done) {
			return
		}
		if time.Now().After(end) {
			t.Errorf("message %d: got %v, %v for a minute, want it to be done", id, v.State, err)
			return
		}
	}
}

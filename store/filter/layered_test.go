//go:build go1.26

package filter_test

import (
	"context"
	"database/sql"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// Two consumers share tables and restart in the middle. Their filters are made for a tenth of the keys, so
// that they are replaced again and again under load.
func TestEachKeyRunsOnceWhileFiltersAreReplaced(t *testing.T) {
	t.Parallel()
	t.Run("MariaDB", func(t *testing.T) {
		t.Parallel()
		runOnce(t, 10_000, onMariaDB(t, testserver.Shared(t, "DEDUP_TEST_MARIADB")))
	})
	t.Run("SQLite", func(t *testing.T) {
		t.Parallel()
		runOnce(t, 500, onSQLite(t))
	})
}

// place is a database with the records and a table runs.
type place struct {
	index layeredstore.Index
	db    *sql.DB
	runs  string // has one column, id
}

func onMariaDB(t *testing.T, address string) place {
	o, err := mysql.ParseDSN("root@tcp(" + address + ")/dedup?innodb_lock_wait_timeout=1")
	if err != nil {
		t.Fatal(err)
	}
	connector, err := mysql.NewConnector(o)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(mysqlstore.Connector(connector))
	db.SetMaxOpenConns(40)
	db.SetMaxIdleConns(40)
	table := "test_" + store.NewOwner().String()
	s, err := mysqlstore.New(db, mysqlstore.Options{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = s.Wait(context.Background()) // which never fails
		if _, err := db.Exec("DROP TABLE IF EXISTS " + table + ", " + table + "_runs"); err != nil {
			t.Error(err)
		}
		_ = db.Close()
	})
	if err := s.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return place{s, db, table + "_runs"}
}

func onSQLite(t *testing.T) place {
	path := filepath.Join(t.TempDir(), "dedup.db")
	s, err := sqlitestore.Open(t.Context(), path, sqlitestore.Options{Synchronous: "NORMAL"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	db, err := sql.Open("sqlite", "file://"+path+"?_pragma=busy_timeout(20000)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return place{s, db, "runs"}
}

// runOnce sends two copies of each key in any order, and wants each to run once.
func runOnce(t *testing.T, keys int, p place) {
	if _, err := p.db.ExecContext(t.Context(), "CREATE TABLE "+p.runs+" (id INTEGER NOT NULL)"); err != nil {
		t.Fatal(err)
	}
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
	m.Hurry(100 * time.Millisecond)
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

// transact takes a message again until it is done, as the broker would send it.
func transact(t *testing.T, s *layeredstore.Store, runs string, id int) {
	r := store.TxRequest{Key: key(id), Retention: day}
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

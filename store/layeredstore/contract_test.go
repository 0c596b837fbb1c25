package layeredstore_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/rule"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/storetest"
)

var (
	_ layeredstore.Index = (*mysqlstore.Store)(nil)
	_ layeredstore.Index = (*mysqlstore.Sharded)(nil)
	_ layeredstore.Index = (*sqlitestore.Store)(nil)
	_ cacheStore         = (*redisstore.Store)(nil)
)

// whole is a layered store with the Sweeper of its index, because the suite does not use store.As.
type whole struct {
	*layeredstore.Store
	store.Sweeper
}

func wholeOf(s *layeredstore.Store) whole {
	sweeper, _ := store.As[store.Sweeper](s)
	return whole{s, sweeper}
}

// badly are layers in front that work, and that misbehave in every way that they may.
func badly(r func(testing.TB) cacheStore) map[string]func(testing.TB) cacheStore {
	return map[string]func(testing.TB) cacheStore{
		"that works":              r,
		"that forgets everything": func(t testing.TB) cacheStore { return &front{cacheStore: r(t), forgets: true} },
		"that is told late": func(t testing.TB) cacheStore {
			return &front{cacheStore: r(t), late: 30 * time.Millisecond}
		},
		"that fails at random": func(t testing.TB) cacheStore {
			return &front{cacheStore: r(t), fails: func() bool { return rand.IntN(3) == 0 }}
		},
	}
}

// hurry is a short time for the many calls of Forget in the suite.
const hurry = 100 * time.Millisecond

func TestContractInMemory(t *testing.T) {
	for name, recent := range badly(func(t testing.TB) cacheStore { return memory(t) }) {
		t.Run("recent "+name, func(t *testing.T) {
			storetest.Run(t, storetest.Harness{FakeTime: true, New: func(t testing.TB) store.Store {
				s := layered(t, &index{Store: memory(t)}, recent(t), layeredstore.Options{})
				return wholeOf(s)
			}})
		})
	}
}

func TestContractWithAFilterAlone(t *testing.T) {
	storetest.Run(t, storetest.Harness{FakeTime: true, New: func(t testing.TB) store.Store {
		return wholeOf(layered(t, &index{Store: memory(t)}, nil, layeredstore.Options{Filter: new(seen)}))
	}})
}

func TestContractOnSQLite(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	t.Parallel()
	all := badly(func(t testing.TB) cacheStore { return memory(t) })
	for _, name := range []string{"that fails at random"} { // TestContractInMemory has all kinds of cache
		t.Run("recent "+name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "dedup.db")
			x, err := sqlitestore.Open(t.Context(), path, sqlitestore.Options{})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = x.Close() })
			db, err := sql.Open("sqlite", "file://"+path+"?_pragma=busy_timeout(20000)")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = db.Close() })
			r := all[name](t)
			s := layered(t, x, r, layeredstore.Options{})
			s.Hurry(hurry)
			storetest.Run(t, storetest.Harness{
				New: func(testing.TB) store.Store { return wholeOf(s) }, NoHeartbeats: true,
				Hooks: hooks(db, "dedup_record", rowInSQLite, s, r),
			})
		})
	}
}

func TestContractOnMariaDBAndRedis(t *testing.T) {
	t.Parallel()
	x, db, table := onMariaDB(t)
	for _, name := range []string{"that works", "that is told late"} { // TestContractInMemory has all kinds of cache
		recent := badly(onRedis)[name]
		t.Run("recent "+name, func(t *testing.T) {
			t.Parallel()
			r := recent(t)
			s := layered(t, x, r, layeredstore.Options{})
			s.Hurry(hurry)
			all := wholeOf(s)
			storetest.Run(t, storetest.Harness{New: func(testing.TB) store.Store { return all }, Hooks: hooks(db, table, rowInMySQL, s, r)})
		})
	}
}

// onMariaDB returns a store over a table of its own.
func onMariaDB(t testing.TB) (*mysqlstore.Store, *sql.DB, string) {
	t.Helper()
	o, err := mysql.ParseDSN("root@tcp(" + testserver.Shared(t, "DEDUP_TEST_MARIADB") + ")/dedup?innodb_lock_wait_timeout=1")
	if err != nil {
		t.Fatal(err)
	}
	connector, err := mysql.NewConnector(o)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(mysqlstore.Connector(connector))
	db.SetMaxOpenConns(64)
	db.SetMaxIdleConns(64)
	table := "test_" + store.NewOwner().String()
	s, err := mysqlstore.New(db, mysqlstore.Options{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	ctx := context.Background()
	t.Cleanup(func() {
		_ = s.Wait(ctx) // which never fails
		if _, err := db.ExecContext(ctx, "DROP TABLE IF EXISTS "+table); err != nil {
			t.Error(err)
		}
		_ = db.Close()
	})
	if err := s.Migrate(ctx); err != nil {
		t.Fatal(err)
	}
	return s, db, table
}

// onRedis returns a store whose records are removed when the test ends.
func onRedis(t testing.TB) cacheStore {
	t.Helper()
	client := redis.NewClient(redisstore.ClientOptions(testserver.Shared(t, "DEDUP_TEST_REDIS")))
	prefix := "layeredstore-test-" + store.NewOwner().String() + ":"
	s, err := redisstore.New(client, redisstore.Options{Prefix: prefix})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx := context.Background()
		_ = s.Wait(ctx) // which never fails
		names := client.Scan(ctx, 0, prefix+"*", 1000).Iterator()
		for names.Next(ctx) {
			client.Unlink(ctx, names.Val())
		}
		if err := errors.Join(names.Err(), client.Close()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// rowInSQLite and rowInMySQL return the condition that selects the row of a bounded key.
func rowInSQLite(k store.Key) string {
	return fmt.Sprintf("(application, topic, tag, id) = (X'%x', X'%x', X'%x', X'%x')", k.Application, k.Topic, k.Tag, k.ID)
}

func rowInMySQL(k store.Key) string {
	scope := rule.Hash(store.Key{Application: k.Application, Topic: k.Topic})
	return fmt.Sprintf("(scope, tag, id) = (X'%x', X'%x', X'%x')", scope[:8], k.Tag, k.ID)
}

// hooks reach into the table of the index. What they change, recent must have forgotten: it
// would answer for the record until it has.
func hooks(db *sql.DB, table string, row func(store.Key) string, s *layeredstore.Store, r cacheStore) storetest.Hooks {
	change := func(set string) func(context.Context, store.Store, store.Key) error {
		return func(ctx context.Context, _ store.Store, k store.Key) error {
			_, err := db.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET %s WHERE %s", table, set, row(k.Bounded())))
			if err := errors.Join(err, s.Wait(ctx)); err != nil {
				return err
			}
			k = k.Bounded()
			k.Application += "#recent"
			if err := r.Forget(ctx, k); !errors.Is(err, store.ErrNoRecord) {
				return err
			}
			return nil
		}
	}
	return storetest.Hooks{
		Corrupt: change("status = 'METADATA'"),
		Persist: change(fmt.Sprintf("expire_time = %d", int64(math.MaxInt64))),
		HasExpiry: func(ctx context.Context, _ store.Store, k store.Key) (bool, error) {
			var n int
			err := db.QueryRowContext(ctx, fmt.Sprintf("SELECT COUNT(*) FROM %s WHERE expire_time < %d AND %s",
				table, int64(math.MaxInt64), row(k.Bounded()))).Scan(&n)
			return n == 1, err
		},
	}
}

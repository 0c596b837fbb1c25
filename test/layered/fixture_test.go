package layered_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite" // registers the driver "sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

const retention = 24 * time.Hour

var (
	_ layeredstore.Index = (*mysqlstore.Store)(nil)
	_ layeredstore.Index = (*mysqlstore.Sharded)(nil)
	_ layeredstore.Index = (*sqlitestore.Store)(nil)
	_ store.Store        = (*redisstore.Store)(nil)
)

func memory(t testing.TB) *memstore.Store {
	t.Helper()
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func layered(t testing.TB, x layeredstore.Index, r store.Store, o layeredstore.Options) *layeredstore.Store {
	t.Helper()
	s, err := layeredstore.New(x, r, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Wait(context.Background()) }) // which never fails
	return s
}

// onMariaDB returns a store over a table of its own.
func onMariaDB(t testing.TB) (*mysqlstore.Store, *sql.DB, string) {
	t.Helper()
	return atMariaDB(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"))
}

func atMariaDB(t testing.TB, address string) (*mysqlstore.Store, *sql.DB, string) {
	t.Helper()
	o, err := mysql.ParseDSN("root@tcp(" + address + ")/dedup")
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

func onSQLite(t *testing.T) (*sqlitestore.Store, *sql.DB) {
	path := filepath.Join(t.TempDir(), "dedup.db")
	s, err := sqlitestore.Open(t.Context(), path, sqlitestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	db, err := sql.Open("sqlite", "file:"+path+"?_pragma=busy_timeout(20000)")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return s, db
}

// onRedis returns a store whose records are removed when the test ends.
func onRedis(t testing.TB) store.Store {
	t.Helper()
	client := redis.NewClient(redisstore.ClientOptions(testserver.Shared(t, "DEDUP_TEST_REDIS")))
	prefix := "layeredstore-test-" + store.NewOwner().String() + ":"
	s, err := redisstore.New(client, redisstore.Options{Prefix: prefix})
	if err != nil {
		t.Fatal(err)
	}
	testserver.CleanUpRedis(t, prefix)
	t.Cleanup(func() {
		if err := errors.Join(s.Wait(context.Background()), client.Close()); err != nil {
			t.Error(err)
		}
	})
	return s
}

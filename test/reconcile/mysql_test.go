package reconcile_test

import (
	"context"
	"database/sql"
	"testing"

	_ "github.com/go-sql-driver/mysql" // the driver of the pools

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestKeysOfKilledConsumersAreResolvedInMySQL(t *testing.T) {
	tier.Require(t, tier.Full)
	for name, open := range map[string]func(*sql.DB, mysqlstore.Options) (*mysqlstore.Store, error){
		"our own table":                  mysqlstore.New,
		"a table of the Java original's": mysqlstore.NewJavaCompatible,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := pool(t, testserver.SharedSQL(t))
			table := "test_" + store.NewOwner().String()
			t.Cleanup(func() {
				if _, err := db.ExecContext(context.Background(), "DROP TABLE IF EXISTS "+table); err != nil {
					t.Error(err)
				}
			})
			s, err := open(db, mysqlstore.Options{Table: table})
			if err != nil {
				t.Fatal(err)
			}
			if err := s.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			killed(t, s)
		})
	}
}

func pool(t *testing.T, address string) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", "root@tcp("+address+")/dedup")
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	t.Cleanup(func() { _ = db.Close() }) // nothing is left to lose
	return db
}

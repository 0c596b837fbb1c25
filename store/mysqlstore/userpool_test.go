package mysqlstore_test

import (
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pooltest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestTheUsersPool(t *testing.T) {
	for _, name := range []string{"one table", "shards"} {
		t.Run(name, func(t *testing.T) {
			pooltest.Run(t, func(t *testing.T, size int) pooltest.Database {
				db := pool(t, testserver.SharedSQL(t), "")
				db.SetMaxOpenConns(size)
				first := migrated(t, db, mysqlstore.Options{})
				d := pooltest.Database{Store: first, DB: db, Stock: table(t, db)}
				if name == "shards" {
					d.Store = newSharded(t, byID(2), first, migrated(t, db, mysqlstore.Options{}))
				}
				executes(t, db, "CREATE TABLE %s AS SELECT 0 AS items", d.Stock)
				return d
			})
		})
	}
}

package mysqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// ample is time enough for anything that does not hang.
const ample = wait.Limit

// longWaits are DSN parameters with lock timeouts that no test outlasts.
const longWaits = "innodb_lock_wait_timeout=5000&lock_wait_timeout=6000"

// pool connects to a server. params are of the driver's DSN.
func pool(t testing.TB, address, params string) *sql.DB {
	t.Helper()
	return poolOver(t, mysqlstore.Connector(connectorTo(t, address, params)))
}

func poolOver(t testing.TB, connector driver.Connector) *sql.DB {
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	t.Cleanup(func() { _ = db.Close() }) // nothing is left to lose
	return db
}

func connectorTo(t testing.TB, address, params string) driver.Connector {
	t.Helper()
	if strings.Contains(params, "tx_isolation") {
		params = strings.ReplaceAll(params, "tx_isolation", isolationName(t, address))
	}
	o, err := mysql.ParseDSN("root@tcp(" + address + ")/dedup?" + params)
	if err != nil {
		t.Fatal(err)
	}
	connector, err := mysql.NewConnector(o)
	if err != nil {
		t.Fatal(err)
	}
	return connector
}

// withAndWithoutConnector runs a test for both ways in which the store sets the timeouts of its statements.
func withAndWithoutConnector(t *testing.T, test func(t *testing.T, wrap func(driver.Connector) driver.Connector)) {
	t.Parallel()
	t.Run("with a Connector", func(t *testing.T) { test(t, mysqlstore.Connector) })
	t.Run("without one", func(t *testing.T) { test(t, func(c driver.Connector) driver.Connector { return c }) })
}

// isolationName is what the server calls tx_isolation: MySQL 8 has renamed it.
func isolationName(t testing.TB, address string) (name string) {
	t.Helper()
	var level string
	err := pool(t, address, "").QueryRow(
		"SHOW VARIABLES WHERE Variable_name IN ('tx_isolation', 'transaction_isolation')").Scan(&name, &level)
	if err != nil {
		t.Fatal(err)
	}
	return name
}

// table is a name that no other test uses, for a table that is dropped when the
// test ends.
func table(t testing.TB, db *sql.DB) string {
	name := "test_" + store.NewOwner().String()
	t.Cleanup(func() {
		drop(t, db, "TABLE IF EXISTS "+name)
	})
	return name
}

func drop(t testing.TB, db *sql.DB, what string) {
	if _, err := db.ExecContext(within(t, ample), "DROP "+what); err != nil {
		t.Errorf("DROP %s: %v", what, err)
	}
}

// migrated is a store over a table of its own.
func migrated(t testing.TB, db *sql.DB, o mysqlstore.Options) *mysqlstore.Store {
	t.Helper()
	if o.Table == "" {
		o.Table = table(t, db)
	}
	s, err := mysqlstore.New(db, o)
	if err != nil {
		t.Fatal(err)
	}
	s.SetTimeouts(ample, ample)
	if err := s.Migrate(within(t, ample)); err != nil {
		t.Fatal(err)
	}
	return s
}

// within is a context for one call.
func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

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

// longWaits are the DSN parameters of a service's own pool. No test lasts as long as they allow.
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
	if params != "" {
		params = "&" + params
	}
	o, err := mysql.ParseDSN("root@tcp(" + address + ")/dedup?innodb_lock_wait_timeout=1&lock_wait_timeout=1" + params)
	if err != nil {
		t.Fatal(err)
	}
	connector, err := mysql.NewConnector(o)
	if err != nil {
		t.Fatal(err)
	}
	return connector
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

// drop removes something, and waits for others that do so: servers keep
// statistics of tables in tables. The second that the pool's connections wait for
// a lock is not enough for that on a busy machine.
func drop(t testing.TB, db *sql.DB, what string) {
	conn, err := db.Conn(context.Background())
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Raw(func(any) error { return driver.ErrBadConn }) // nobody else is to wait that long
	for _, statement := range []string{"SET SESSION innodb_lock_wait_timeout = 50, lock_wait_timeout = 50", "DROP " + what} {
		if _, err := conn.ExecContext(context.Background(), statement); err != nil {
			t.Errorf("%s: %v", statement, err)
		}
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
	awaitBackground(t, s)
	return s
}

// awaitBackground keeps a statement that the store sends by itself from getting a fault that a test means for a call.
func awaitBackground(t testing.TB, s *mysqlstore.Store) {
	t.Helper()
	if err := s.AwaitBackground(within(t, ample)); err != nil {
		t.Fatal(err)
	}
}

// within is a context for one call.
func within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

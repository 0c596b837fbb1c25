package orm_test

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/lib/pq"
	gormmysql "gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	_ "modernc.org/sqlite" // registers the driver "sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore/pgxstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// database is a store, and a table of orders without a unique index.
type database struct {
	driver  string
	pool    *sql.DB
	gorm    *gorm.DB
	records store.Store
	orders  string // the name of the table, and the prefix of all other names
}

// onEveryDriver runs a test for each way to open a store with transactions.
func onEveryDriver(t *testing.T, test func(*testing.T, *database)) {
	t.Parallel()
	for driver, open := range map[string]func(*database, *testing.T){
		"mysql": (*database).openMySQL, "mysql-sharded": (*database).openMySQL,
		"pg-pq": (*database).openPostgres, "pg-pgx": (*database).openPostgres, "pg-pgxpool": (*database).openPostgres,
		"sqlite": (*database).openSQLite,
	} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			d := &database{driver: driver, orders: "orm_" + store.NewOwner().String()[:16]}
			open(d, t)
			must(d.pool.Exec("CREATE TABLE " + d.orders + " (no VARCHAR(64) NOT NULL, item VARCHAR(64))"))
			t.Cleanup(func() {
				for _, suffix := range []string{"", "_r", "_r_metadata"} {
					must(d.pool.Exec("DROP TABLE IF EXISTS " + d.orders + suffix))
				}
			})
			test(t, d)
		})
	}
}

func (d *database) openMySQL(t *testing.T) {
	dsn := "root@tcp(" + testserver.Shared(t, "DEDUP_TEST_MARIADB") + ")/dedup?multiStatements=true"
	d.pool = sql.OpenDB(mysqlstore.Connector(must(mysql.NewConnector(must(mysql.ParseDSN(dsn))))))
	d.openGORM(t, gormmysql.New(gormmysql.Config{Conn: d.pool}))
	records := must(mysqlstore.New(d.pool, mysqlstore.Options{Table: d.orders + "_r"}))
	d.records = must(records, records.Migrate(t.Context()))
	if d.driver == "mysql-sharded" {
		d.records = must(mysqlstore.NewSharded(func(store.Key) int { return 0 }, records))
	}
	must(d.pool.Exec("CREATE PROCEDURE " + d.orders + "(commits BOOL) IF commits THEN COMMIT; END IF"))
	t.Cleanup(func() { must(d.pool.Exec("DROP PROCEDURE " + d.orders)) })
}

func (d *database) openPostgres(t *testing.T) {
	dsn := testserver.PostgresDSN(testserver.Shared(t, "DEDUP_TEST_POSTGRES"))
	name := "pgx"
	if d.driver == "pg-pq" {
		name = "postgres"
	}
	d.pool = must(sql.Open(name, dsn))
	d.openGORM(t, postgres.New(postgres.Config{Conn: d.pool}))
	options := pgstore.Options{Table: d.orders + "_r"}
	records := must(pgstore.New(d.pool, options))
	if d.driver == "pg-pgxpool" {
		pool := must(pgxpool.New(t.Context(), dsn))
		t.Cleanup(pool.Close)
		records = must(pgxstore.New(pool, options))
	}
	d.records = must(records, records.Migrate(t.Context()))
}

func (d *database) openSQLite(t *testing.T) {
	d.pool = must(sql.Open("sqlite", filepath.Join(t.TempDir(), "shop.db")+"?_pragma=busy_timeout(60000)"))
	d.openGORM(t, postgres.New(postgres.Config{Conn: d.pool})) // GORM's own driver for SQLite needs cgo.
	records := must(sqlitestore.New(t.Context(), d.pool, sqlitestore.Options{}))
	t.Cleanup(func() { records.Close() })
	d.records = records
}

func (d *database) openGORM(t *testing.T, dialect gorm.Dialector) {
	t.Cleanup(func() { d.pool.Close() })
	d.gorm = must(gorm.Open(dialect, &gorm.Config{Logger: logger.Discard}))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

package connect

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// stuckConnector ignores its caller's context, as lib/pq does when the server does not answer.
type stuckConnector struct {
	driver.Connector
	block func()
}

func (c stuckConnector) Connect(context.Context) (driver.Conn, error) {
	c.block()
	return nil, errors.New("no answer")
}

func TestTheStartDoesNotWaitForADriverThatIgnoresItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	db := sql.OpenDB(stuckConnector{block: func() {
		cancel()
		<-t.Context().Done()
	}})
	defer db.Close()
	if err := pingPostgres(ctx, db); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the context's error", err)
	}
}

func TestEverySettingReachesThePostgresDriver(t *testing.T) {
	for _, c := range []struct {
		driver  string
		section config.Postgres
		want    string
	}{
		{"pgx/v5", config.Postgres{Address: "[::1]:1", Database: "d", Username: "u", Password: "p"},
			"connect_timeout=2 dbname=d host=::1 password=p port=1 sslmode=disable user=u"},
		{"pgx/v5", config.Postgres{DSN: "host=h", TLS: config.TLS{Enabled: true, CAFile: "a", CertFile: "c", KeyFile: "k"}},
			"connect_timeout=2 host=h sslcert=c sslkey=k sslmode=verify-full sslrootcert=a"},
		{"pgx/v5", config.Postgres{DSN: "connect_timeout=9", TLS: config.TLS{Enabled: true, Insecure: true}},
			"connect_timeout=9 sslmode=require"},
		{"pgx/v5", config.Postgres{DSN: "host=h", PgBouncer: true}, "connect_timeout=2 default_query_exec_mode=cache_describe host=h"},
		{"pgx/v5", config.Postgres{DSN: "binary_parameters=yes"}, "connect_timeout=2 default_query_exec_mode=cache_describe"},
		{"postgres", config.Postgres{DSN: "host=h", PgBouncer: true}, "binary_parameters=yes connect_timeout=2 host=h"},
		{"postgres", config.Postgres{DSN: "binary_parameters=yes"}, "binary_parameters=yes connect_timeout=2"},
	} {
		c.section.DialTimeout = 2 * time.Second
		if got := strings.ReplaceAll(postgresDSN(c.section, c.driver), "'", ""); got != c.want {
			t.Errorf("%s: got %s, want %s", c.driver, got, c.want)
		}
	}
}

func TestADSNKeepsItsOwnValuesAndGetsTheMissingOnes(t *testing.T) {
	t.Parallel()
	m := config.Default().Store.MySQL
	driver := func(dsn string) *mysql.Config {
		t.Helper()
		m.DSN = config.Secret(dsn)
		o, err := driverOptions(m)
		if err != nil {
			t.Fatal(err)
		}
		return o
	}
	filled := driver("u:p@tcp(db:3306)/d?loc=Local&time_zone=%27%2B08%3A00%27")
	if filled.Timeout != m.DialTimeout || filled.ReadTimeout != m.ReadTimeout || filled.WriteTimeout != 5*time.Second ||
		filled.Params["innodb_lock_wait_timeout"] != "1" || filled.Params["time_zone"] != "'+08:00'" ||
		filled.Loc != time.Local || filled.User != "u" || filled.Passwd != "p" || filled.Params["autocommit"] != "1" || len(filled.Params) != 6 {
		t.Errorf("got %v, %v, %v and %v, want what the configuration says", filled.Timeout, filled.ReadTimeout,
			filled.WriteTimeout, filled.Params)
	}
	kept := driver("u:p@tcp(db:3306)/d?timeout=7s&readTimeout=8s&writeTimeout=9s&INNODB_lock_wait_timeout=2")
	if kept.Timeout != 7*time.Second || kept.ReadTimeout != 8*time.Second || kept.WriteTimeout != 9*time.Second ||
		len(kept.Params) != 5 || kept.Params["INNODB_lock_wait_timeout"] != "2" {
		t.Errorf("got %v, %v, %v and %v, want what the DSN says", kept.Timeout, kept.ReadTimeout, kept.WriteTimeout,
			kept.Params)
	}
}

func TestTheStoreIsGivenWhatTheConfigurationSays(t *testing.T) {
	t.Parallel()
	m := config.Default().Store.MySQL
	m.Table = "seen"
	if got, want := storeOptions(m), (mysqlstore.Options{Table: "seen"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	m.JavaCompatible = true
	if got, want := storeOptions(m), (mysqlstore.Options{Table: "seen", Skew: 10 * time.Second}); got != want {
		t.Errorf("never, and beside the original: got %+v, want %+v", got, want)
	}
}

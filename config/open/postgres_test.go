package open_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
)

// The tests with a PostgreSQL server are in cmd/dedupctl, because this module has no driver.

func TestAProgramWithoutADriverIsToldWhatToImport(t *testing.T) {
	c := configured()
	c.Store.Type = "postgres"
	c.Store.Postgres.DSN = "host=db"
	_, _, err := open.Store(t.Context(), c)
	for _, err := range []error{err, open.CheckStore(c)} {
		if !strings.Contains(fmt.Sprint(err), `import _ "github.com/jackc/pgx/v5/stdlib"`) {
			t.Errorf("got %v, want the import", err)
		}
	}
}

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
	if err := open.PingPostgres(ctx, db); !errors.Is(err, context.Canceled) {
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
		if got := strings.ReplaceAll(open.PostgresDSN(c.section, c.driver), "'", ""); got != c.want {
			t.Errorf("%s: got %s, want %s", c.driver, got, c.want)
		}
	}
}

package connect

import (
	"context"
	"crypto/x509"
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

// stuckConnector ignores its caller's context, as lib/pq does when the server does not respond.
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
		driver string
		dsn    config.Secret
		want   string
	}{
		{"pgx/v5", "postgres://u:p@[::1]:1/d", "connect_timeout=5 dbname=d host=::1 password=p port=1 user=u"},
		{"pgx/v5", "postgres://h?sslmode=verify-full&sslrootcert=a&passfile=f&connect_timeout=9",
			"connect_timeout=9 host=h passfile=f sslmode=verify-full sslrootcert=a"},
		{"pgx/v5", "postgres://a,b", "connect_timeout=2 host=a,b target_session_attrs=primary"},
		{"pgx/v5", "host=a,b connect_timeout=3 target_session_attrs=any", "connect_timeout=3 host=a,b target_session_attrs=any"},
		{"pgx/v5", "binary_parameters=yes", "connect_timeout=5 default_query_exec_mode=cache_describe"},
		{"pgx/v5", "default_query_exec_mode=exec", "connect_timeout=5 default_query_exec_mode=exec"},
		{"postgres", "binary_parameters=yes", "binary_parameters=yes connect_timeout=5"},
		{"postgres", "default_query_exec_mode=cache_describe", "binary_parameters=yes connect_timeout=5"},
		{"postgres", "default_query_exec_mode=cache_statement", "connect_timeout=5"},
	} {
		if got := strings.ReplaceAll(postgresDSN(config.Postgres{DSN: c.dsn}, c.driver), "'", ""); got != c.want {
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
	filled := driver("\n u:p@tcp(db:3306)/d?loc=Local&time_zone=%27%2B08%3A00%27 \t")
	if filled.Timeout != 5*time.Second || filled.ReadTimeout != 0 || filled.WriteTimeout != 0 ||
		filled.Params["time_zone"] != "'+08:00'" ||
		filled.Loc != time.Local || filled.User != "u" || filled.Passwd != "p" || filled.Params["autocommit"] != "1" || len(filled.Params) != 4 {
		t.Errorf("got %v, %v, %v and %v, want what the configuration says", filled.Timeout, filled.ReadTimeout,
			filled.WriteTimeout, filled.Params)
	}
	kept := driver("u:p@tcp(db:3306)/d?timeout=7s&readTimeout=8s&writeTimeout=9s&SQL_select_limit=2")
	if kept.Timeout != 7*time.Second || kept.ReadTimeout != 8*time.Second || kept.WriteTimeout != 9*time.Second ||
		len(kept.Params) != 3 || kept.Params["SQL_select_limit"] != "2" {
		t.Errorf("got %v, %v, %v and %v, want what the DSN says", kept.Timeout, kept.ReadTimeout, kept.WriteTimeout,
			kept.Params)
	}
}

func TestStoreReceivesTheConfiguredSettings(t *testing.T) {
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

// The error for an expired certificate contains the current time, which differs between two checks.
func TestAnExpiredCertificateIsReportedOnce(t *testing.T) {
	err := ExplainRedis(errors.Join(
		x509.CertificateInvalidError{Reason: x509.Expired, Detail: "current time 08:50:07 is after 07:50:07"},
		x509.CertificateInvalidError{Reason: x509.Expired, Detail: "current time 08:50:08 is after 07:50:07"},
	), true)
	if len(SplitErrors(err)) != 1 {
		t.Errorf("got %v, want one error", err)
	}
}

// Redis 6 quotes a command with backticks, and later versions with apostrophes.
func TestASentinelIsRecognizedInEveryRedisVersion(t *testing.T) {
	for _, command := range []string{"`evalsha`", "`select`", "'evalsha'", "'select'"} {
		err := ExplainRedis(errors.New("ERR unknown command "+command+", with args beginning with: "), false)
		if want := "store.redis.sentinel.master_name: "; !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want it to start with %q", err, want)
		}
	}
}

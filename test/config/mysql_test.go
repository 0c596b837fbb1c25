package config_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// atMySQL creates a new table and returns a configuration that uses it.
func atMySQL(t *testing.T, address string) config.Config {
	t.Helper()
	c := configured()
	c.Store.Type = "mysql"
	m := &c.Store.MySQL
	m.Address = address
	m.Database = "dedup"
	m.Username = "root"
	m.Migrate = true
	m.Table = "open_" + store.NewOwner().String()
	return c
}

// tables is a pool to look at the tables of c with. It drops them at the end.
func tables(t *testing.T, c config.Config) *sql.DB {
	t.Helper()
	db, err := sql.Open("mysql", "root@tcp("+c.Store.MySQL.Address+")/dedup")
	must(t, err)
	t.Cleanup(func() {
		if _, err := db.Exec("DROP TABLE IF EXISTS " + c.Store.MySQL.Table); err != nil {
			t.Error(err)
		}
		must(t, db.Close())
	})
	return db
}

func onSQL(t *testing.T, test func(t *testing.T, c config.Config)) {
	testserver.OnSQL(t, func(t *testing.T, address string) { test(t, atMySQL(t, address)) })
}

func TestDatabaseIsMigratedIfConfigured(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, c config.Config) {
		tables(t, c)
		c.Store.MySQL.Migrate = false
		fails(t, c, "store.mysql.migrate")
		_, _, err := open.Store(t.Context(), c)
		if err == nil || !strings.Contains(err.Error(), "run: CREATE TABLE") {
			t.Errorf("got %v, want the statement that creates the table", err)
		}
		c.Store.MySQL.Migrate = true
		works(t, c)
		c.Store.MySQL.Migrate = false
		works(t, c)
		c.Store.MySQL.DSN = config.Secret("root@tcp(" + c.Store.MySQL.Address + ")/dedup")
		c.Store.MySQL.Address = ""
		c.Store.MySQL.Database = ""
		c.Store.MySQL.Username = ""
		works(t, c)
	})
}

func TestEveryRepairStatementIsReported(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, c config.Config) {
		db := tables(t, c)
		c.Store.MySQL.Migrate = false
		c.Store.MySQL.JavaCompatible = true
		_, err := db.Exec("CREATE TABLE " + c.Store.MySQL.Table + ` (
			application_name VARCHAR(255) NOT NULL, topic VARCHAR(255) NOT NULL, tag VARCHAR(255) NOT NULL,
			msg_uniq_key VARCHAR(255) NOT NULL, status VARCHAR(16) NOT NULL, expire_time BIGINT NOT NULL,
			UNIQUE KEY uniq_key (application_name, topic, tag, msg_uniq_key)
		) CHARSET=latin1`)
		must(t, err)
		_, _, err = open.Store(t.Context(), c)
		if err == nil || strings.Count(err.Error(), "store.mysql.migrate: ") != 2 || strings.Count(err.Error(), "ALTER") != 2 {
			t.Errorf("got %v, want both statements", err)
		}
		_, err = db.Exec("ALTER TABLE " + c.Store.MySQL.Table + " ADD UNIQUE KEY tag_key (tag)")
		must(t, err)
		_, _, err = open.Store(t.Context(), c)
		if err == nil || !strings.HasPrefix(err.Error(), "store.mysql: ") {
			t.Errorf("got %v, want the table named", err)
		}
	})
}

func TestRecordsOfTheJavaOriginalAreInItsTable(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, c config.Config) {
		db := tables(t, c)
		c.Store.MySQL.JavaCompatible = true
		works(t, c)
		var status string
		must(t, db.QueryRow("SELECT status FROM "+c.Store.MySQL.Table+" WHERE application_name = 'app'").Scan(&status))
		if status != "CONSUMED" {
			t.Errorf("got the status %q, want CONSUMED", status)
		}
	})
}

func TestAConsumerWithItsRecordsInADatabase(t *testing.T) {
	t.Parallel()
	onSQL(t, func(t *testing.T, c config.Config) {
		db := tables(t, c)
		b := rmqtest.Start(t, rmqtest.Options{})
		c.RocketMQ.NameServers = []string{b.NameServer()}
		c.RocketMQ.DelayLevels = b.DelayLevels()
		c.RocketMQ.Group = "open-" + store.NewOwner().String()[:12]
		c.RocketMQ.ConsumeMessageBatchMaxSize = 1
		c.Defaults.Lease = 2 * time.Second
		produce(t, c, [][3]string{
			{"orders", "paid", "A1"}, {"orders", "paid", "A1"}, {"orders", "paid", "fails"}, {"orders", "paid", "A2"},
		})
		got := consumed(t, c, open.Run, 4)
		if got["orders A1"] != 1 || got["orders A2"] != 1 || got["orders fails"] != 2 || len(got) != 3 {
			t.Errorf("runs: got %v, want A1 and A2 once, fails twice", got)
		}
		var done int
		must(t, db.QueryRow("SELECT COUNT(*) FROM "+c.Store.MySQL.Table+" WHERE status = 'CONSUMED'").Scan(&done))
		if done != 3 {
			t.Errorf("got %d done records, want 3", done)
		}
	})
}

func TestDatabasesThatDoNotFit(t *testing.T) {
	t.Parallel()
	server := testserver.MariaDB(t)
	server.Exec("CREATE USER dedup IDENTIFIED BY '" + secret + "'; GRANT SELECT ON dedup.* TO dedup;")
	server.Exec("CREATE USER locked_out ACCOUNT LOCK")
	for _, row := range []struct {
		name, setting string
		change        func(*config.MySQL)
	}{
		{"a wrong password", "store.mysql.password", func(m *config.MySQL) {
			m.Username = "dedup"
			m.Password = secret + "!"
		}},
		{"no password", "store.mysql.password", func(m *config.MySQL) { m.Username = "dedup" }},
		{"an unknown user", "store.mysql.password", func(m *config.MySQL) {
			m.Username = "nobody"
			m.Password = secret
		}},
		{"a user without permissions", "store.mysql: .*(denied|locked)", func(m *config.MySQL) {
			m.Username = "dedup"
			m.Password = secret
		}},
		{"a locked account", "store.mysql: .*(denied|locked)", func(m *config.MySQL) { m.Username = "locked_out" }},
		{"no such database", "store.mysql: .*Unknown database", func(m *config.MySQL) { m.Database = "nowhere" }},
		{"nobody there", "store.mysql: ", func(m *config.MySQL) { m.Address = "127.0.0.1:1" }},
		{"no such host", "store.mysql: ", func(m *config.MySQL) { m.Address = "no-such-host.invalid:3306" }},
		{"no TLS", "store.mysql.*(TLS|tls)", func(m *config.MySQL) { m.TLS.Enabled = true }},
		{"a DSN with a wrong password", "store.mysql.dsn", func(m *config.MySQL) {
			*m = withDSN(*m, "dedup:"+secret+"!@tcp("+m.Address+")/dedup")
		}},
		{"a DSN that limits the rows of a query", "store.mysql: .*sql_select_limit", func(m *config.MySQL) {
			*m = withDSN(*m, "root@tcp("+m.Address+")/dedup?sql_select_limit=100")
		}},
		{"a DSN that turns autocommit off", "store.mysql: .*autocommit", func(m *config.MySQL) {
			*m = withDSN(*m, "root@tcp("+m.Address+")/dedup?autocommit=0")
		}},
		{"a DSN with an unknown time zone", "config: store.mysql.dsn: .*time zone is unknown.*tzdata", func(m *config.MySQL) {
			*m = withDSN(*m, "root@tcp("+m.Address+")/dedup?loc="+secret)
		}},
		{"a DSN with an unknown parameter", "store.mysql: .*Unknown system variable", func(m *config.MySQL) {
			*m = withDSN(*m, "root@tcp("+m.Address+")/dedup?no_such_variable=1")
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := atMySQL(t, server.Addr())
			row.change(&c.Store.MySQL)
			fails(t, c, row.setting)
		})
	}
	t.Run("silent", func(t *testing.T) {
		proxy := testserver.NewProxy(t, server.Addr())
		proxy.BlackHole(true)
		failsWithin(t, time.Second, atMySQL(t, proxy.Addr()), "store.mysql: ")
	})
}

// withDSN is m with a DSN instead of fields.
func withDSN(m config.MySQL, dsn string) config.MySQL {
	m.Address = ""
	m.Database = ""
	m.Username = ""
	m.Password = ""
	m.DSN = config.Secret(dsn)
	return m
}

func TestEncryptionOfADatabase(t *testing.T) {
	t.Parallel()
	ca := testserver.NewCA(t)
	other := testserver.NewCA(t)
	serve := func(host string, until time.Time, more ...string) string {
		cert := ca.Issue(t, host, until)
		args := append(more, "--ssl-cert="+cert.CertFile, "--ssl-key="+cert.KeyFile, "--ssl-ca="+ca.File())
		return testserver.MariaDB(t, args...).Addr()
	}
	soon := time.Now().Add(time.Hour)
	trusted := serve("127.0.0.1", soon, "--require-secure-transport=ON")
	elsewhere := serve("db.internal", soon)
	for _, row := range []struct {
		name, addr string
		tls        config.TLS
		setting    string
	}{
		{"trusted", trusted, config.TLS{Enabled: true, CAFile: ca.File()}, ""},
		{"named", elsewhere, config.TLS{Enabled: true, CAFile: ca.File(), ServerName: "db.internal"}, ""},
		{"another name", elsewhere, config.TLS{Enabled: true, CAFile: ca.File()}, "store.mysql: .*x509"},
		{"another authority", trusted, config.TLS{Enabled: true, CAFile: other.File()}, "store.mysql: .*x509"},
		{"too old", serve("127.0.0.1", soon, "--tls-version=TLSv1.1"), config.TLS{Enabled: true, CAFile: ca.File()}, "store.mysql.*(TLS|tls)"},
		{"not verified, as configured", elsewhere, config.TLS{Enabled: true, Insecure: true}, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			fields := atMySQL(t, row.addr)
			fields.Store.MySQL.TLS = row.tls
			byDSN := fields
			byDSN.Store.MySQL = withDSN(fields.Store.MySQL, "root@tcp("+row.addr+")/dedup")
			for _, c := range []config.Config{fields, byDSN} {
				if row.setting == "" {
					works(t, c)
					continue
				}
				fails(t, c, row.setting)
			}
		})
	}
	t.Run("the server wants it", func(t *testing.T) {
		fails(t, atMySQL(t, trusted), "store.mysql.password") // MariaDB says no more than that access is denied
		_, _, err := open.Store(t.Context(), atMySQL(t, trusted))
		if err == nil || !strings.Contains(err.Error(), "or requires TLS") {
			t.Errorf("got %v, want TLS named", err)
		}
	})
}

// Whatever is wrong with a DSN, what is said of it never shows it: the driver
// takes the password for a network, a name or a time where a sign is missing.
func TestAWrongDSNIsNeverShown(t *testing.T) {
	t.Parallel()
	for _, dsn := range []string{
		secret,
		"root:" + secret + "/dedup",
		"root:" + secret + "(127.0.0.1:1)/dedup",
		"root:" + secret + "@127.0.0.1:1/dedup",
		"root:" + secret + "@tcp(127.0.0.1:1/dedup",
		"root:" + secret + "@tcp(127.0.0.1:1)",
		"root:" + secret + "@tcp(127.0.0.1:1)/",
		"mysql://root:" + secret + "@127.0.0.1:1/dedup",
		"root:" + secret + "@tcp(127.0.0.1:1)/dedup?timeout=" + secret,
		"root:" + secret + "@tcp(127.0.0.1:1)/dedup?tls=" + secret,
		"root:" + secret + "@tcp(127.0.0.1:1)/dedup?parseTime=" + secret,
		"root:" + secret + "@tcp(127.0.0.1:1)/dedup?serverPubKey=" + secret,
		"root@tcp(127.0.0.1:1)/dedup?password=" + secret,
		"root:" + secret + "@tcp(127.0.0.1:1)/dedup",
	} {
		c := configured()
		c.Store.Type = "mysql"
		c.Store.MySQL.DSN = config.Secret(dsn)
		ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
		_, _, err := open.Store(ctx, c)
		cancel()
		shown := strings.Join([]string{fmt.Sprintf("%v %+v %#v", err, err, err), fmt.Sprint(c), c.String()}, " ")
		if err == nil || !strings.Contains(err.Error(), "store.mysql") || strings.Contains(shown, secret) {
			t.Errorf("%s: got %s, want an error about store.mysql without the secret", dsn, shown)
		}
	}
}

func TestATableThatTheStoreRejectsIsReportedUnderItsKey(t *testing.T) {
	t.Parallel()
	c := atMySQL(t, "127.0.0.1:1")
	c.Store.MySQL.Table = "a.b"
	fails(t, c, `config: store.mysql.table: "a.b": must be`)
}

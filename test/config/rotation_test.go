package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "github.com/lib/pq" // The tests of dedupctl use pgx, which would be preferred if both were linked.
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// account is the user "app" on a private server.
type account struct {
	store       string // the section store, which names the file "secret"
	format      string // of that file, with %s for the password
	setPassword func(string)
	disconnect  func()
}

var accounts = map[string]func(*testing.T) account{
	"Redis": func(t *testing.T) account {
		s := testserver.Redis(t)
		return redisAccount(t, "addrs: ["+s.Addr()+"]", s)
	},
	"Redis Cluster": func(t *testing.T) account {
		c := testserver.Cluster(t, 3, 0)
		return redisAccount(t, "cluster: true, addrs: ["+strings.Join(c.Addrs(), ", ")+"]", c.Masters...)
	},
	"Redis behind Sentinel": func(t *testing.T) account {
		s := testserver.Sentinel(t)
		keys := "sentinel: {master_name: " + testserver.MasterName + "}, addrs: [" + strings.Join(s.Addrs(), ", ") + "]"
		return redisAccount(t, keys, s.Master, s.Replica)
	},
	"MariaDB with password_file": func(t *testing.T) account {
		s := testserver.MariaDB(t)
		return mariaDBAccount(s, "address: "+s.Addr()+", database: dedup, username: app, password_file: secret", "%s")
	},
	"MariaDB with dsn_file": func(t *testing.T) account {
		s := testserver.MariaDB(t)
		return mariaDBAccount(s, "dsn_file: secret", "app:%s@tcp("+s.Addr()+")/dedup")
	},
	"PostgreSQL": postgresAccount,
}

func redisAccount(t *testing.T, keys string, nodes ...*testserver.Server) account {
	onEachNode := func(command ...any) {
		for _, node := range nodes {
			admin := redis.NewClient(&redis.Options{Addr: node.Addr(), ReadTimeout: wait.Limit})
			must(t, admin.Do(t.Context(), command...).Err())
			must(t, admin.Close())
		}
	}
	return account{
		store:       "{redis: {username: app, password_file: secret, " + keys + "}}",
		format:      "%s",
		setPassword: func(p string) { onEachNode("acl", "setuser", "app", "on", "resetpass", ">"+p, "~*", "&*", "+@all") },
		disconnect:  func() { onEachNode("client", "kill", "user", "app") },
	}
}

func mariaDBAccount(s *testserver.SQLServer, keys, format string) account {
	s.Exec("CREATE USER app@'127.0.0.1'; GRANT ALL ON dedup.* TO app@'127.0.0.1'")
	return account{
		store:       "{type: mysql, mysql: {migrate: true, " + keys + "}}",
		format:      format,
		setPassword: func(p string) { s.Exec("ALTER USER app@'127.0.0.1' IDENTIFIED BY '" + p + "'") },
		disconnect:  func() { s.Exec("KILL USER app") },
	}
}

func postgresAccount(t *testing.T) account {
	s := testserver.Postgres(t)
	s.Exec("CREATE USER app; GRANT ALL ON SCHEMA public TO app")
	rules := "host all app all scram-sha-256\nhost all all all trust\n"
	must(t, os.WriteFile(s.Exec("SHOW hba_file"), []byte(rules), 0o600))
	s.Restart()
	return account{
		store:       "{type: postgres, postgres: {migrate: true, dsn_file: secret}}",
		format:      "postgres://app:%s@" + s.Addr() + "/dedup?sslmode=disable",
		setPassword: func(p string) { s.Exec("ALTER USER app PASSWORD '" + p + "'") },
		disconnect: func() {
			s.Exec("SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'app'")
		},
	}
}

func TestAStoreReconnectsWithARotatedPassword(t *testing.T) {
	for name, newAccount := range accounts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAccount(t)
			dir := t.TempDir()
			rotate := func(password string) {
				a.setPassword(password)
				must(t, os.WriteFile(filepath.Join(dir, "secret"), fmt.Appendf(nil, a.format+"\r\n", password), 0o600))
			}
			rotate(secret + "1")
			file := filepath.Join(dir, "consumer.yaml")
			text := "rocketmq: {name_servers: [127.0.0.1:1], group: g}\ntopics: [{name: orders, key: keys}]\nstore: " + a.store
			must(t, os.WriteFile(file, []byte(text), 0o600))
			c, err := config.Load(file)
			must(t, err)
			rotate(secret + "2") // between loading and opening
			s, closeStore, err := open.Store(t.Context(), c)
			must(t, err)
			defer closeStore()

			rotate(secret + "3")
			a.disconnect()
			wait.UntilSuccess(t, "a claim succeeds", func() error {
				k := store.Key{Application: "app", Topic: "orders", ID: store.NewOwner().String()}
				claim := store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour}
				_, err := contract.Single(s).Claim(t.Context(), claim)
				return err
			})
		})
	}
}

package config_test

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// secret must never be seen.
const secret = "hunter2-very-secret"

func at(addrs ...string) config.Config {
	c := configured()
	c.Store.Redis.Addrs = addrs
	return c
}

// works wants a store that can claim and complete. It leaves a record that ends
// after a minute.
func works(t *testing.T, c config.Config) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	s, closeStore, err := open.Store(ctx, c)
	if err != nil {
		t.Fatalf("Store: %v", err)
	}
	k := store.Key{Application: "app", Topic: "orders", ID: store.NewOwner().String()}
	owner := store.NewOwner()
	one := contract.Single(s)
	v, err := one.Claim(ctx, store.Claim{Key: k, Owner: owner, Lease: time.Minute, AttemptRetention: time.Hour})
	if err != nil || v.State != store.Claimed {
		t.Errorf("claim: got %v, %v, want claimed", v.State, err)
	}
	if got, err := one.Complete(ctx, k, owner, time.Minute); err != nil || got != store.Completed {
		t.Errorf("complete: got %v, %v, want completed", got, err)
	}
	if err := closeStore(); err != nil {
		t.Errorf("close: %v", err)
	}
	if contract.IsInstant(s) {
		return
	}
	if _, err := one.Complete(ctx, k, owner, time.Minute); err == nil {
		t.Error("the closed store still responds")
	}
}

// fails expects an error that starts with the pattern and contains no secret.
func fails(t *testing.T, c config.Config, pattern string) {
	t.Helper()
	failsWithin(t, wait.Limit, c, pattern)
}

// failsWithin is for servers that do not respond.
func failsWithin(t *testing.T, d time.Duration, c config.Config, pattern string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	_, _, err := open.Store(ctx, c)
	if err == nil || !regexp.MustCompile("^"+pattern).MatchString(err.Error()) {
		t.Fatalf("got %v, want an error that starts with %s", err, pattern)
	}
	if strings.Contains(err.Error(), secret) {
		t.Errorf("the error shows a secret: %v", err)
	}
	if len(regexp.MustCompile(pattern).FindAllString(err.Error(), -1)) != 1 {
		t.Errorf("the error says the same twice: %v", err)
	}
}

func TestTheMemoryStoreNeedsNoServer(t *testing.T) {
	c := configured()
	c.Store = config.Store{Type: "memory"}
	works(t, c)
	if !strings.Contains(logged.String(), "records are lost when the process exits") {
		t.Error("the log lacks the warning of the configuration")
	}
}

func TestTheTestRedisWorks(t *testing.T) {
	works(t, at(testserver.Shared(t, "DEDUP_TEST_REDIS")))
}

func TestDatabaseAtRedisAddressIsReported(t *testing.T) {
	t.Parallel()
	fails(t, at(testserver.Shared(t, "DEDUP_TEST_MARIADB")), "store.redis: ")
}

func TestRiskySettingsAreOnlyLogged(t *testing.T) {
	works(t, at(testserver.Redis(t).Addr()))
	if !strings.Contains(logged.String(), "appendonly") {
		t.Error("the log does not warn that the server loses records in a crash")
	}
}

func TestAnInvalidConfigurationConnectsNowhere(t *testing.T) {
	c := configured()
	c.Store.Redis.Addrs = nil
	c.RocketMQ.Group = ""
	_, _, err := open.Store(t.Context(), c)
	if all := (config.Problems{}); !errors.As(err, &all) || len(all) != 2 {
		t.Errorf("got %v, want both problems", err)
	}
}

func TestUserAndPassword(t *testing.T) {
	t.Parallel()
	server := testserver.Redis(t)
	admin := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer admin.Close()
	for _, command := range [][]any{
		{"acl", "setuser", "dedup", "on", ">" + secret, "~*", "+@all"},
		{"acl", "setuser", "weak", "on", ">" + secret, "~*", "-@all", "+info"},
		{"config", "set", "requirepass", secret},
	} {
		if err := admin.Do(t.Context(), command...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []struct{ name, user, password, setting string }{
		{"the default user", "", secret, ""},
		{"a user of its own", "dedup", secret, ""},
		{"no password", "", "", "store.redis: .*(NOAUTH|WRONGPASS)"},
		{"a wrong password", "", secret + "!", "store.redis: .*(NOAUTH|WRONGPASS)"},
		{"an unknown user", "nobody", secret, "store.redis: .*(NOAUTH|WRONGPASS)"},
		{"a user without permissions", "weak", secret, "store.redis: .*NOPERM.*evalsha"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := at(server.Addr())
			c.Store.Redis.Username = row.user
			c.Store.Redis.Password = config.Secret(row.password)
			if row.setting == "" {
				works(t, c)
				return
			}
			fails(t, c, row.setting)
		})
	}
}

func TestEncryption(t *testing.T) {
	t.Parallel()
	ca := testserver.NewCA(t)
	other := testserver.NewCA(t)
	soon := time.Now().Add(time.Hour)
	trusted := testserver.Redis(t, ca.Issue(t, "127.0.0.1", soon).RedisArgs(ca)...)
	elsewhere := testserver.Redis(t, ca.Issue(t, "redis.internal", soon).RedisArgs(ca)...)
	expired := testserver.Redis(t, ca.Issue(t, "127.0.0.1", time.Now().Add(-time.Hour)).RedisArgs(ca)...)
	plain := testserver.Redis(t)
	for _, row := range []struct {
		name, addr string
		tls        config.TLS
		setting    string
	}{
		{"trusted", trusted.Addr(), config.TLS{Enabled: true, CAFile: ca.File()}, ""},
		{"named", elsewhere.Addr(), config.TLS{Enabled: true, CAFile: ca.File(), ServerName: "redis.internal"}, ""},
		{"another name", elsewhere.Addr(), config.TLS{Enabled: true, CAFile: ca.File()}, "store.redis: .*x509"},
		{"another authority", trusted.Addr(), config.TLS{Enabled: true, CAFile: other.File()}, "store.redis: .*x509"},
		{"expired", expired.Addr(), config.TLS{Enabled: true, CAFile: ca.File()}, "store.redis: .*x509"},
		{"the server wants it", trusted.Addr(), config.TLS{}, "store.redis.tls.enabled"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := at(row.addr)
			c.Store.Redis.TLS = row.tls
			if row.setting == "" {
				works(t, c)
				return
			}
			fails(t, c, row.setting)
		})
	}
	t.Run("the server wants none", func(t *testing.T) {
		c := at(plain.Addr())
		c.Store.Redis.TLS.Enabled = true
		failsWithin(t, time.Second, c, "store.redis.tls.enabled")
	})
}

func TestServersThatDoNotFit(t *testing.T) {
	t.Parallel()
	t.Run("nobody there", func(t *testing.T) { fails(t, at("127.0.0.1:1"), "store.redis: ") })
	t.Run("no such host", func(t *testing.T) { fails(t, at("no-such-host.invalid:6379"), "store.redis: ") })
	t.Run("silent", func(t *testing.T) {
		proxy := testserver.NewProxy(t, "127.0.0.1:1")
		proxy.BlackHole(true)
		c := at(proxy.Addr())
		failsWithin(t, time.Second, c, "store.redis: ")
	})
	t.Run("database out of range", func(t *testing.T) {
		c := at(testserver.Redis(t).Addr())
		c.Store.Redis.DB = 99
		fails(t, c, "store.redis: .*DB index")
	})
	t.Run("evicting", func(t *testing.T) {
		c := at(testserver.Redis(t, "--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru").Addr())
		fails(t, c, "store.redis.allow_eviction")
		c.Store.Redis.AllowEviction = true
		works(t, c)
	})
	t.Run("without INFO", func(t *testing.T) {
		c := at(testserver.Redis(t, "--rename-command", "INFO", "").Addr())
		fails(t, c, "store.redis.no_info")
		c.Store.Redis.NoInfo = true
		works(t, c)
	})
	t.Run("not a cluster", func(t *testing.T) {
		c := at(testserver.Redis(t).Addr())
		c.Store.Redis.Cluster = true
		fails(t, c, "store.redis: .*cluster support disabled")
	})
}

func TestACluster(t *testing.T) {
	t.Parallel()
	c := at(testserver.Cluster(t, 1, 0).Addrs()...)
	fails(t, c, "store.redis.cluster")
	c.Store.Redis.Cluster = true
	works(t, c)
}

func TestTheTestClusterWorks(t *testing.T) {
	t.Parallel()
	c := at(strings.Split(testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), ",")...)
	c.Store.Redis.Cluster = true
	works(t, c)
}

func TestSentinels(t *testing.T) {
	t.Parallel()
	set := testserver.Sentinel(t, "--requirepass", secret)
	c := at(set.Addrs()...)
	c.Store.Redis.Sentinel = config.Sentinel{MasterName: testserver.MasterName, Password: secret}
	works(t, c)

	unknown := c
	unknown.Store.Redis.Sentinel.MasterName = "others"
	fails(t, unknown, "store.redis.sentinel.master_name")

	wrongPassword := c
	wrongPassword.Store.Redis.Sentinel.Password = secret + "!"
	fails(t, wrongPassword, "store.redis.sentinel.password")

	fails(t, at(set.Replica.Addr()), "store.redis.addrs: .*replica")

	unnamed := at(set.Sentinels[0].Addr())
	unnamed.Store.Redis.Password = secret
	for db := range 2 { // With a database other than 0, the client's first command is SELECT.
		unnamed.Store.Redis.DB = db
		fails(t, unnamed, "store.redis.sentinel.master_name")
	}

	absent := c
	absent.Store.Redis.Addrs = []string{"127.0.0.1:1"}
	failsWithin(t, 2*time.Second, absent, "store.redis: ")
}

func TestTheMasterIsFoundAfterTheHostOfASentinelHasVanished(t *testing.T) {
	t.Parallel()
	set := testserver.Sentinel(t, "--tcp-backlog", "8")
	first := set.Sentinels[0]
	c := at(first.Addr()) // The client learns of the other sentinels from this one.
	c.Store.Redis.Sentinel.MasterName = testserver.MasterName
	c.Store.Redis.DialTimeout = time.Second
	c.Store.Redis.PoolSize = 200 // By itself, go-redis gives a sentinel up only after this many failed dials.
	s, closeStore, err := open.Store(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore()

	// Once the backlog of a paused server is full, connection attempts get no response, as if the host were down.
	first.Pause()
	for {
		conn, err := net.DialTimeout("tcp", first.Addr(), time.Second)
		if err != nil {
			break
		}
		defer conn.Close()
	}
	set.Master.Kill()
	set.Master.Restart()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	k := store.Key{Application: "app", Topic: "orders", ID: "1"}
	for {
		_, err := contract.Single(s).Complete(ctx, k, store.NewOwner(), time.Minute)
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("got %v, want a response from the master", err)
		}
	}
}

func TestTheTestSentinelsWork(t *testing.T) {
	t.Parallel()
	c := at(strings.Split(testserver.Shared(t, "DEDUP_TEST_REDIS_SENTINEL"), ",")...)
	c.Store.Redis.Sentinel.MasterName = testserver.Shared(t, "DEDUP_TEST_REDIS_MASTER")
	works(t, c)
	c.Store.Redis.Sentinel.MasterName = "others"
	fails(t, c, "store.redis.sentinel.master_name")
}

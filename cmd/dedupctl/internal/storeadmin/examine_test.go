package storeadmin_test

import (
	"log/slog"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/storeadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	open.LogTo(nil)
	m.Run()
}

func TestDoctorReportsAccurately(t *testing.T) {
	t.Parallel()
	const nobody = "127.0.0.1:1"
	isDown := "is down: .*; start it"
	if runtime.GOOS == "windows" { // A refused connection is not ECONNREFUSED there, so it gets the general advice.
		isDown = "is down or cannot be reached: .*; check that it is running"
	}
	silent := func(t *testing.T) string {
		proxy := testserver.NewProxy(t, nobody)
		proxy.BlackHole(true)
		return proxy.Addr()
	}
	fixed := func(addr string) func(*testing.T) string { return func(*testing.T) string { return addr } }
	started := func(args ...string) func(*testing.T) string {
		return func(t *testing.T) string { return testserver.Redis(t, args...).Addr() }
	}
	cluster := func(s *config.Store) { s.Redis.Cluster = true }
	mysql := func(s *config.Store) {
		s.Type = "mysql"
		s.MySQL.DSN = config.Secret("root@tcp(" + s.Redis.Addrs[0] + ")/dedup?timeout=2m&readTimeout=100ms")
	}
	for _, row := range []struct {
		name   string
		addr   func(*testing.T) string
		change func(*config.Store)
		want   string // a pattern for "level: what; fix" of one finding
	}{
		{"Redis is down", fixed(nobody), nil, "problem: Redis " + isDown},
		{"Redis is silent", silent, func(s *config.Store) { s.Redis.ReadTimeout = 50 * time.Millisecond },
			"problem: Redis is not responding"},
		{"a typo in the port", fixed("127.0.0.1:6379x"), nil, "problem: the port of Redis is not a number"},
		{"an unknown host", fixed("no-such-host.invalid:6379"), nil, "problem: the (host name of|DNS lookup for) Redis"},
		{"the sentinels are down", fixed(nobody), func(s *config.Store) { s.Redis.Sentinel.MasterName = "records" },
			"problem: every sentinel (is down|is not responding)"},
		{"the nodes are down", fixed(nobody), cluster, "problem: a node of the Redis cluster is down"},
		{"a wrong password", started("--requirepass", "secret"), func(s *config.Store) { s.Redis.Password = "other" },
			"problem: .*WRONGPASS.*; check store.redis"},
		{"Redis echoes the password", started("--rename-command", "HELLO", "", "--rename-command", "AUTH", ""),
			func(s *config.Store) { s.Redis.Password = "hunter2" }, "problem: .*unknown command .auth.; check"},
		{"Redis is full", started("--maxmemory", "1"), nil, "problem: Redis is out of memory"},
		{"no TIME", started("--rename-command", "TIME", ""), nil, "problem: .*rejected the TIME command"},
		{"no permission to PING", started("--user", "default", "on", "nopass", "~*", "+@all", "-ping"), nil, "ok: passes"},
		{"no INFO", started("--rename-command", "INFO", ""), func(s *config.Store) { s.Redis.NoInfo = true },
			"note: not checked .*no_info is set"},
		{"MySQL is down", fixed(nobody), mysql, "problem: MySQL " + isDown},
		{"MySQL is silent", silent, mysql, "problem: MySQL is not responding"},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			c := at(row.addr(t)).Store
			c.Redis.DialTimeout = wait.Limit
			c.Redis.ReadTimeout = wait.Limit
			if row.change != nil {
				row.change(&c)
			}
			stalls := wait.WatchStalls(t.Context())
			var lines string
			for _, f := range storeadmin.Examine(t.Context(), c, nil) {
				lines += f.Level + ": " + strings.ReplaceAll(f.What, "\n", " ") + "; " + f.Fix + "\n"
			}
			// Stalls can use up the ten seconds that Examine gives a server.
			timedOut := stalls.Total() > 8*time.Second && strings.Contains(lines, "problem: ")
			if len(regexp.MustCompile(row.want).FindAllString(lines, -1)) != 1 && !timedOut {
				t.Errorf("got\n%swant one finding like %q", lines, row.want)
			}
		})
	}
}

func TestTheDoctorWarnsOfASplitBrainOnlyUnderSentinels(t *testing.T) {
	t.Parallel()
	set := testserver.Sentinel(t)
	master := redis.NewClient(&redis.Options{Addr: set.Master.Addr(), ReadTimeout: wait.Limit})
	defer master.Close()
	must(t, master.Do(t.Context(), "ACL", "SETUSER", "cloud", "on", ">secret", "~*", "+@all", "-config", "-@pubsub").Err())
	throughSentinels := at(set.Addrs()...).Store
	throughSentinels.Redis.Sentinel.MasterName = testserver.MasterName
	throughSentinels.Redis.Username = "cloud"
	throughSentinels.Redis.Password = "secret"
	finds := func(c config.Store, pattern string) {
		t.Helper()
		wait.Until(t, "the finding matches "+pattern, func() bool {
			var found string
			all := storeadmin.Examine(t.Context(), c, nil)
			for _, f := range all {
				if f.Check == "split brain" {
					found = f.Level + ": " + f.Fix
				}
			}
			return all[0].Level == "ok" && regexp.MustCompile(pattern).MatchString(found)
		})
	}
	const unset = "^warning: run at least two replicas.* min-replicas-to-write 1 and min-replicas-max-lag"
	finds(throughSentinels, unset)
	finds(at(set.Master.Addr()).Store, unset)
	finds(at(testserver.Redis(t).Addr()).Store, "^$")
	cluster := at(strings.Split(testserver.Shared(t, "DEDUP_TEST_REDIS_CLUSTER"), ",")...).Store
	cluster.Redis.Cluster = true
	finds(cluster, "^$")

	must(t, master.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
	finds(throughSentinels, "^warning: run at least two replicas$")
	host, port, _ := strings.Cut(set.Master.Addr(), ":")
	testserver.Redis(t, "--replicaof", host, port)
	finds(throughSentinels, "^ok")
	must(t, master.ConfigSet(t.Context(), "min-replicas-max-lag", "0").Err()) // This turns the other setting off.
	finds(throughSentinels, unset)
}

// at returns a valid configuration whose records are in the Redis at these addresses.
func at(addrs ...string) config.Config {
	c := config.Default()
	c.Application = "app"
	c.RocketMQ.NameServers = []string{"127.0.0.1:1"}
	c.RocketMQ.Group = "app"
	c.RocketMQ.ConsumeFrom = "first"
	c.Store.Redis.Addrs = addrs
	c.Topics = []config.Topic{{Name: "orders", Key: "keys"}}
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

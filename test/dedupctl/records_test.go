//go:build unix

package dedupctl

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
)

// inUse writes a configuration with nothing but a store, and returns it with that store.
func inUse(t *testing.T, section string) (string, store.Store) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	only := "store: {" + section + "}\n"
	c, err := config.Load(file(t, only+"rocketmq: {name_servers: ['127.0.0.1:1'], group: g}\ntopics: [{name: t, key: keys}]\n"))
	if err != nil {
		t.Fatal(err)
	}
	s, closeStore, err := open.Store(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := closeStore(); err != nil {
			t.Error(err)
		}
	})
	return file(t, only), s
}

// storeSections returns a function for each kind of store. It returns the configuration of a new store of that kind.
// address is that of MySQL or MariaDB.
func storeSections(t *testing.T, address string) map[string]func(*testing.T) string {
	redis := "redis: {addrs: ['" + testserver.Shared(t, "DEDUP_TEST_REDIS") + "']"
	mysql := func(t *testing.T) string {
		return "type: mysql, mysql: {address: '" + address + "', database: dedup, username: root, migrate: true, table: " +
			newTable(t, func() (*sql.DB, error) { return sql.Open("mysql", "root@tcp("+address+")/dedup") })
	}
	layers := func(t *testing.T) string { return strings.Replace(mysql(t), "type: mysql", "type: layered", 1) + "}" }
	return map[string]func(*testing.T) string{
		"redis":              func(*testing.T) string { return redis + "}" },
		"redis, beside Java": func(*testing.T) string { return redis + ", java_compatible: true}" },
		"mysql":              func(t *testing.T) string { return mysql(t) + "}" },
		"mysql, beside Java": func(t *testing.T) string { return mysql(t) + ", java_compatible: true}" },
		"sqlite": func(t *testing.T) string {
			return "type: sqlite, sqlite: {file: '" + filepath.Join(t.TempDir(), "records.db") + "'}"
		},
		"postgres": func(t *testing.T) string {
			section, _ := inPostgres(t)
			return "type: postgres, " + section
		},
		"layered, on postgres": func(t *testing.T) string {
			section, _ := inPostgres(t)
			return "type: layered, layered: {index: postgres, filter: bloom, filter_keys: 100}, " + section + ", " + redis + "}"
		},
		"layered": func(t *testing.T) string { return layers(t) + ", " + redis + "}" },
	}
}

func TestARecordCanBeReadAndForgottenInEveryStore(t *testing.T) {
	t.Parallel()
	for name, section := range storeSections(t, testserver.Shared(t, "DEDUP_TEST_MARIADB")) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, s := inUse(t, section(t))
			reportFirstStart(t, s)
			k := store.Key{Application: "g", Topic: "t", Tag: "paid", ID: "A 1:" + store.NewOwner().String()}
			readAndForget(t, f, s, k)
			showsDeadLetters(t, f, s)
			k.ID += strings.Repeat("x", settings.MaxPart)
			if strings.Contains(name, "Java") {
				if _, stderr := once(t, 4, "get", "-config", f, k.String()); !strings.Contains(stderr, "shortened to a digest") {
					t.Errorf("got %q, want why a long key cannot be found", stderr)
				}
				return
			}
			readAndForget(t, f, s, k)
		})
	}
}

// showsDeadLetters fails a message for the last time, in a transaction too if the store has them.
func TestACompactRecordIsNotListedButCanBeReadAndForgotten(t *testing.T) {
	t.Parallel()
	address := testserver.Redis(t).Addr()
	_, s := inUse(t, "redis: {addrs: ['"+address+"'], compact: 1000}")
	f, _ := inUse(t, "redis: {addrs: ['"+address+"']}") // The tool does not need the setting.
	k := store.Key{Application: "g", Topic: "t", Tag: "paid", ID: "A1"}
	if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
		t.Fatal(err)
	}
	client := goredis.NewClient(&goredis.Options{Addr: address})
	defer client.Close()
	if n, err := client.Del(t.Context(), "dedup:{"+k.String()+"}").Result(); n != 1 { // as after 30 seconds
		t.Fatalf("deleted %d full records, %v, want one", n, err)
	}
	for _, step := range []struct {
		command, want string
		code          int
	}{
		{"ls", "only keys that completed in the last 30 seconds", 4},
		{"get A1 --topic t --timeout 0", "specify the full key", 4},
		{"get g:t:paid:A1 --timeout 0", "will be skipped", 0},
		{"forget --force -y --reason=test g:t:paid:A1", "was=done", 0},
		{"get g:t:paid:A1 --timeout 0", "no record", 4},
	} {
		stdout, stderr := once(t, step.code, append(strings.Fields(step.command), "-c", f)...)
		if !strings.Contains(stdout+stderr, step.want) {
			t.Errorf("%s: got %q and %q, want %q", step.command, stdout, stderr, step.want)
		}
	}
	v := visitor{t, "http://" + call(t, nil, "serve", "-c", f, "--listen", "127.0.0.1:0").address(t)}
	matches(t, v.text(http.Get(v.site+"keys")), "only done keys from the last 30 seconds")
}

func showsDeadLetters(t *testing.T, f string, s store.Store) {
	var g dedup.ListenerGuard
	var err error
	g.Guard, err = dedup.New(s, dedup.Options{
		Logger: slog.New(slog.DiscardHandler), CallTimeout: wait.Limit,
	})
	if err != nil {
		t.Fatal(err)
	}
	tracker.New(g, s, tracker.Options{Application: "g"})
	for _, transacts := range slices.Compact([]bool{false, g.Transacts()}) {
		d := dedup.Delivery{Key: store.Key{Application: "g", Topic: "t", ID: store.NewOwner().String()}, Message: 7}
		deliver := func(err error) dedup.Result {
			if transacts {
				d.Tx = func(context.Context, *sql.Tx) error { return err }
			}
			return g.Deliver(t.Context(), d, func(context.Context) error { return err })
		}
		g.MarkDead(t.Context(), d, deliver(errors.New("boom")))
		fixture{file: f}.awaitOutput(t, "get "+d.Key.String(), "status: +dead", "expires: .*in 2[34]h")
		if got := deliver(nil); got.Outcome != dedup.Ran {
			t.Errorf("the dead letter itself: got %+v, want it to run", got)
		}
		g.MarkDead(t.Context(), d, dedup.Result{Outcome: dedup.Failed, Attempt: 1})
		fixture{file: f}.awaitOutput(t, "get "+d.Key.String(), "status: +done")
	}
}

// readAndForget follows k from a claim to its end, by the name that logs print.
func readAndForget(t *testing.T, f string, s store.Store, k store.Key) {
	t.Helper()
	one := contract.Single(s)
	says := func(code int, want string, args ...string) {
		t.Helper()
		stdout, stderr := once(t, code, args...)
		if !strings.Contains(stdout+stderr, want) {
			t.Errorf("%s: got %q and %q, want it to say %q", args[0], stdout, stderr, want)
		}
	}
	name := k.String()
	says(1, "no record", "get", "-config", f, name)
	says(1, "no record", "forget", "--force", "-y", "--reason=test", "-config", f, name)

	owner := store.NewOwner()
	v, err := one.Claim(t.Context(), store.Claim{Key: k, Owner: owner, Lease: time.Minute, AttemptRetention: time.Hour})
	if err != nil || v.State != store.Claimed {
		t.Fatalf("got %v, %v, want a claim", v.State, err)
	}
	says(0, "running", "get", name, "-config", f)
	says(0, "ends 20", "get", name, "-config", f)
	says(1, "release it first", "forget", "--force", "-y", "--reason=test", name, "-config", f)

	if _, err := one.Complete(t.Context(), k, owner, time.Hour); err != nil {
		t.Fatal(err)
	}
	says(0, "will be skipped", "get", name, "-config", f)
	stdout, _ := once(t, 0, "get", "-o", "json", "-config", f, name)
	var r struct {
		Key, Status string
		ExpiresIn   float64 `json:"expires_in_seconds"`
	}
	if err := json.Unmarshal([]byte(stdout), &r); err != nil || r.Key != name || r.Status != "done" ||
		r.ExpiresIn < 3000 || r.ExpiresIn > 3600 {
		t.Errorf("got %q, %v, want a done record that is kept for an hour", stdout, err)
	}
	says(0, "was=done", "forget", "--force", "-y", "--reason=test", name, "-config", f)
	v, err = one.Claim(t.Context(), store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour})
	if err != nil || v.State != store.Claimed || v.Attempt != 1 {
		t.Errorf("got %+v, %v, want the key to start over", v, err)
	}
}

func TestARecordThatOnlyTheCacheHasIsForgotten(t *testing.T) {
	t.Parallel()
	index := "sqlite: {file: '" + filepath.Join(t.TempDir(), "records.db") + "'}"
	layers := "type: layered, layered: {index: sqlite}, redis: {addrs: ['" + testserver.Shared(t, "DEDUP_TEST_REDIS") + "']}, " + index
	f, s := inUse(t, layers)
	k := store.Key{Application: "g", Topic: "t", ID: store.NewOwner().String()}
	if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := s.(*layeredstore.Store).Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	once(t, 0, "forget", "--force", "-y", "--reason=test", "-config", file(t, "store: {type: sqlite, "+index+"}\n"), k.String())
	for _, want := range []store.State{store.Done, store.Claimed} {
		v, err := contract.Single(s).Claim(t.Context(), store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour})
		if err != nil || v.State != want {
			t.Errorf("got %v, %v, want %v", v.State, err, want)
		}
		if want == store.Done {
			fixture{file: f}.says(t, 0, "get --application g --topic t "+k.ID, "will be skipped")
			fixture{file: f}.says(t, 0, "forget --force -y --reason=test --application g --topic t "+k.ID, "1 of 1 changed")
		}
	}
}

func TestRecordCachedInMemoryCannotBeForgottenImmediately(t *testing.T) {
	t.Parallel()
	f, s := inUse(t, "type: layered, layered: {index: sqlite, recent: memory}, sqlite: {file: '"+
		filepath.Join(t.TempDir(), "records.db")+"'}")
	k := store.Key{Application: "g", Topic: "t", ID: "A1"}
	if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
		t.Fatal(err)
	}
	once(t, 0, "get", "-config", f, k.String())
	if _, stderr := once(t, 1, "forget", "--force", "-y", "--reason=test", "-config", f, k.String()); !strings.Contains(stderr, "restart them") {
		t.Errorf("got %q, want what else to do", stderr)
	}
	fixture{file: f}.says(t, 0, "get "+k.String(), "may be skipped")
}

func TestRecordsThatCannotBeReached(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	missing := filepath.Join(t.TempDir(), "missing.db")
	for _, row := range []struct {
		section, key string
		code         int
		want         string
	}{
		{"type: memory", "g:t::1", 1, "inside the consumer's process"},
		{"type: sqlite, sqlite: {file: '" + missing + "'}", "g:t::1", 1, "store.sqlite.file: "},
		{"redis: {addrs: ['127.0.0.1:1']}", "g:t::1", 1, "store.redis: "},
		{"type: mysql, mysql: {address: '127.0.0.1:1', database: d, username: u}", "g:t::1", 1, "store.mysql: "},
		{"redis: {addr: x}", "g:t::1", 2, "store.redis.addr: "},
		{"type: memory", "", 2, "KEY is required"},
	} {
		for _, verb := range []string{"get", "forget --force --dry-run"} {
			args := append(strings.Fields(verb), "-config", file(t, "store: {"+row.section+"}\n"))
			if row.key != "" {
				args = append(args, row.key)
			}
			code := row.code
			if verb == "get" && code == 1 { // For get, 1 would mean that there is no record.
				code = 4
			}
			if _, stderr := once(t, code, args...); !strings.Contains(stderr, row.want) {
				t.Errorf("%s with %s: got %q, want %q", verb, row.section, stderr, row.want)
			}
		}
	}
	if matches, _ := filepath.Glob(missing + "*"); len(matches) > 0 {
		t.Errorf("a read-only command created %q", matches)
	}
}

func TestHandEditedRecordIsReportedAndForgotten(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	k := store.Key{Application: s.topic, Topic: s.topic, ID: "K"}
	if err := client(t).Set(t.Context(), s.prefix+"{"+k.String()+"}", "done", time.Hour).Err(); err != nil {
		t.Fatal(err)
	}
	s.produce(t, "K")
	p := s.consume(t, `echo >ran`)
	p.says(t, "dedupctl get --group "+s.topic+" --prefix "+s.prefix+" "+k.String())
	if stdout, _ := once(t, 0, "get", "-config", s.file, k.String()); !strings.Contains(stdout, "corrupt") {
		t.Errorf("got %q, want it to say that the record is corrupt", stdout)
	}
	once(t, 0, "forget", "--force", "-y", "--reason=test", "-config", s.file, k.String())
	wait.Until(t, "the message runs", func() bool { return s.read("ran") != "" })
	p.signal(t, syscall.SIGTERM)
	p.exits(t, 0)
}

func TestLogQuotesKeysForTheShell(t *testing.T) {
	t.Parallel()
	ids := []string{"quo'te", `dq"dq`, `back\slash`, "\u200binvisible", "$HOME", "a=b", "*", "订单", "a b", "~t", "#1", "!!"}
	for _, format := range []string{"text", "json"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, "key: keys", "key: json:no")
			for _, id := range ids {
				body, err := json.Marshal(map[string]string{"no": id})
				if err != nil {
					t.Fatal(err)
				}
				s.produce(t, "K", "-body", string(body))
			}
			p := call(t, []string{"DEDUP_LOG_FORMAT=" + format}, "consume", "-config", s.file, "-exec", "exit 65")
			remedy := regexp.MustCompile(`dead-letter queue.*dedupctl get ([^"]*)"`)
			var copied [][]string
			wait.Until(t, "all are dead", func() bool {
				copied = remedy.FindAllStringSubmatch(p.stderr.String(), -1)
				return len(copied) == len(ids)
			})
			p.signal(t, syscall.SIGTERM)
			p.exits(t, 0)
			for _, c := range copied {
				for _, call := range [][2]string{{"get", "exit status 65\n"}, {"forget -y --reason=test", "was=dead"}} {
					line := binary + " " + call[0] + " " + c[1] + " --redis " + testserver.Shared(t, "DEDUP_TEST_REDIS")
					if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil || !strings.Contains(string(out), call[1]) {
						t.Errorf("%s: got %q, %v, want %q", line, out, err, call[1])
					}
				}
			}
		})
	}
}

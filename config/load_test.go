package config_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

func TestEnvironmentSetsKeysMissingFromTheFile(t *testing.T) {
	want := load(t, minimal)
	t.Setenv("DEDUP_STORE_REDIS_PASSWORD", "hunter2")
	t.Setenv("DEDUP_STORE_REDIS_ADDRS", "10.0.0.7:6379, 10.0.0.8:6379")
	t.Setenv("DEDUP_STORE_REDIS_CLUSTER", "true")
	t.Setenv("DEDUP_STORE_REDIS_POOL_SIZE", "50")
	t.Setenv("DEDUP_DEFAULTS_LEASE", "45s")
	t.Setenv("DEDUP_ROCKETMQ_DELAY_LEVELS", "1s 2s 1m, 1h")
	t.Setenv("DEDUP_ROCKETMQ_GROUP", "refunds")
	t.Setenv("DEDUP_LOG_LEVEL", "debug")
	t.Setenv("DEDUP_PAUSE_AFTER", "20")
	c := load(t, minimal)
	want.PauseAfter = 20
	want.Application = "refunds"
	want.RocketMQ.Group = "refunds"
	want.Log.Level = "debug"
	want.RocketMQ.DelayLevels = []time.Duration{time.Second, 2 * time.Second, time.Minute, time.Hour}
	want.Store.Redis.Password = "hunter2"
	want.Store.Redis.Cluster = true
	want.Store.Redis.PoolSize = 50
	want.Store.Redis.Addrs = []string{"10.0.0.7:6379", "10.0.0.8:6379"}
	want.Defaults.Lease = 45 * time.Second
	if c.String() != want.String() || c.Store.Redis.Password.Reveal() != "hunter2" {
		t.Errorf("got\n%v\nwant\n%v", c, want)
	}
}

func TestEmptyVariableCountsAsNotSet(t *testing.T) {
	t.Setenv("DEDUP_ROCKETMQ_GROUP", "")
	if c := load(t, minimal); c.RocketMQ.Group != "billing" {
		t.Errorf("got group %q, want the file's", c.RocketMQ.Group)
	}
}

func TestVariableNamedLikeASectionHidesNothing(t *testing.T) {
	t.Setenv("DEDUP_STORE", "memory")
	t.Setenv("DEDUP_LOG", "debug")
	t.Setenv("DEDUP_STORE_SERVICE_HOST", "10.0.0.1")
	t.Setenv("DEDUP_PASS:hunter2", "=")
	t.Setenv("DEDUP_TOPIC", "orders") // dedupctl sets it for its commands
	t.Setenv("DEDUP_REDIS_PORT_6379_TCP", "tcp://10.0.0.1:6379")
	c := load(t, minimal+"log: {level: warn}\n")
	if c.Store.Redis.Addrs[0] != "10.0.0.5:6379" || c.Log.Level != "warn" {
		t.Errorf("got %v, want the file's store and log", c)
	}
	got := config.Problems(c.Warnings()).Error()
	want := "environment DEDUP_LOG: no such setting\n" +
		"environment DEDUP_PASS…: no such setting\n" +
		"environment DEDUP_STORE: no such setting"
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestUnknownSettingIsRejectedInFileAndEnvironment(t *testing.T) {
	for key, want := range map[string]string{
		"store.redis.pasword":          "did you mean",
		"rocketmq.pull_batch_size":     "derived from rocketmq.consume_message_batch_max_size",
		"store.watch":                  "remove it",
		"store.sqlite.synchronous":     "remove it",
		"store.mysql.read_timeout":     "readTimeout in store.mysql.dsn",
		"store.postgres.password_file": "store.postgres.dsn_file",
		"store.postgres.pgbouncer":     "default_query_exec_mode",
		"store.postgres.tls.enabled":   "sslmode",
	} {
		t.Run(key, func(t *testing.T) {
			_, inFile := config.Load(write(t, "c.yaml", nested(t, map[string]any{key: "hunter2"})))
			t.Setenv("DEDUP_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_")), "hunter2")
			_, inEnvironment := config.Load(write(t, "c.yaml", minimal))
			for _, err := range []error{inFile, inEnvironment} {
				if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
					t.Errorf("got %s, want %q and no secret", got, want)
				}
			}
		})
	}
}

func TestProblemReportsTheVariableThatSetTheValue(t *testing.T) {
	t.Setenv("DEDUP_DEFAULTS_LEASE", "10")
	t.Setenv("DEDUP_STORE_REDIS_DB", "zero")
	t.Setenv("DEDUP_ROCKETMQ_NAME_SERVERS", "ns-1:9876,ns-2")
	t.Setenv("DEDUP_ROCKETMQ_TLS", "yes")
	wantProblem(t, minimal, `environment DEDUP_DEFAULTS_LEASE: defaults.lease: "10": needs a unit, e.g. 10s
environment DEDUP_ROCKETMQ_NAME_SERVERS: rocketmq.name_servers[1]: "ns-2": must be host:port, one per entry
environment DEDUP_ROCKETMQ_TLS: rocketmq.tls: "yes": must be true or false
environment DEDUP_STORE_REDIS_DB: store.redis.db: "zero": must be an integer`)
}

func TestAPlaceholderIsRejectedInEverySource(t *testing.T) {
	const problem = "contains a placeholder such as ${NAME} or $(NAME), which is not expanded; "
	for _, c := range []struct{ key, value string }{
		{"application", "${APP}"},
		{"application", "billing-${app.env}-1"},
		{"application", "${APP:hunter2}"},
		{"application", "${APP:-hunter2}"},
		{"application", "${APP:?is required}"},
		{"application", "${apps[0]}"},
		{"application", "${应用}"},
		{"application", "$(APP)"},
		{"rocketmq.group", "${rocketmq.consumer-group}"},
		{"rocketmq.name_servers", "${NAMESRV:a:1,b:1}"},
		{"store.redis.db", "${DB}"},
		{"store.redis.password_file", "$(SECRETS)/redis"},
		{"store.redis.password", "${hunter2}"},
		{"store.redis.password", "$(hunter2)\n"},
		{"store.redis.password", "${PASSWORD:${OTHER:hunter2}}"},
		{"defaults.lease", "${LEASE:30}s"},
	} {
		t.Run(c.key+"="+c.value, func(t *testing.T) {
			variable := "DEDUP_" + strings.ToUpper(strings.ReplaceAll(c.key, ".", "_"))
			want := c.key + ": " + problem + "set " + variable + " to the actual value"
			v := newViper(t, write(t, "c.yaml", minimal))
			v.Set(c.key, c.value)
			_, inViper := config.FromViper(v, "")
			file := filepath.Join(t.TempDir(), "c.yaml")
			if err := v.WriteConfigAs(file); err != nil {
				t.Fatal(err)
			}
			_, inFile := config.Load(file)
			t.Setenv(variable, c.value)
			_, inVariable := config.Load(write(t, "c.yaml", minimal))
			for _, err := range []error{inViper, inFile, inVariable} {
				if _, got, _ := strings.Cut(fmt.Sprint(err), ": "); got != want {
					t.Errorf("got  %v\nwant %s", err, want)
				}
			}
		})
	}
	wantProblem(t, with("topics: [{name: orders, key: keys, tags: 'paid || ${ORDER_TAGS}'}]"),
		"topics[0].tags: "+problem+"write the actual value instead")
	wantProblem(t, with("topics: [{name: orders, key: keys, same_key_as: [body, 'json:$(OLD)']}]"),
		"topics[0].same_key_as[1]: "+problem+"write the actual value instead")
	for _, field := range []string{"key", "fingerprint"} {
		wantProblem(t, with("topics: [{name: orders, "+field+": '{json:shop}/${json:no}'}]"),
			"topics[0]."+field+": "+problem+"write a field of the message without the $, as in {json:no}")
	}
	wantProblem(t, with("store: {redis: {addrs: ['${REDIS}:6379']}}"),
		"store.redis.addrs[0]: "+problem+"set DEDUP_STORE_REDIS_ADDRS to the actual value")
}

func TestAVariableOverridesAPlaceholder(t *testing.T) {
	t.Setenv("DEDUP_APPLICATION", "billing")
	t.Setenv("DEDUP_STORE_REDIS_ADDRS", "a:1")
	t.Setenv("DEDUP_STORE_REDIS_PASSWORD", "hunter2")
	c := load(t, with("store: {redis: {addrs: ['${A}', '${B}'], password: '${PASSWORD}'}}\napplication: ${APP}"))
	if got := fmt.Sprint(c.Application, c.Store.Redis.Addrs, c.Store.Redis.Password.Reveal()); got != "billing[a:1]hunter2" {
		t.Errorf("got %s, want the values of the variables", got)
	}
}

func TestOtherTextWithADollarSignIsKept(t *testing.T) {
	for _, c := range []struct{ prefix, password string }{
		{"a$b:", "x${A}"}, {"$:", "${A}x"}, {"$(1):", "${A:b}x${C}"}, {"$A:", "$(A)$(B)"}, {"${:", "$(a#b)"},
	} {
		t.Setenv("DEDUP_STORE_REDIS_PREFIX", c.prefix)
		t.Setenv("DEDUP_STORE_REDIS_PASSWORD", c.password)
		if got := load(t, minimal).Store.Redis; got.Prefix != c.prefix || got.Password.Reveal() != c.password {
			t.Errorf("got %q and %q, want %+v", got.Prefix, got.Password.Reveal(), c)
		}
	}
}

func TestALineBreakAtTheEndOfAVariableIsKeptWithAWarning(t *testing.T) {
	t.Setenv("DEDUP_STORE_REDIS_USERNAME", "ann\r")
	t.Setenv("DEDUP_STORE_REDIS_PASSWORD", "hunter2\n")
	t.Setenv("DEDUP_STORE_REDIS_PREFIX", "a\nb")
	t.Setenv("DEDUP_KEY", "A42\n") // dedupctl sets it for its commands
	c := load(t, minimal)
	const text = "the value ends with a line break, probably from echo; remove it, unless the server expects it too"
	want := "environment DEDUP_STORE_REDIS_PASSWORD: store.redis.password: " + text + "\n" +
		"environment DEDUP_STORE_REDIS_USERNAME: store.redis.username: " + text
	if got := config.Problems(c.Warnings()).Error(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if got := c.Store.Redis.Password.Reveal(); got != "hunter2\n" {
		t.Errorf("got the password %q, want it with its line break", got)
	}
}

// YAML reads 010 as 8, and drops the zeros of 000: https://github.com/spf13/viper/issues/1289
func TestANumberWithALeadingZeroIsRejected(t *testing.T) {
	for _, value := range []string{"db: 010", "db: +0_10", "db: 09", `db: !!int "010"`, "password: 0123", "username: 000"} {
		wantProblem(t, "store: {redis: {"+value+"}}",
			"yaml: line 1: a number with a leading 0 is read as octal; remove the 0, or put the value in quotes")
	}
	got := load(t, with(`store: {redis: {addrs: [a:1], db: "010", password: "0123"}}`)).Store.Redis
	if got.DB != 10 || got.Password.Reveal() != "0123" {
		t.Errorf("got the database %d and the password %q, want 10 and 0123", got.DB, got.Password.Reveal())
	}
}

// fromWindows returns a text with CRLF and a byte order mark, in UTF-8 and in both forms of UTF-16.
func fromWindows(text string) []string {
	text = "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n")
	var little, big []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		little = binary.LittleEndian.AppendUint16(little, unit)
		big = binary.BigEndian.AppendUint16(big, unit)
	}
	return []string{text, string(little), string(big)}
}

func TestSecretsFromFiles(t *testing.T) {
	file := write(t, "c.yaml", strings.Replace(minimal, "{addrs:", "{password_file: secrets/redis, addrs:", 1))
	folder := filepath.Join(filepath.Dir(file), "secrets")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	secret := filepath.Join(folder, "redis")
	put := func(text string) {
		t.Helper()
		if err := os.WriteFile(secret, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	wants := func(want string) {
		t.Helper()
		if _, err := config.Load(file); err == nil || err.Error() != file+": store.redis.password_file: "+want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	wants(fmt.Sprintf("%q: %v", secret, syscall.ENOENT))
	put("\r\n")
	wants(fmt.Sprintf("%q: the file is empty", secret))
	put(strings.Repeat("x", 64<<10+1))
	wants(fmt.Sprintf("%q: larger than 65536 bytes", secret))

	put(" ${hunter2} \r\n")
	c, err := config.Load(file)
	if err != nil || c.Store.Redis.Password.Reveal() != " ${hunter2} " {
		t.Errorf("got %q, %v, want the file without its line end", c.Store.Redis.Password.Reveal(), err)
	}
	if got := fmt.Sprint(c.Warnings()); !strings.Contains(got, "password_file: the file starts or ends with a space") {
		t.Errorf("got %s, want a warning about the spaces", got)
	}
	for _, text := range fromWindows("密码 1\n") {
		put(text)
		if got, err := config.Load(file); err != nil || got.Store.Redis.Password.Reveal() != "密码 1" {
			t.Errorf("%q: got %q, %v, want the password", text, got.Store.Redis.Password.Reveal(), err)
		}
	}
	put("a\xff\xfe")
	if got, err := config.Load(file); err != nil || got.Store.Redis.Password.Reveal() != "a\xff\xfe" {
		t.Errorf("got %q, %v, want bytes without a mark unchanged", got.Store.Redis.Password.Reveal(), err)
	}
	put("\ufeff\r\n")
	wants(fmt.Sprintf("%q: the file is empty", secret))
	t.Setenv("DEDUP_STORE_REDIS_PASSWORD", "other")
	wants("store.redis.password is also set; use only one of them")
}

func TestSyntaxErrorsShowNoContent(t *testing.T) {
	for name, text := range map[string]string{
		"anchor.yaml":  "store: {redis: {password: *hunter2}}",
		"tag.yaml":     "store: {redis: {password: !!int hunter2}}",
		"blank.yaml":   "store: {redis: {password:hunter2}}",
		"equals.yaml":  "store: {redis: {password=hunter2}}",
		"space.yaml":   "store: {redis: {password hunter2}}",
		"comma.yaml":   "store: {redis: {password: a,hunter2}}",
		"name.yaml":    `{"password:hunter2": 1}`,
		"tab.yaml":     "store:\n\tpassword: hunter2",
		"quote.yaml":   `password: "hunter2`,
		"percent.yaml": "password: %hunter2",
		"twice.yaml":   "store: {redis: {password:hunter2, password:hunter2}}",
		"escape.yaml":  `{a"hunter2: 1, a"hunter2: 2}`,
		"tick.yaml":    "password: !!int a`hunter2",
		"key.yaml":     "password: {{hunter2}}",
		"query.yaml":   "store: {redis: {addrs: ['redis://a:1?auth=hunter2']}}",
		"at.yaml":      "store: {redis: {addrs: ['redis://a:1?password=a@hunter2']}}",
		"option.yaml":  "store: {redis: {addrs: 'a:1,password=hunter2'}}",
		"line.yaml":    "store:\n  redis:\n    db: 1\n      password:hunter2",
		"block.yaml":   "store:\n  type: |\n    redis\n    password: hunter2",
		"user.yaml":    with("store:\n  redis:\n    addrs: [a:1]\n    username: ann\n      password:hunter2"),
	} {
		_, err := config.Load(write(t, name, text))
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the secret", name, err)
		}
	}
}

func TestAListOfAddressesRevealsNoPartOfAPassword(t *testing.T) {
	for _, variable := range []string{"DEDUP_STORE_REDIS_ADDRS", "DEDUP_ROCKETMQ_NAME_SERVERS", "DEDUP_KAFKA_BROKERS"} {
		t.Run(variable, func(t *testing.T) {
			for _, list := range []string{
				"tcp://:hunter2,hunter2@a:1", "u:hunter2;hunter2;x@a:1,b:1", "a:1?password=x,hunter2", "a:1,password=hunter2:1",
			} {
				t.Setenv(variable, list)
				_, err := config.Load(write(t, "c.yaml", minimal))
				if err == nil || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("%s: got %v, want an error without the secret", list, err)
				}
			}
		})
	}
}

func TestFilesThatAreRejected(t *testing.T) {
	deep := func(open, end string, n int) string { return strings.Repeat(open, n) + strings.Repeat(end, n) }
	list := func(item string, n int) string { return "[" + strings.Repeat(item+",", n) + "]" }
	bomb := "a: &a [x,x,x,x,x,x,x,x,x,x]\n"
	for c := 'b'; c <= 'j'; c++ {
		bomb += fmt.Sprintf("%c: &%c %s\n", c, c, list("*"+string(c-1), 10))
	}
	for _, c := range []struct{ name, text, want string }{
		{"c.json", "{}", `extension ".json": the configuration must be a YAML file ending in .yaml or .yml`},
		{"c.toml", "[log]", `extension ".toml": the configuration must be a YAML file`},
		{"large.yaml", strings.Repeat("# comment\n", 1<<20/10+1), "larger than 1048576 bytes"},
		{"two.yaml", minimal + "---\n" + minimal, "more than one YAML document"},
		{"list.yaml", "- a\n", "the top level must consist of sections"},
		{"text.yaml", `"a"`, "the top level must consist of sections"},
		{"bomb.yaml", bomb, "excessive aliasing"},
		{"wide.yaml", "{" + strings.Repeat("a,", 5000) + "}", "line 1: a section has more than 100 keys"},
		{"self.yaml", "a: &a [*a]\n", "contains itself"},
		{"deep.yaml", "a: " + deep("[", "]", 5000), "unknown key"},
		{"deeper.yaml", "a: " + deep("[", "]", 200_000), "yaml: "},
		{"merge.yaml", "log: {<<: info}\n", "map merge requires map"},
	} {
		file := write(t, c.name, c.text)
		_, err := config.Load(file)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %.300v, want %s", c.name, err, c.want)
		}
	}
}

func TestOnlyRegularFilesAreRead(t *testing.T) {
	folder := t.TempDir()
	for file, want := range map[string]string{
		folder:                          "not a regular file",
		os.DevNull:                      "not a regular file",
		filepath.Join(folder, "c.yaml"): syscall.ENOENT.Error(),
	} {
		if _, err := config.Load(file); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", file, err, want)
		}
	}
}

func TestYAMLAnchorsAndMerges(t *testing.T) {
	c := load(t, `
rocketmq: {name_servers: [10.0.0.1:9876], group: billing}
store: {redis: {addrs: [10.0.0.5:6379]}}
topics:
  - &slow {name: orders, key: keys, lease: 1m, retention: 30h}
  - {<<: *slow, name: refunds, retention: 40h}
  - {<<: [{key: "property:NO"}, *slow], name: shipments}
`)
	for i, want := range []struct {
		key  string
		keep time.Duration
	}{{"keys", 30 * time.Hour}, {"keys", 40 * time.Hour}, {"property:NO", 30 * time.Hour}} {
		got := c.Topics[i]
		if got.Key != want.key || got.Retention != want.keep || got.Lease != time.Minute {
			t.Errorf("topic %d: got %+v, want %+v", i, got, want)
		}
	}
}

// FuzzLoad shows that no file panics, and that whatever loads is valid and can
// be printed and loaded again.
func FuzzLoad(f *testing.F) {
	example, err := os.ReadFile("testdata/consumer.yaml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(example))
	for _, text := range []string{minimal, onMySQL, "a: &a [*a]", "<<: {a: b}", "? {}\n: x", "topics: [~]", "{", "\x00"} {
		f.Add(text)
	}
	f.Add("topics: [{name: 1979-05-27}]")
	f.Add(`{"topics":[null],"store":7}`)
	folder := f.TempDir()
	f.Fuzz(func(t *testing.T, text string) {
		file := filepath.Join(folder, "c.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(file)
		if err != nil {
			if problems := config.Problems(nil); !errors.As(err, &problems) || len(problems) == 0 {
				t.Fatalf("got %T", err)
			}
			return
		}
		if err := c.Validate(); err != nil {
			t.Fatalf("loaded, but not valid: %v", err)
		}
		_ = c.Warnings()
		c.RocketMQ.SecretKey = ""
		c.Store.Redis.Password = ""
		c.Store.Redis.Sentinel.Password = ""
		c.Store.MySQL.Password = ""
		needsSecret := c.RocketMQ.AccessKey != "" || c.Store.MySQL.DSN != ""
		if again := filepath.Join(folder, "again.yaml"); !needsSecret {
			if err := os.WriteFile(again, []byte(c.String()), 0o600); err != nil {
				t.Fatal(err)
			}
			if d, err := config.Load(again); err != nil || d.String() != c.String() {
				t.Fatalf("printed %v\nand got %v, %v", c, d, err)
			}
		}
	})
}

func TestLoadReturnsPartialConfigWithItsError(t *testing.T) {
	t.Setenv("DEDUP_STORE_REDIS_DB", "3")
	c, err := config.Load(write(t, "c.yaml", "topics: [{nme: 7}]\nrocketmq: {secret_key_file: nowhere, tls: 1}\n"+
		"store: {redis: {addrs: ['redis:6379'], password_file: "+write(t, "password", "hunter2\n")+"}}\n"))
	got := c.Store.Redis
	if err == nil || got.Password.Reveal() != "hunter2" || got.DB != 3 || got.Prefix != "dedup:" {
		t.Errorf("got %+v, %v; want an error, and the store with its defaults", got, err)
	}
}

func TestWithoutAFileTheEnvironmentIsTheOnlySource(t *testing.T) {
	t.Setenv("DEDUP_KAFKA_ORDER", "key")
	t.Setenv("DEDUP_STORE_REDIS_ADDRS", "a:1")
	c, err := config.Load("")
	if err == nil || !strings.Contains(err.Error(), "topics: required") || c.Store.Redis.Addrs[0] != "a:1" {
		t.Errorf("got %v, %v, want the address, and that the topics are missing", c.Store.Redis.Addrs, err)
	}
	if !c.IsSet("kafka.order") || c.IsSet("kafka.parallel") {
		t.Error("want only the key of the variable set, although it has its default")
	}
}

// inEverySource loads minimal with one more setting: from a file, from viper and from a variable.
func inEverySource(t *testing.T, key, value string, check func(config.Config, error)) {
	t.Helper()
	v := newViper(t, write(t, "c.yaml", minimal))
	v.Set(key, value)
	check(config.FromViper(v, ""))
	file := filepath.Join(t.TempDir(), "c.yaml")
	if err := v.WriteConfigAs(file); err != nil {
		t.Fatal(err)
	}
	check(config.Load(file))
	t.Setenv("DEDUP_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_")), value)
	check(config.Load(write(t, "c.yaml", minimal)))
}

func TestOtherSpellingsMeanTheSame(t *testing.T) {
	for _, c := range []struct{ key, value, same string }{
		{"defaults.retention", "7d", "168h"},
		{"defaults.retention", "1.5d", "36h"},
		{"defaults.retention", "0.7d", "16h48m"},
		{"defaults.retention", "1d12h", "36h"},
		{"rocketmq.delay_levels", "1s 1d", "1s,24h"},
		{"kafka.retries", "1m;\n2d", "1m,48h"},
		{"rocketmq.tls", "True", "true"},
		{"rocketmq.tls", "TRUE", "true"},
		{"rocketmq.tls", "1", "true"},
		{"store.sweep.enabled", "0", "false"},
		{"rocketmq.consume_from", "First", "first"},
		{"kafka.consume_from", "LAST", "last"},
		{"kafka.order", "Key_Only", "key_only"},
		{"kafka.sasl.mechanism", "SCRAM-SHA-512", "scram-sha-512"},
		{"kafka.sasl.mechanism", "NONE", "none"},
		{"store.type", "Memory", "memory"},
		{"store.layered.index", "SQLite", "sqlite"},
		{"store.layered.recent", "Memory", "memory"},
		{"store.layered.filter", "Bloom", "bloom"},
		{"defaults.mode", "Shadow", "shadow"},
		{"defaults.on_store_down", "RETRY", "retry"},
		{"defaults.on_conflict", "Skip", "skip"},
		{"defaults.busy_wait", "OFF", "off"},
		{"log.level", "WARN", "warn"},
		{"log.format", "JSON", "json"},
		{"rocketmq.name_servers", "a:1 b:1;\r\nhttp://c:1,\td:1", "a:1,b:1,http://c:1,d:1"},
		{"store.redis.addrs", "redis://a", "a:6379"},
		{"store.redis.addrs", " REDIS://[::1]:7/\n", "[::1]:7"},
	} {
		t.Run(c.key+"="+c.value, func(t *testing.T) {
			v := newViper(t, write(t, "c.yaml", minimal))
			v.Set(c.key, c.same)
			want, _ := config.FromViper(v, "")
			inEverySource(t, c.key, c.value, func(got config.Config, err error) {
				if err != nil || got.String() != want.String() {
					t.Errorf("got %v and\n%v\nwant\n%v", err, got, want)
				}
			})
		})
	}
}

func TestATopicKeepsTheCaseOfAllButNames(t *testing.T) {
	got := load(t, with("topics: [{name: Orders, tags: Paid, key: 'json:No', same_key_as: 'json:Old No; json:@this', "+
		"key_without_tag: 1, missing_key: Run, mode: Shadow, on_store_down: Retry, on_conflict: Skip, retention: 7d}]"))
	want := config.Topic{
		Name: "Orders", Tags: "Paid", Key: "json:No", SameKeyAs: []string{"json:Old No", "json:@this"},
		KeyWithoutTag: true, MissingKey: "run",
		Mode: "shadow", OnStoreDown: "retry", OnConflict: "skip", Retention: 168 * time.Hour,
	}
	if !reflect.DeepEqual(got.Topics[0], want) {
		t.Errorf("got %+v, want %+v", got.Topics[0], want)
	}
}

// https://github.com/redis/redis-rb/issues/863, https://github.com/docmost/docmost/issues/512 and
// https://github.com/sewenew/redis-plus-plus/issues/383
func TestARedisURLSetsTheUserPasswordDatabaseAndTLS(t *testing.T) {
	for written, password := range map[string]string{
		"hunter2,a;b c": "hunter2,a;b c", "hunter2+a=": "hunter2+a=", "hunter2%23%2F": "hunter2#/", "hunter2@:": "hunter2@:",
	} {
		t.Run("", func(t *testing.T) {
			inEverySource(t, "store.redis.addrs", "rediss://Ann:"+written+"@a:1/3", func(c config.Config, err error) {
				r := c.Store.Redis
				got := fmt.Sprintln(r.Addrs, r.Username, r.Password.Reveal(), r.DB, r.TLS.Enabled, err)
				if want := "[a:1] Ann " + password + " 3 true <nil>\n"; got != want {
					t.Errorf("got %s, want %s", got, want)
				}
				if text := fmt.Sprintf("%v %#v %v", c, c, c.Warnings()); strings.Contains(text, "hunter2") {
					t.Errorf("the password is in %s", text)
				}
			})
		})
	}
}

func TestAnUnusedRedisURLMayBeInvalid(t *testing.T) {
	t.Setenv("DEDUP_STORE_TYPE", "memory")
	t.Setenv("DEDUP_STORE_REDIS_ADDRS", "redis://:hunter2@a:1/0?protocol=2")
	if c := load(t, minimal); strings.Contains(fmt.Sprint(c, c.Warnings()), "hunter2") {
		t.Errorf("the password is in %v", c)
	}
}

func TestSetRedisAddrsKeepsWhatTheProgramHasSet(t *testing.T) {
	t.Setenv("DEDUP_STORE_REDIS_ADDRS", "redis://ann:old@a:1/3")
	c := load(t, minimal)
	c.Store.Redis.Password, c.Store.Redis.TLS.Enabled = "vault", true
	err := c.SetRedisAddrs("b:1")
	r := c.Store.Redis
	if got := fmt.Sprintln(r.Addrs, r.Username, r.Password.Reveal(), r.DB, r.TLS.Enabled, err); got != "[b:1]  vault 0 true <nil>\n" {
		t.Errorf("got %s, want the program's password and TLS, and nothing of the URL", got)
	}
}

// https://github.com/cameronmaske/celery-once/issues/135
func TestAWrongRedisURLIsNeverPrinted(t *testing.T) {
	for _, url := range []string{
		"redis://u:57#hunter2@a:1", "redis://u:57?hunter2@a:1", "redis://u:57/hunter2@a:1", "redis://:hunter2%@a:1",
		"redis://:hunter2", "redis://:hunter2@", "redis://:hunter2@a:1,b:1", "redis://:hunter2@a:1 redis://:hunter2@b:1",
		"redis://a:1?password=hunter2", "http://:hunter2@a:1", "redis://:hunter2@a:1/x",
	} {
		t.Run("", func(t *testing.T) {
			inEverySource(t, "store.redis.addrs", url, func(c config.Config, err error) {
				got := fmt.Sprint(err, c)
				if !strings.Contains(got, "or a URL such as") || strings.Contains(got, "hunter2") {
					t.Errorf("%s: got %s, want the form of a URL and no secret", url, got)
				}
			})
		})
	}
}

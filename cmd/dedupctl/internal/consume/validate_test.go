package consume

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

// validateFile runs "dedupctl config validate" on a file with these sections, and with valid ones for those that are
// missing. It returns the error and the warnings, without the name of the file.
func validateFile(t *testing.T, sections string) string {
	t.Helper()
	file := writeFile(t, sections)
	var out strings.Builder
	if err := runValidate(&cli.Tool{Stdout: io.Discard, Stderr: &out}, []string{file}); err != nil {
		fmt.Fprintln(&out, err)
	}
	return strings.ReplaceAll(out.String(), file+": ", "")
}

// writeFile returns the name of a file with these sections, and with valid ones for those that are missing.
func writeFile(t *testing.T, sections string) string {
	t.Helper()
	for name, valid := range map[string]string{"topics: ": "[{name: a, key: keys}]", "store: ": "{redis: {addrs: [a:1]}}"} {
		if !strings.Contains(sections, name) {
			sections += ", " + name + valid
		}
	}
	if !strings.Contains(sections, "group: ") {
		sections += ", rocketmq: {name_servers: [a:1], group: g}"
	}
	file := filepath.Join(t.TempDir(), "c.yaml")
	if err := os.WriteFile(file, []byte("{"+sections+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestValidateShowsConstructorErrorsUnderTheirKeys(t *testing.T) {
	const (
		rocket  = "rocketmq: {name_servers: [a:1], group: g"
		kafka   = "kafka: {brokers: [a:1], group: g"
		redis   = "store: {redis: {addrs: [a:1], "
		java    = redis + "java_compatible: true"
		mysql   = "store: {type: mysql, mysql: {address: a:1, database: d, username: u, "
		layered = "store: {type: layered, redis: {addrs: [a:1]}, sqlite: {file: f}, layered: {index: sqlite, "
		second  = "topics: [{name: a, key: keys}, {name: b, key: keys, "
	)
	for _, c := range []struct{ sections, want string }{
		{rocket + ".x}", `rocketmq.group: "g.x": must be 1 to 255`},
		{rocket + "%x, namespace: g}", `rocketmq.group: "g%x": must not start with rocketmq.namespace`},
		{"rocketmq: {name_servers: [a:1], group: DEFAULT_CONSUMER}", `rocketmq.group: "DEFAULT_CONSUMER": the client`},
		{rocket + ", consume_message_batch_max_size: 1025}", "rocketmq.consume_message_batch_max_size: 1025: must be between 1 and"},
		{rocket + ", max_reconsume_times: -2}", "rocketmq.max_reconsume_times: -2: must be at least 1"},
		{rocket + ", batch_parallel: -1}", "rocketmq.batch_parallel: -1: must be between 1 and 1024"},
		{rocket + ", consume_timeout: 15ms}", "rocketmq.consume_timeout: 15ms: must be between 1s and"},
		{"drain_timeout: 1ns", "drain_timeout: 1ns: must be between 1ms and"},
		{"pause_after: -1", "pause_after: -1: must be between 0 (off) and 10000"},
		{rocket + ", orderly: true}, pause_after: 20", "pause_after: 20: must not be set, …dedup.NotStarted"},
		{kafka + ", order: partition}, pause_after: 20", "pause_after: 20: must not be set, …dedup.NotStarted"},
		{rocket + ", delay_levels: []}", "rocketmq.delay_levels: must not be empty"},
		{rocket + ", delay_levels: [1m, 1m, 1m, 876001h], max_reconsume_times: 1}", "rocketmq.delay_levels[3]: 876001h: must be between"},
		{rocket + ", max_reconsume_times: 1, consume_timeout: 50s}", "defaults.lease: 30s: …raise rocketmq.max_reconsume_times"},
		{rocket + ", orderly: true, batch_parallel: 4}", "rocketmq.batch_parallel: 4: an orderly consumer"},
		{rocket + ", orderly: true}, defaults: {on_store_down: run}", "defaults.on_store_down: run: …can repeat a message"},
		{rocket + ", orderly: true}, defaults: {retention: 1m}", "defaults.retention: 1m: must be at least 2m:"},
		{rocket + ", orderly: true}, defaults: {attempt_retention: 15s}", "defaults.attempt_retention: 15s: must be at least 2m:"},
		{"defaults: {attempt_retention: 1h}", "defaults.attempt_retention: 1h: must be at least 2h0m30s"},
		{kafka + "}, defaults: {on_store_down: run}", "defaults.on_store_down: run: …can repeat a message"},
		{second + "retention: 1h}]", "topics[1].retention: 1h: a retry can arrive up to 2h later, …raise retention"},
		{second + "fingerprint: default}]", "topics[1].fingerprint: a resent message has a different ID"},
		{second + "fingerprint: '{json:a}/{message_id}'}]", "topics[1].fingerprint: a resent message"},
		{"topics: [{name: a}, {name: a}]", `topics[1].name: "a": duplicate topic`},

		{kafka + ", parallel: 10001}", "kafka.parallel: 10001: must be between 1 and 10000"},
		{kafka + ", window: -1}", "kafka.window: -1: must be between 1 and"},
		{kafka + ", buffer_mb: 70000}", "kafka.buffer_mb: 70000: must be between 1 and 65536"},
		{kafka + ", retry_topic: a/b}", `kafka.retry_topic: "a/b": must be 1 to 249`},
		{kafka + ", dead_letter_topic: 'u:hunter2@b'}", `kafka.dead_letter_topic: "…@b": must be 1 to 249`},
		{kafka + "}, topics: [{name: 'a): b'}]", `topics[0].name: "a): b": must be 1 to 249`},
		{kafka + "}, " + second + "key_without_tag: true}]", "topics[1].key_without_tag: must not be set"},
		{kafka + "}, " + second + "retention: 5m}]", "topics[1].retention: 5m: must exceed 19m16s (all kafka.retries"},
		{kafka + "}, " + second + "attempt_retention: 1m}]", "topics[1].attempt_retention: 1m: must be at least 10m30s"},

		{redis + "prefix: 'password=hunter2'}}", `store.redis.prefix: "password=…": must be 1 to 64`},
		{redis + "compact: -1}}", "store.redis.compact: -1: must be"},
		{java + ", prefix: p}}", `store.redis.prefix: "p": must not be set`},
		{java + ", compact: 1000}}", "store.redis.compact: 1000: must not be set"},
		{java + "}}, " + second + "fingerprint: 'json:a'}]", "topics[1].fingerprint: must not be set"},
		{java + "}}, " + second + "key_without_tag: true}]", "topics[1].key_without_tag: must not be set"},
		{mysql + "table: d.t}}", `store.mysql.table: "d.t": must be 1 to 64`},
		{mysql + "skew: 1m}}", "store.mysql.skew: 1m: remove it, or use java_compatible"},
		{mysql + "skew: 61m, java_compatible: true}}", "store.mysql.skew: 1h1m: must be positive and at most 1h"},
		{mysql + "}, sweep: {batch: 10001}}", "store.sweep.batch: 10001: must be between 1 and 10000"},
		{"store: {type: postgres, postgres: {dsn: password=hunter2, table: a.b.c}}", `store.postgres.table: "a.b.c": must be name or schema.name`},
		{"store: {type: sqlite, sqlite: {file: f, table: sqlite_x}}", `store.sqlite.table: "sqlite_x": must be a letter`},
		{`store: {type: sqlite, sqlite: {file: "\0"}}`, "store.sqlite.file: …must be a file path"},
		{layered + "retention: 999ms}}", "store.layered.retention: 999ms: must be between 1s and"},
		{layered + "filter: bloom, filter_keys: 200000000}}", "store.layered.filter_keys: 200000000: the filter needs"},
		{layered + "filter: redis, filter_keys: 200000000}}", "store.layered.filter_keys: 200000000: the filter needs"},

		{kafka + "}, application: shop", `warning: application: "shop": consumer groups with the same application`},
		{"topics: [{name: a, key: message_id}]", `warning: topics[0].key: "message_id": set a business key`},
		{"topics: [{name: a, key: '{message_id}'}]", `warning: topics[0].key: …set a business key`},
		{"topics: [{name: a, key: 'v2:{message_id}'}]", `warning: topics[0].key: …set a business key`},
		{"defaults: {max_consume_time: 15m}", "warning: defaults.max_consume_time: 15m: …after rocketmq.consume_timeout (15m):"},
		{"defaults: {max_consume_time: 14m30s}", "warning: defaults.store_wait: 1m40s: …set on_store_down: retry"},
	} {
		got := validateFile(t, c.sections)
		oneLine := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(c.want), "…", ".*") + ".*\n$")
		if !oneLine.MatchString(got) || strings.Contains(got, "hunter2") {
			t.Errorf("%s:\ngot  %swant %s", c.sections, got, c.want)
		}
	}
}

func TestConstructorErrorIncludesTheVariable(t *testing.T) {
	t.Setenv("DEDUP_STORE_REDIS_PREFIX", "{x}")
	const want = "environment DEDUP_STORE_REDIS_PREFIX: store.redis.prefix: "
	if got := validateFile(t, "log: {}"); !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCommandsUnderstandEveryFormOfAKey(t *testing.T) {
	const topics = `topics: [{name: own, key: custom}, {name: sum, key: keys, fingerprint: custom},
  {name: or, key: json:a || json:b, fingerprint: json:c || json:b}, {name: zero, key: json:a}`
	rocket := writeFile(t, topics+`, {name: id, key: "v2:{message_id}"}]`)
	both := []string{rocket, writeFile(t, "kafka: {brokers: [a:1], group: g}, "+topics+"]")}
	const testKey = "--body - --keys K --config FILE --topic "
	for _, row := range []struct {
		command    func(*cli.Tool) *cobra.Command
		args, want string
		files      []string
	}{
		{NewValidateCommand, "FILE", "ok\n<nil>$", both},
		{NewConsumeCommand, "--exec true --config FILE", "^consume: topic own has key: custom, ", both},
		{NewTestKeyCommand, testKey + "own", "^config test-key: topic own has key: custom, ", both},
		{NewTestKeyCommand, testKey + "sum", "topic sum has fingerprint: custom, ", both},
		{NewTestKeyCommand, testKey + "or", "^g:or::B\n<nil>$", both},
		{NewTestKeyCommand, testKey + "zero", "^g:zero::0\nwarning: the ID looks unset.*\n<nil>$", both},
		{NewTestKeyCommand, testKey + "id", "^no business key, so", []string{rocket}},
	} {
		for _, file := range row.files {
			var out strings.Builder
			c := row.command(&cli.Tool{Stdin: strings.NewReader(`{"a":0,"b":"B"}`), Stdout: &out, Stderr: &out})
			c.SetArgs(strings.Fields(strings.Replace(row.args, "FILE", file, 1)))
			c.SilenceErrors = true
			c.SilenceUsage = true
			err := c.ExecuteContext(t.Context())
			if got := out.String() + fmt.Sprint(err); !regexp.MustCompile(row.want).MatchString(got) {
				t.Errorf("%s %s: got %q, want %q", c.Name(), row.args, got, row.want)
			}
		}
	}
}

func TestProduceSetsThePropertyThatHoldsTheKey(t *testing.T) {
	id := map[string]string{"ID": "K"}
	for expression, want := range map[string]map[string]string{
		"property:ID": id, "{property:ID}": id, "v2:{tag}/{property:ID}": id, "json:a || property:ID": id,
		"{property:SHOP}/{json:no}": nil, "json:no": nil, "": nil,
	} {
		c := config.Config{Topics: []config.Topic{{Name: "orders", Key: expression}}}
		if got := (&produceCommand{topic: "orders", key: "K"}).message(c, 1).properties; !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", expression, got, want)
		}
	}
}

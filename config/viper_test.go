package config_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/spf13/viper"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

func ExampleFromViper() {
	v := viper.New()
	v.SetConfigType("yaml")
	err := v.ReadConfig(strings.NewReader(`
http: {port: 8080}
dedup:
  rocketmq: {name_servers: [10.0.0.1:9876], group: billing}
  store: {redis: {addrs: [10.0.0.5:6379]}}
  topics:
    - {name: orders, key: "json:order.no", retention: 72h, max_attempts: 3}
`))
	if err != nil {
		fmt.Println(err)
		return
	}
	c, err := config.FromViper(v, "dedup")
	if err != nil {
		fmt.Println(err)
		return
	}
	p := c.PolicyOf(c.Topics[0])
	fmt.Println(c.Application, p.Lease, p.Retention, p.MaxAttempts)
	// Output: billing 30s 72h0m0s 3
}

// inSection returns a service's YAML file, which has the given settings in the section dedup.
func inSection(settings string) string {
	return "http: {port: 8080}\ndedup:" + strings.ReplaceAll("\n"+settings, "\n", "\n  ")
}

// newViper returns a viper that has read the file and looks up variables such as APP_DEDUP_LOG_LEVEL.
func newViper(t *testing.T, file string, o ...viper.Option) *viper.Viper {
	t.Helper()
	v := viper.NewWithOptions(o...)
	v.SetConfigFile(file)
	v.SetEnvPrefix("app")
	v.SetEnvKeyReplacer(strings.NewReplacer(".", "_", "::", "_"))
	v.AutomaticEnv()
	if err := v.ReadInConfig(); err != nil {
		t.Fatal(err)
	}
	return v
}

// wantSameFromViper checks that the settings of a YAML file give the same Config as a section of a file next to it.
func wantSameFromViper(t *testing.T, file, format string) {
	t.Helper()
	want, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	service := viper.New()
	service.Set("http.port", 8080)
	service.Set("services.dedup", newViper(t, file).AllSettings())
	serviceFile := filepath.Join(filepath.Dir(file), "service."+format)
	if err := service.WriteConfigAs(serviceFile); err != nil {
		t.Fatal(err)
	}
	got, err := config.FromViper(newViper(t, serviceFile), "services.Dedup")
	if err != nil {
		t.Fatalf("%s: %v", format, err)
	}
	for i := range reflect.TypeOf(got).NumField() {
		field := reflect.ValueOf(got).Field(i)
		other := reflect.ValueOf(want).Field(i)
		if field.CanInterface() && !reflect.DeepEqual(field.Interface(), other.Interface()) {
			t.Errorf("%s: got %+v, want %+v", format, field, other)
		}
	}
}

func TestFromViperGivesTheSameConfigAsLoad(t *testing.T) {
	t.Setenv("DEDUP_LOG_LEVEL", "debug")
	file := write(t, "c.yaml", `
rocketmq: {name_servers: [10.0.0.1:9876], group: billing, orderly: true, access_key: a, secret_key_file: key}
store:
  type: layered
  layered: {index: sqlite, recent: memory, filter: bloom, filter_keys: 100000000}
  sqlite: {file: data/records.db}
defaults: {busy_wait: 1s, max_attempts: 5}
topics:
  - {name: orders, key: keys, tags: paid || refunded, retention: 72h, max_attempts: 3, same_key_as: ["json:no"]}
  - {name: refunds, key: custom, fingerprint: custom, max_attempts: 0, busy_wait: 0}
log: {level: warn}
`)
	if err := os.WriteFile(filepath.Join(filepath.Dir(file), "key"), []byte("hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, format := range []string{"yaml", "json", "toml"} {
		wantSameFromViper(t, file, format)
	}
	want, errLoad := config.Load(file)
	got, errViper := config.FromViper(newViper(t, file), "")
	if err := errors.Join(errLoad, errViper); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the top level: got %v, %v; want %v", got, err, want)
	}
}

func TestFromViperTakesWhatGetReturns(t *testing.T) {
	t.Setenv("APP_DEDUP_STORE_REDIS_DB", "3")
	t.Setenv("APP_DEDUP_TOPICS_0_RETENTION", "72h")
	t.Setenv("APP_DEDUP_KAFKA", "hides nothing")
	for _, delimiter := range []string{".", "::"} {
		key := func(name string) string { return strings.ReplaceAll("dedup."+name, ".", delimiter) }
		v := newViper(t, write(t, "c.yaml", inSection(minimal+"defaults:\n")), viper.KeyDelimiter(delimiter))
		v.MustBindEnv(key("log.level"), "APP_NOT_SET")
		v.SetDefault(key("defaults.lease"), time.Minute)
		v.Set(key("rocketmq.delay_levels"), []time.Duration{time.Second, time.Hour})
		v.Set(key("store.redis.addrs"), []string{"10.0.0.6:6379"})
		v.Set(key("store.redis.password"), config.Secret("hunter2"))
		before := fmt.Sprint(v.AllSettings())
		c, err := config.FromViper(v, "dedup")
		if err != nil {
			t.Fatal(err)
		}
		redis := c.Store.Redis
		got := fmt.Sprint(redis.DB, redis.Addrs, redis.Password.Reveal(), c.Topics[0].Retention, c.Defaults.Lease,
			c.RocketMQ.DelayLevels, c.RocketMQ.Group, c.Warnings(), c.IsSet("store.redis.db"), c.IsSet("log.level"))
		if want := "3 [10.0.0.6:6379]hunter272h0m0s 1m0s [1s 1h0m0s]billing[] true false"; got != want {
			t.Errorf("delimiter %q: got %s, want %s", delimiter, got, want)
		}
		if after := fmt.Sprint(v.AllSettings()); after != before {
			t.Errorf("the viper has changed from %s to %s", before, after)
		}
	}
}

func TestWithoutAFileOfViperPathsStayRelative(t *testing.T) {
	v := viper.New()
	v.Set("rocketmq", map[string]any{"name_servers": "10.0.0.1:9876", "group": "billing"})
	v.Set("store.redis", map[string]string{"addrs": "10.0.0.5:6379", "password_file": "testdata/redis.password"})
	topics := []map[string]any{{"name": "orders", "key": "keys", "busy_wait": "off"}}
	v.Set("topics", topics)
	c, err := config.FromViper(v, "")
	if err != nil || c.Store.Redis.Password != "example-only" || topics[0]["busy_wait"] != "off" {
		t.Errorf("got %v, %v and the topics %v, want the password of the file and unchanged topics", c, err, topics)
	}
}

// unchangedFlag is a command-line flag that the user has not passed.
type unchangedFlag struct{}

func (unchangedFlag) HasChanged() bool    { return false }
func (unchangedFlag) Name() string        { return "flag" }
func (unchangedFlag) ValueString() string { return "" }
func (unchangedFlag) ValueType() string   { return "string" }

func TestFromViperDropsNothingSilently(t *testing.T) {
	for name, c := range map[string]struct {
		more, variable, flag, want string
	}{
		"an unknown key":             {more: "log: {levl: hunter2}", want: `log.levl: unknown key; did you mean "level"?`},
		"an unknown section":         {more: "lgo: {level: hunter2}", want: `lgo: unknown key; did you mean "log"?`},
		"no space after a colon":     {more: "defaults: {retention:72h}", want: "defaults.…: unknown key"},
		"the same in a topic":        {more: "  - {name: refunds, retention:72h}", want: "topics[1].…: unknown key"},
		"a comma in a password":      {more: "kafka: {sasl: {password: a,hunter2.b}}", want: "kafka.sasl.…: unknown key"},
		"a dot in a password":        {more: "kafka: {sasl: {password: a,hunter2.b=: c}}", want: "kafka.sasl.…: unknown key"},
		"braces around a password":   {more: "kafka: {sasl: {password: {hunter2}}}", want: "password: must be a value"},
		"a dotted key below a value": {more: "log: {level: warn, level.x: 1}", want: "log.level: must be a value"},
		"a value as a section":       {more: "log: debug", variable: "APP_DEDUP_LOG_FORMAT", want: "log: must be a section"},
		"a fraction":                 {more: "defaults: {max_attempts: 1.5}", want: "1.5: must be an integer"},
		"a variable hides a section": {variable: "APP_DEDUP_STORE", want: "viper hides dedup.store.redis.addrs"},
		"a variable hides a default": {variable: "APP_DEDUP_STORE_SWEEP", want: "viper hides dedup.store.sweep.batch"},
		"a variable hides all":       {variable: "APP_DEDUP", want: "viper hides dedup."},
		"a flag hides a section":     {flag: "dedup.rocketmq", want: "viper hides dedup.rocketmq.group"},
		"a flag hides all":           {flag: "dedup", want: "viper hides dedup."},
	} {
		t.Run(name, func(t *testing.T) {
			v := newViper(t, write(t, "c.yaml", inSection(minimal+c.more)))
			v.SetDefault("dedup.store.sweep.batch", 100)
			if c.variable != "" {
				t.Setenv(c.variable, "hunter2")
			}
			if c.flag != "" {
				_ = v.BindFlagValue(c.flag, unchangedFlag{}) // It fails only for nil.
			}
			_, err := config.FromViper(v, "dedup")
			if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "hunter2") {
				t.Errorf("got %v, want a problem with %q and without the secret", err, c.want)
			}
		})
	}
}

func TestFromViperKeepsDefaultsBelowAFlagThatIsNotPassed(t *testing.T) {
	for name, c := range map[string]struct{ more, flag, want string }{
		"a subsection":        {"defaults: {retention: 72h}", "dedup.defaults", "72h0m0s"},
		"a nested subsection": {"defaults: {retention: 72h}", "dedup.store", "72h0m0s"},
		"an unknown key":      {"defaults: {retension: 72h}", "dedup.defaults", "defaults.retension: unknown key"},
	} {
		v := viper.New()
		v.SetDefault("dedup", newViper(t, write(t, "c.yaml", minimal+c.more)).AllSettings())
		_ = v.BindFlagValue(c.flag, unchangedFlag{}) // It fails only for nil.
		if got := retentionOrError(v, "dedup"); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// retentionOrError returns the default retention that FromViper finds in a section, or the text of its error.
func retentionOrError(v *viper.Viper, section string) string {
	c, err := config.FromViper(v, section)
	if err != nil {
		return err.Error()
	}
	return c.Defaults.Retention.String()
}

func TestFromViperChecksASectionInsideAList(t *testing.T) {
	t.Setenv("REDIS_PASSWORD", "hunter2")
	for name, c := range map[string]struct{ more, bound, want string }{
		"valid settings":             {more: "defaults: {Retention: 72h}", want: "72h0m0s"},
		"a dotted key":               {more: "defaults.retention: 72h", want: "72h0m0s"},
		"an unknown key":             {more: "defaults: {retension: 72h}", want: "defaults.retension: unknown key"},
		"the same without a value":   {more: "defaults: {retension: }", want: "defaults.retension: unknown key"},
		"an unknown section":         {more: "default: {retention: 72h}", want: "default: unknown key"},
		"a value as a section":       {more: "defaults: 72h", want: "defaults: must be a section"},
		"another key has a variable": {"default: {retention: 72h}", "store.redis.password", "default: unknown key"},
	} {
		for _, delimiter := range []string{".", "::"} {
			key := func(name string) string { return strings.ReplaceAll(name, ".", delimiter) }
			item := strings.ReplaceAll(minimal+key(c.more), "\n", "\n    ")
			v := newViper(t, write(t, "c.yaml", "consumers:\n  - {other: 1}\n  -"+item), viper.KeyDelimiter(delimiter))
			if c.bound != "" {
				v.MustBindEnv(key("consumers.1."+c.bound), "REDIS_PASSWORD")
			}
			if got := retentionOrError(v, key("consumers.1")); !strings.Contains(got, c.want) {
				t.Errorf("%s, delimiter %q: got %s, want %s", name, delimiter, got, c.want)
			}
		}
	}
}

func TestFromViperReportsAnUnknownKeyThatAVariableHides(t *testing.T) {
	t.Setenv("APP_CONSUMERS_0_DEFAULTS", "x")
	item := strings.ReplaceAll(minimal+"defaults: {retension: 72h}", "\n", "\n    ")
	v := newViper(t, write(t, "c.yaml", "consumers:\n  -"+item))
	if got, want := retentionOrError(v, "consumers.0"), "defaults.retension: unknown key"; !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestFromViperReportsAMissingSection(t *testing.T) {
	v := newViper(t, write(t, "c.yaml", inSection(minimal)))
	for _, section := range []string{"dedupe", "ded", "http.port"} {
		_, err := config.FromViper(v, section)
		if want := fmt.Sprintf("no settings in section %q", section); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if _, err := config.FromViper(v.Sub("dedupe"), ""); !strings.Contains(fmt.Sprint(err), "the viper is nil") {
		t.Errorf("got %v, want an error about nil", err)
	}
}

package config_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// minimal is the shortest YAML that loads without a warning.
const minimal = `
rocketmq: {name_servers: [10.0.0.1:9876], group: billing}
store: {redis: {addrs: [10.0.0.5:6379]}}
topics:
  - {name: orders, key: keys}
`

// write creates a file in its own directory.
func write(t testing.TB, name, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func load(t *testing.T, text string) config.Config {
	t.Helper()
	c, err := config.Load(write(t, "c.yaml", text))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// asOnUnix rewrites what text says about missing files to match the golden files. Windows has other error texts, and
// a path without a drive is not absolute there, so it is resolved against the folder of configFile.
func asOnUnix(text, configFile string, missing ...string) string {
	if runtime.GOOS != "windows" {
		return text
	}
	for _, path := range missing {
		resolved := filepath.Join(filepath.Dir(configFile), path)
		text = strings.ReplaceAll(text, strconv.Quote(resolved), strconv.Quote(path))
		if _, err := os.Stat(resolved); errors.Is(err, os.ErrNotExist) {
			text = strings.ReplaceAll(text, errors.Unwrap(err).Error(), "no such file or directory")
		}
	}
	return text
}

// wantProblem loads text and wants exactly one problem.
func wantProblem(t *testing.T, text, want string) {
	t.Helper()
	file := write(t, "c.yaml", text)
	_, err := config.Load(file)
	if err == nil {
		t.Errorf("loaded, want %s", want)
		return
	}
	if got := strings.ReplaceAll(err.Error(), file+": ", ""); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// wantGolden compares got with a golden file, and prints the lines that differ. With -update, it rewrites the file.
func wantGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if want := string(golden); got != want {
		lines := linesOnlyIn(want, got, "-") + linesOnlyIn(got, want, "+")
		t.Errorf("%s differs; if that is intended, run make generate:\n%s", file, cmp.Or(lines, "the order has changed"))
	}
}

// linesOnlyIn returns the lines of text that other lacks, each with the mark and its number.
func linesOnlyIn(text, other, mark string) string {
	var only strings.Builder
	others := goldenLines(other)
	for i, line := range goldenLines(text) {
		if !slices.Contains(others, line) {
			fmt.Fprintf(&only, "%s%d: %s", mark, i+1, line.text)
		}
	}
	return only.String()
}

// goldenLine is a line of a golden file. The same indented line can appear under several headings.
type goldenLine struct{ heading, text string }

func goldenLines(text string) (lines []goldenLine) {
	heading := ""
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "\t") {
			heading = line
		}
		lines = append(lines, goldenLine{heading, line})
	}
	return lines
}

func TestTheExampleHasNoWarnings(t *testing.T) {
	c, err := config.Load("testdata/consumer.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Warnings()) > 0 {
		t.Errorf("got the warnings %v, want none", c.Warnings())
	}
}

func TestLoadedValues(t *testing.T) {
	c, err := config.Load("testdata/consumer.yaml")
	if err != nil {
		t.Fatal(err)
	}
	want := config.Default()
	want.Application = "billing"
	want.RocketMQ.NameServers = []string{"10.0.0.1:9876", "10.0.0.2:9876"}
	want.RocketMQ.Group = "billing"
	want.RocketMQ.ConsumeFrom = "first"
	want.Store.Redis.Addrs = []string{"10.0.0.5:6379"}
	want.Store.Redis.Username = "dedup"
	want.Store.Redis.Password = "example-only"
	want.Store.Redis.PasswordFile = filepath.Join("testdata", "redis.password")
	want.Store.Redis.TLS = config.TLS{Enabled: true, ServerName: "redis.internal"}
	want.Defaults = config.Policy{Lease: 30 * time.Second, MaxConsumeTime: 5 * time.Minute, Retention: 72 * time.Hour}
	want.Topics = []config.Topic{
		{Name: "orders", Tags: "paid || refunded", Key: "json:order.no", MissingKey: "dead_letter"},
		{
			Name: "shipments", Key: "{tag}:{property:SHIPMENT_ID}",
			Lease: time.Minute, MaxAttempts: 5, OnStoreDown: "run",
		},
	}
	if c.String() != want.String() || c.Store.Redis.Password != want.Store.Redis.Password {
		t.Errorf("got\n%v\nwant\n%v", c, want)
	}
}

func TestPolicyInEffect(t *testing.T) {
	c := load(t, minimal+`
  - {name: a, key: keys, lease: 1m}
  - {name: b, key: keys, max_attempts: 0, on_store_down: retry, on_conflict: skip}
defaults: {max_consume_time: 5m, max_attempts: 3, on_store_down: run, store_wait: 1m, busy_wait: 5s}
`)
	base := dedup.Policy{
		Lease: 30 * time.Second, MaxConsumeTime: 5 * time.Minute, Retention: 24 * time.Hour, AttemptRetention: 24 * time.Hour,
		MaxAttempts: 3, Mode: dedup.Enforce, OnStoreDown: dedup.RunUnprotected, StoreWait: time.Minute,
		BusyWait: 5 * time.Second, OnConflict: dedup.DeadLetterConflict,
	}
	longer := base
	unlimited := base
	longer.Lease = time.Minute
	unlimited.MaxAttempts = 0
	unlimited.OnStoreDown = dedup.RetryLater
	unlimited.OnConflict = dedup.SkipConflict
	for i, want := range []dedup.Policy{base, longer, unlimited} {
		if got := c.PolicyOf(c.Topics[i]); !reflect.DeepEqual(got, want) {
			t.Errorf("topic %d: got %+v, want %+v", i, got, want)
		}
	}
}

func TestShortMaxConsumeShortensTheLease(t *testing.T) {
	c := load(t, minimal+"defaults: {max_consume_time: 20s}\n")
	if got := c.PolicyOf(c.Topics[0]).Lease; got != 20*time.Second {
		t.Errorf("got lease %v, want 20s", got)
	}
}

func TestAllProblemsAreReportedTogether(t *testing.T) {
	const file = "testdata/wrong.yaml"
	_, err := config.Load(file)
	if err == nil {
		t.Fatal("loaded")
	}
	got := asOnUnix(err.Error(), file, "/nowhere/redis.password") + "\n"
	got = strings.ReplaceAll(got, strconv.Quote(filepath.Join("testdata", "ca.pem")), `"testdata/ca.pem"`)
	wantGolden(t, "testdata/wrong.golden", got)
	if strings.Contains(got, "hunter2") {
		t.Error("a secret is in the text")
	}
}

func TestProblemsCanBeInspectedIndividually(t *testing.T) {
	file := write(t, "c.yaml", strings.Replace(minimal, "key: keys", "lease: 10", 1))
	_, err := config.Load(file)
	var one config.Problem
	var all config.Problems
	if !errors.As(err, &one) || !errors.As(err, &all) || len(all) != 1 {
		t.Fatalf("got %v, want one problem", err)
	}
	want := config.Problem{Source: file, Field: "topics[0].lease", Value: "10", Text: "needs a unit, e.g. 10s"}
	if one != want {
		t.Errorf("got %+v, want %+v", one, want)
	}
}

func TestNoFormattingShowsASecret(t *testing.T) {
	c := config.Default()
	c.RocketMQ.SecretKey = "hunter2"
	c.Store.Redis.Password = "hunter2"
	c.Store.Redis.Sentinel.Password = "hunter2"
	c.Store.MySQL.DSN = "u:hunter2@tcp(a:1)/d"
	c.Store.MySQL.Password = "hunter2"
	c.Store.Postgres.DSN = "password=hunter2"
	var out bytes.Buffer
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%X", "%d", "%T"} {
		fmt.Fprintf(&out, verb+"\n", c)
		fmt.Fprintf(&out, verb+"\n", &c)
		fmt.Fprintf(&out, verb+"\n", c.Store)
		fmt.Fprintf(&out, verb+"\n", c.Store.MySQL)
		fmt.Fprintf(&out, verb+"\n", &c.Store.MySQL)
		fmt.Fprintf(&out, verb+"\n", c.Store.Redis.Password)
		fmt.Fprintf(&out, verb+"\n", []config.Secret{c.RocketMQ.SecretKey})
	}
	text, err := json.Marshal(c)
	if err != nil {
		t.Fatal(err)
	}
	out.Write(text)
	out.WriteString(c.String() + c.RocketMQ.SecretKey.String())
	for _, h := range []slog.Handler{slog.NewTextHandler(&out, nil), slog.NewJSONHandler(&out, nil)} {
		slog.New(h).Info("loaded", "config", c, "pointer", &c, "store", c.Store, "mysql", c.Store.MySQL, "password", c.Store.Redis.Password)
	}
	for _, form := range []string{"hunter2", fmt.Sprintf("%x", "hunter2"), fmt.Sprint([]byte("hunter2"))} {
		if strings.Contains(strings.ToLower(out.String()), form) {
			t.Errorf("found %s in\n%s", form, out.String())
		}
	}
	if c.RocketMQ.SecretKey.Reveal() != "hunter2" || config.Secret("").String() != "" {
		t.Error("Reveal must show a secret, and String must show when there is none")
	}
}

func TestPrintedConfigurationLoadsAgain(t *testing.T) {
	c := load(t, minimal+`
  - {name: a, key: json:no, lease: 1m, max_attempts: 4}
defaults: {retention: 30h, max_attempts: 2}
`)
	again := load(t, c.String())
	if again.String() != c.String() || !reflect.DeepEqual(again.PolicyOf(again.Topics[1]), c.PolicyOf(c.Topics[1])) {
		t.Errorf("got\n%v\nwant\n%v", again, c)
	}
}

func TestValidateHandBuiltConfig(t *testing.T) {
	c := config.Default()
	if err := c.Validate(); err == nil || !strings.HasPrefix(err.Error(), "config: rocketmq.group: required; ") {
		t.Errorf("got %v, want what is missing", err)
	}
	c.RocketMQ.Group = "g"
	if err := c.Validate(); err == nil || !strings.HasPrefix(err.Error(), "config: application: required; ") {
		t.Errorf("got %v, want what is missing", err)
	}
	c.Application = "a"
	c.RocketMQ.Group = "g"
	c.RocketMQ.NameServers = []string{"127.0.0.1:9876"}
	c.Store.Redis.Addrs = []string{"[::1]:6379"}
	c.Topics = []config.Topic{{Name: "orders"}}
	if err := c.Validate(); err != nil {
		t.Error(err)
	}
	if err := (config.Config{}).Validate(); err == nil {
		t.Error("the zero Config is valid")
	}
}

func ExampleLoad() {
	c, err := config.Load("testdata/consumer.yaml")
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, t := range c.Topics {
		p := c.PolicyOf(t)
		fmt.Println(t.Name, t.Key, p.Lease, p.MaxConsumeTime, p.Retention, p.MaxAttempts, p.OnStoreDown)
	}
	fmt.Println(c.Store.Redis.Username, c.Store.Redis.Password)
	// Output:
	// orders json:order.no 30s 5m0s 72h0m0s 0 wait
	// shipments {tag}:{property:SHIPMENT_ID} 1m0s 5m0s 72h0m0s 5 run
	// dedup (secret)
}

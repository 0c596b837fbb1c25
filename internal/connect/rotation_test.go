package connect

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func writeSecret(t *testing.T, text string) {
	t.Helper()
	must(t, os.WriteFile("secret", []byte(text), 0o600))
}

// loadStore loads a store section whose file "secret" holds text. It changes to a new working directory.
func loadStore(t *testing.T, section, text string) config.Config {
	t.Helper()
	t.Chdir(t.TempDir())
	writeSecret(t, text)
	const consumer = "rocketmq: {name_servers: [127.0.0.1:1], group: g}\ntopics: [{name: orders, key: keys}]\nstore: "
	must(t, os.WriteFile("c.yaml", []byte(consumer+section), 0o600))
	c, err := config.Load("c.yaml")
	must(t, err)
	return c
}

// recordLog collects slog's default output until the test ends.
func recordLog(t *testing.T) *strings.Builder {
	var log strings.Builder
	before := slog.Default()
	t.Cleanup(func() { slog.SetDefault(before) })
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	return &log
}

// redisPassword returns a function that gives the password of the client's next connection.
func redisPassword(t *testing.T, c config.Config) func() string {
	o, err := clientOptions(c.Store.Redis)
	must(t, err)
	return func() string {
		if o.CredentialsProvider == nil {
			return o.Password
		}
		_, password := o.CredentialsProvider()
		return password
	}
}

const redisWithFile = "{redis: {addrs: [a:1], password_file: secret}}"

func TestEachConnectionRereadsThePasswordAndAProblemIsLoggedOnce(t *testing.T) {
	c := loadStore(t, redisWithFile, "hunter1\n")
	log := recordLog(t)
	password := redisPassword(t, c)
	for _, step := range []struct {
		name     string
		change   func()
		want     string
		warnings int
	}{
		{"unchanged", func() {}, "hunter1", 0},
		{"a byte order mark and CRLF", func() { writeSecret(t, "\ufeffhunter2\r\n") }, "hunter2", 0},
		{"empty", func() { writeSecret(t, "\n") }, "hunter2", 1},
		{"UTF-16", func() { writeSecret(t, "\xff\xfeh\x003\x00\r\x00\n\x00") }, "h3", 0},
		{"empty again", func() { writeSecret(t, "") }, "h3", 1},
		{"missing", func() { must(t, os.Remove("secret")) }, "h3", 1},
		{"another working directory", func() {
			writeSecret(t, "hunter4")
			t.Chdir(t.TempDir())
		}, "hunter4", 0},
	} {
		log.Reset()
		step.change()
		for range 3 {
			if got := password(); got != step.want {
				t.Errorf("%s: got %q, want %q", step.name, got, step.want)
			}
		}
		if got := log.String(); strings.Count(got, "WARN") != step.warnings || strings.Contains(got, "hunter") {
			t.Errorf("%s: got the log %q, want %d warnings and no password", step.name, got, step.warnings)
		}
	}
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
		if got := fmt.Sprintf(verb, c.Store); strings.Contains(got, "hunter") {
			t.Errorf("%s prints the password: %s", verb, got)
		}
	}
}

func TestAnOverriddenPasswordIsNotReread(t *testing.T) {
	for name, test := range map[string]struct {
		variable string
		change   func(*config.Config) error
		want     string
	}{
		"a URL in the variable":        {variable: "redis://:url@b:1", want: "url"},
		"a URL with the same password": {variable: "redis://:old@b:1", want: "old"},
		"a URL without a password":     {variable: "redis://b:1", want: "new"},
		"a URL in a flag": {
			change: func(c *config.Config) error { return c.SetRedisAddrs("redis://:url@b:1") }, want: "url",
		},
		"a flag replaces the URL": {
			variable: "redis://:url@b:1", change: func(c *config.Config) error { return c.SetRedisAddrs("c:1") }, want: "new",
		},
		"code sets the password": {
			change: func(c *config.Config) error { c.Store.Redis.Password = "code"; return nil }, want: "code",
		},
		"code clears the file": {
			change: func(c *config.Config) error { c.Store.Redis.PasswordFile = ""; return nil }, want: "old",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("DEDUP_STORE_REDIS_ADDRS", test.variable)
			c := loadStore(t, redisWithFile, "old")
			if test.change != nil {
				must(t, test.change(&c))
			}
			writeSecret(t, "new")
			if got := redisPassword(t, c)(); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}

// echoDriver fails every connection, with the connection string as the error.
type echoDriver struct{}

func (echoDriver) Open(dsn string) (driver.Conn, error) { return nil, errors.New(dsn) }

func init() { sql.Register("echo", echoDriver{}) }

func TestOnlyThePasswordIsTakenFromAPostgresDSNFile(t *testing.T) {
	const loaded = "postgres://u:old@h/d"
	for name, test := range map[string]struct {
		override     config.Secret
		file, want   string
		wantsWarning bool
	}{
		"a new password":      {file: "postgres://u:n%40w@h/d", want: "password='n@w' "},
		"the other notation":  {file: "host=h user=u dbname=d password=new", want: "password='new' "},
		"no password":         {file: "postgres://u@h/d", want: "password='old' ", wantsWarning: true},
		"another host":        {file: "postgres://u:new@other/d", want: "password='old' ", wantsWarning: true},
		"another user":        {file: "postgres://other:new@h/d", want: "password='old' ", wantsWarning: true},
		"another parameter":   {file: "postgres://u:new@h/d?search_path=s", want: "password='old' ", wantsWarning: true},
		"half written":        {file: "postgres://u:new", want: "password='old' ", wantsWarning: true},
		"a flag overrides it": {override: "postgres://u:flag@h/d", file: "postgres://u:new@h/d", want: "password='flag' "},
	} {
		t.Run(name, func(t *testing.T) {
			c := loadStore(t, "{type: postgres, postgres: {dsn_file: secret}}", loaded).Store.Postgres
			if test.override != "" {
				c.DSN = test.override
			}
			log := recordLog(t)
			db, err := newPostgresPool(c, "echo")
			must(t, err)
			defer db.Close()
			writeSecret(t, test.file)
			want := "connect_timeout='5' dbname='d' host='h' " + test.want + "user='u'"
			if got := db.PingContext(t.Context()); got.Error() != want {
				t.Errorf("got %v, want %s", got, want)
			}
			if got := log.String(); strings.Contains(got, "WARN") != test.wantsWarning {
				t.Errorf("got the log %q, want a warning: %t", got, test.wantsWarning)
			}
			if db.Driver() != (echoDriver{}) {
				t.Errorf("got the driver %T, want the registered one", db.Driver())
			}
		})
	}
}

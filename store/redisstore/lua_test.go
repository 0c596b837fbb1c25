package redisstore_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// luaString matches the Lua expressions that are known to be strings, once the content of all brackets and string
// literals has been removed. Its last line lists the variables that hold strings.
var luaString = regexp.MustCompile(`^(''|(KEYS|ARGV)\[\]|(integer|encode|struct\.pack)\(\)|.* \.\. .*|` +
	`condition|key|value|sample\[\]|unpack\(\))$`)

// Redis 7.2.0 to 7.2.4 pass round numbers to commands in a form such as 3.6e+9. This test reads the scripts, so that it
// also covers their rare branches, and fails without such a server.
func TestScriptsPassOnlyStringsToCommands(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("lua/*.lua")
	if err != nil || len(files) == 0 {
		t.Fatalf("got the scripts %q, %v", files, err)
	}
	for _, file := range append(files, "script.go", "heartbeat.go") {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, call := range regexp.MustCompile(`redis\.p?call\(`).Split(string(source), -1)[1:] {
			for _, argument := range luaArguments(call) {
				if !luaString.MatchString(argument) {
					line, _, _ := strings.Cut(call, "\n")
					t.Errorf("%s: %s may be a number; wrap it in integer(): %s", file, argument, line)
				}
			}
		}
	}
}

// luaArguments returns the arguments of a Lua call, without the content of their brackets and string literals. The
// text starts after the call's opening parenthesis.
func luaArguments(text string) []string {
	var outer strings.Builder
	depth := 0
	for _, c := range regexp.MustCompile(`'[^']*'`).ReplaceAllString(text, "''") {
		if c == ')' || c == ']' {
			depth--
		}
		if depth < 0 {
			break
		}
		if depth == 0 {
			outer.WriteRune(c)
		}
		if c == '(' || c == '[' {
			depth++
		}
	}
	return regexp.MustCompile(`,\s*`).Split(outer.String(), -1)
}

// The version matrix runs this test on Redis 7.2.4.
func TestContractWithRoundDurations(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		duration time.Duration
		stored   string
	}{
		{100_000 * time.Second, "100000000"},
		{1000 * time.Hour, "3600000000"},
		{store.MaxDuration, "3153600000000"},
	} {
		t.Run(c.duration.String(), func(t *testing.T) {
			t.Parallel()
			ctx := within(t, ample)
			client := shared(t)
			s := open(t, client)
			k := newKey()
			r := store.Claim{Key: k, Lease: c.duration, AttemptRetention: c.duration}
			check := func(step string, err error, fields ...string) {
				t.Helper()
				want := strings.Join(fields, "|")
				if got := client.Get(ctx, recordName(k)).Val(); err != nil || got != want {
					t.Fatalf("%s: got %v and the record %q, want %q", step, err, got, want)
				}
			}
			r.Owner = store.NewOwner()
			claims(t, s, r, 1)
			check("renew", s.Renew(ctx, k, r.Owner), "P", r.Owner.String(), "1|0", c.stored, c.stored, "0")
			check("release", s.Release(ctx, k, r.Owner, true), "R", r.Owner.String(), "1|1", c.stored, "0")
			r.Owner = store.NewOwner()
			_, err := s.Claim(ctx, r)
			check("retry", err, "P", r.Owner.String(), "2|1", c.stored, c.stored, "0")
			check("dead letter", s.DeadLetter(ctx, k, r.Owner, c.duration), "X", r.Owner.String(), "2", c.stored)
		})
	}
}

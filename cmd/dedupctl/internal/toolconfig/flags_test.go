package toolconfig

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheRedisFlagReplacesAllOfTheVariablesURL(t *testing.T) {
	t.Setenv("DEDUP_STORE_REDIS_ADDRS", "rediss://ann:old@a:1/3")
	for flag, want := range map[string]string{
		"":                           "[a:1] ann old 3 true false",
		"b:1":                        "[b:1]   0 false false",
		"b:1\nc:1\td:1":              "[b:1 c:1 d:1]   0 false true",
		"redis://:hunter2, ;x@b:1/2": "[b:1]  hunter2, ;x 2 false false",
	} {
		fl := Flags{redis: flag}
		c, _, err := fl.Load()
		r := c.Store.Redis
		got := fmt.Sprintln(r.Addrs, r.Username, r.Password.Reveal(), r.DB, r.TLS.Enabled, r.Cluster)
		if err != nil || got != want+"\n" {
			t.Errorf("%q: got %q, %v, want %q", flag, got, err, want)
		}
		if words, _ := fl.Arguments(); strings.Contains(fmt.Sprint(words), "hunter2") {
			t.Errorf("%q: the password is in %q", flag, words)
		}
	}
}

func TestARedisURLInAFlagOrAVariableOverridesOtherSettings(t *testing.T) {
	t.Setenv("DEDUP_STORE_REDIS_DB", "1")
	t.Setenv("DEDUP_STORE_REDIS_PASSWORD", "old")
	const url = "redis://:new@a:1/0"
	for flag, variable := range map[string]string{url: "redis://invalid?", "": url} {
		t.Setenv("DEDUP_STORE_REDIS_ADDRS", variable)
		fl := Flags{redis: flag}
		c, _, err := fl.Load()
		if r := c.Store.Redis; err != nil || r.DB != 0 || r.Password.Reveal() != "new" {
			t.Errorf("--redis %q: got the database %d and %v, want the URL's values", flag, r.DB, err)
		}
	}
}

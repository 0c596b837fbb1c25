package config_test

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
)

// keyRow is a row of the table of keys.
type keyRow struct{ key, standard, meaning string }

func keyRows(t *testing.T) (rows []keyRow) {
	t.Helper()
	text, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	joined := regexp.MustCompile(`\n//\t +`).ReplaceAllString(string(text), " ")
	for _, m := range regexp.MustCompile(`(?m)^//\t(\S+)  +(\S+(?: \S+)*)  +(.*)$`).FindAllStringSubmatch(joined, -1)[1:] {
		row := keyRow{m[1], m[2], m[3]}
		if other, refers := strings.CutPrefix(row.meaning, "see "); refers {
			row = rows[slices.IndexFunc(rows, func(r keyRow) bool { return r.key == other })]
			row.key = m[1]
		}
		rows = append(rows, row)
	}
	return rows
}

var (
	// A default in words says what happens without the key. It is no value.
	inWords = regexp.MustCompile(`^(required|none|unique|the .*|from .*)$`)

	numbers   = regexp.MustCompile(`(?:^| )(-?[0-9][0-9.]*(?:us|ms|s|m|h)?)\b`)
	wordForms = []*regexp.Regexp{
		regexp.MustCompile(`such as ([^;]+)`),
		regexp.MustCompile(`(?:^|: )((?:[\w-]+, )*[\w-]+,? or [\w-]+)(?:$|:| message| record| if)`), // a, b or c
		regexp.MustCompile(`; (t_\w+) with java_compatible`),
	}

	// explained are the values that a description names within its sentences.
	explained = map[string]string{
		"kafka.sasl.mechanism": "none", "kafka.order": "key key_only partition none",
		"mode": "enforce shadow", "on_store_down": "wait retry run", "missing_key": "retry dead_letter run",
		"on_conflict": "dead_letter skip",
	}
)

// values returns what the row names for a key of this type.
func (r keyRow) values(t *testing.T, typ reflect.Type) (values []string) {
	if !inWords.MatchString(r.standard) {
		first, _, _ := strings.Cut(r.standard, " …") // of a list that is cut short
		values = append(values, first)
	}
	switch typ.Kind() {
	case reflect.Bool:
		return []string{"true", "false"}
	case reflect.Int, reflect.Int64, reflect.Float64:
		for _, m := range numbers.FindAllStringSubmatch(r.meaning, -1) {
			values = append(values, m[1])
		}
		return values
	}
	for _, form := range wordForms {
		if m := form.FindStringSubmatch(r.meaning); m != nil {
			values = append(values, regexp.MustCompile(`,? or |, `).Split(m[1], -1)...)
		}
	}
	for word := range strings.FieldsSeq(explained[r.key] + explained[r.key[strings.LastIndex(r.key, ".")+1:]]) {
		if !strings.Contains(r.standard+" "+r.meaning, word) {
			t.Errorf("%s: the table no longer names %s", r.key, word)
		}
		values = append(values, word)
	}
	return values
}

// around returns the other settings that are needed for key to be in use with this value.
func around(key, value string) map[string]any {
	s := map[string]any{"topics[].name": "orders", "topics[].key": "keys", "store.redis.addrs": "a:1",
		"store.postgres.dsn":  "host=a",
		"store.mysql.address": "a:1", "store.mysql.database": "d", "store.mysql.username": "u", "store.sqlite.file": "f"}
	section := strings.Split(key, ".")
	if section[0] == "kafka" {
		s["kafka.brokers"] = "a:1"
		s["kafka.group"] = "GROUP"
	} else {
		s["rocketmq.name_servers"] = "a:1"
		s["rocketmq.group"] = "GROUP"
	}
	switch {
	case section[0] == "store" && section[1] == "sweep":
		s["store.type"] = "sqlite"
	case section[0] == "store" && len(section) > 2:
		s["store.type"] = section[1]
	case key == "kafka.sasl.mechanism" && value != "none":
		s["kafka.sasl.username"] = "u"
		s["kafka.sasl.password"] = "p"
	}
	if key == "store.mysql.skew" {
		s["store.mysql.java_compatible"] = true
	}
	if path, ok := strings.CutSuffix(key, ".insecure"); ok {
		s[path+".enabled"] = true
	}
	return s
}

// nested returns dotted settings as JSON, which is also YAML.
func nested(t *testing.T, settings map[string]any) string {
	topic := map[string]any{}
	top := map[string]any{"topics[]": topic}
	for key, value := range settings {
		section := top
		names := strings.Split(key, ".")
		for _, name := range names[:len(names)-1] {
			if section[name] == nil {
				section[name] = map[string]any{}
			}
			section = section[name].(map[string]any)
		}
		section[names[len(names)-1]] = value
	}
	delete(top, "topics[]")
	top["topics"] = []any{topic}
	text, err := json.Marshal(top)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEveryKeyAcceptsItsDocumentedValues(t *testing.T) {
	tier.Require(t, tier.Full)
	existing := map[string]reflect.Value{}
	keys(reflect.ValueOf(config.Default()), "", existing)
	rows := keyRows(t)
	if len(rows) != len(existing) {
		t.Fatalf("got %d rows for %d keys", len(rows), len(existing))
	}
	for _, row := range rows {
		values := row.values(t, existing[row.key].Type())
		slices.Sort(values)
		for _, value := range slices.Compact(values) {
			t.Run(row.key+"="+value, func(t *testing.T) {
				settings := around(row.key, value)
				settings[row.key] = value
				if json.Valid([]byte(value)) {
					settings[row.key] = json.RawMessage(value) // numbers, true and false have no quotes
				}
				wantSameFromViper(t, write(t, "c.yaml", nested(t, settings)), "json")
				if !strings.HasPrefix(row.key, "topics") {
					t.Setenv("DEDUP_"+strings.ToUpper(strings.ReplaceAll(row.key, ".", "_")), value)
					load(t, nested(t, around(row.key, value)))
				}
			})
		}
	}
}

func TestAWaitCanBeTurnedOff(t *testing.T) {
	for _, off := range []string{"off", "0", "0s"} {
		c := load(t, with(fmt.Sprintf("topics: [{name: a, busy_wait: %s}, {name: b}]", off))+
			"defaults: {busy_wait: 2s}")
		for _, c := range []config.Config{c, load(t, c.String())} {
			own := c.PolicyOf(c.Topics[0]).BusyWait
			inherited := c.PolicyOf(c.Topics[1]).BusyWait
			if own != 0 || inherited != 2*time.Second {
				t.Errorf("%s: got busy_wait %v and %v, want 0 and 2s", off, own, inherited)
			}
		}
	}
}

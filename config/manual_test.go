package config_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

// An event is a message's body and headers.
type event struct {
	body    string
	headers map[string]string
}

func (e event) GetProperty(name string) string { return e.headers[name] }

func (e event) key(t *testing.T, expression string) string {
	t.Helper()
	extractor, err := key.Parse(expression, nil)
	if err != nil {
		t.Fatal(err)
	}
	k, err := extractor.Extract(&key.Message{Body: []byte(e.body), Source: e})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// keysInManual returns the text that the group in pattern matches in keys.md, once for each language.
func keysInManual(t *testing.T, pattern string) (expressions []string) {
	t.Helper()
	for _, name := range []string{"../docs/keys.md", "../docs/zh/keys.md"} {
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile(pattern).FindSubmatch(page)
		if match == nil {
			t.Fatalf("%s has no match for %s", name, pattern)
		}
		expressions = append(expressions, string(match[1]))
	}
	return expressions
}

func TestTheManualsPathForARenamedFieldKeepsTheKey(t *testing.T) {
	for _, expression := range keysInManual(t, "`key: (json:order.id .*?)`") {
		for _, unset := range []string{`"other":1`, `"%s":null`, `"%s":""`, `"%s":0`, `"%s":"0"`} {
			wantRenamedKey(t, expression, unset)
		}
	}
}

// wantRenamedKey checks the keys of messages whose unused field is written as unset, with %s for its name.
func wantRenamedKey(t *testing.T, expression, unset string) {
	t.Helper()
	field := func(name string) string { return strings.ReplaceAll(unset, "%s", name) }
	for used, other := range map[string]string{"id": "no", "no": "id"} {
		for _, id := range []string{`"A1"`, `"007"`, `"false"`, `"订单"`, `"a\u003cb"`, `17`, `-5`, `9007199254740993`} {
			e := event{body: fmt.Sprintf(`{"order":{%s,%q:%s}}`, field(other), used, id)}
			if got, want := e.key(t, expression), e.key(t, "json:order."+used); got != want {
				t.Errorf("%s in %s: got %q, want %q", expression, e.body, got, want)
			}
		}
	}
	e := event{body: fmt.Sprintf(`{"order":{%s,%s}}`, field("id"), field("no"))}
	if got := e.key(t, expression); got != "" {
		t.Errorf("%s in %s: got %q, want no key", expression, e.body, got)
	}
}

// The messages have the fields of Canal's FlatMessage, Maxwell's RowMap, Debezium's outbox event router, and the Kafka
// binding of CloudEvents.
func TestTheManualsKeysTellEventsApart(t *testing.T) {
	canal := func(batch int, table, kind, data string) event {
		return event{body: fmt.Sprintf(`{"data":%s,"database":"shop","es":1700000000000,"id":%d,"isDdl":%t,`+
			`"pkNames":["id"],"table":%q,"ts":170000000000%[2]d,"type":%[5]q}`, data, batch, data == "null", table, kind)}
	}
	maxwell := func(kind, fields string) event {
		return event{body: fmt.Sprintf(`{"database":"shop","table":"orders","type":%q,"ts":1700000000,%s"data":{"id":1}}`,
			kind, fields)}
	}
	outbox := func(id, body string) event { return event{body, map[string]string{"id": id}} }
	cloud := func(source, id string) event { return event{"", map[string]string{"ce_source": source, "ce_id": id}} }
	const first, second = `[{"id":"1","version":"1"}]`, `[{"id":"1","version":"2"}]`
	for source, c := range map[string]struct {
		events  []event
		resent  event // the first event, sent again
		keyless event
	}{
		"Canal": {
			events: []event{
				canal(1, "orders", "INSERT", first), canal(1, "items", "INSERT", first),
				canal(1, "orders", "UPDATE", second), canal(1, "orders", "DELETE", second),
				canal(1, "items", "UPDATE", `[{"id":"1","version":"2"},{"id":"2","version":"2"}]`),
				canal(1, "items", "UPDATE", `[{"id":"1","version":"3"},{"id":"2","version":"3"}]`),
			},
			resent:  canal(2, "orders", "INSERT", first),
			keyless: canal(1, "orders", "ALTER", "null"),
		},
		"Maxwell": {
			events: []event{
				maxwell("insert", `"xid":7,"xoffset":0,"gtid":"a:1",`), maxwell("update", `"xid":7,"xoffset":1,"gtid":"a:1",`),
				maxwell("update", `"xid":7,"commit":true,"gtid":"a:1",`), maxwell("delete", `"xid":8,"commit":true,"gtid":"a:2",`),
				maxwell("insert", `"xid":7,"xoffset":0,"gtid":"b:1",`), // from another server
			},
			resent:  maxwell("insert", `"xid":90,"xoffset":0,"gtid":"a:1",`), // after a failover
			keyless: maxwell("bootstrap-insert", ""),
		},
		"Debezium": {
			events: []event{outbox("e1", `{"id":1}`), outbox("e2", `{"id":1}`), outbox("e3", "")},
			resent: outbox("e1", `{"id":1}`),
		},
		"JSON": {
			events: []event{{body: `{"payload":"{\"eventId\":1}"}`}, {body: `{"payload":"{\"eventId\":2}"}`}},
			resent: event{body: `{"sent":2,"payload":"{\"eventId\": 1}"}`},
		},
		"CloudEvents": {
			events: []event{cloud("/a", "1"), cloud("/b", "1"), cloud("/a", "b/1"), cloud("/a/b", "1")},
			resent: cloud("/a", "1"),
		},
	} {
		for _, expression := range keysInManual(t, `(?m)^\| [^|]*`+source+"[^|]* \\| `((?:{|json:|property:).*?)`") {
			seen := map[string]bool{"": true}
			for _, e := range c.events {
				k := e.key(t, expression)
				if seen[k] {
					t.Errorf("%s in %v: got %q, want a key of its own", expression, e, k)
				}
				seen[k] = true
			}
			if got, want := c.resent.key(t, expression), c.events[0].key(t, expression); got != want {
				t.Errorf("%s: got %q for a resend, want %q", expression, got, want)
			}
			if got := c.keyless.key(t, expression); got != "" {
				t.Errorf("%s in %v: got %q, want no key", expression, c.keyless, got)
			}
		}
	}
}

package open_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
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

// inManual returns the text that the group in pattern matches in a page, once for each language.
func inManual(t *testing.T, file, pattern string) (texts []string) {
	t.Helper()
	for _, name := range []string{"../../docs/" + file, "../../docs/zh/" + file} {
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		match := regexp.MustCompile(pattern).FindSubmatch(page)
		if match == nil {
			t.Fatalf("%s has no match for %s", name, pattern)
		}
		texts = append(texts, string(match[1]))
	}
	return texts
}

// tableRow returns a topics section with the key in a row of keys.md, once for each language.
func tableRow(t *testing.T, source string) (sections []string) {
	t.Helper()
	for _, text := range inManual(t, "keys.md", `(?m)^\| [^|]*`+source+"[^|]* \\| `(\"?(?:{|json:|property:).*?)`") {
		sections = append(sections, "topics:\n  - name: orders\n    key: "+text+"\n")
	}
	return sections
}

// cdcSnippet returns a YAML block of cdc.md, once for each language.
func cdcSnippet(t *testing.T, source string) []string {
	t.Helper()
	return inManual(t, "cdc.md", "```yaml\n(topics:\n  - name: "+source+"-orders\n[^`]*)```")
}

// loadTopics loads a file into which a reader has pasted a topics section.
func loadTopics(t *testing.T, section string) config.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "dedup.yaml")
	text := "rocketmq: {name_servers: [127.0.0.1:1], group: billing}\nstore: {type: memory}\n" + section
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestTheManualsPathForARenamedFieldKeepsTheKey(t *testing.T) {
	for _, expression := range inManual(t, "keys.md", "`key: (json:order.id .*?)`") {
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

// debezium returns a change event of the table orders. The position has the connector's own fields of source.
func debezium(position, op, before, after string) event {
	return event{body: fmt.Sprintf(`{"before":%s,"after":%s,"source":{"version":"3.0.0.Final","name":"shop",`+
		`"ts_ms":1700000000000,"db":"shop","table":"orders",%s},"op":%q,"ts_ms":1700000000123,"transaction":null}`,
		before, after, position, op)}
}

func binlog(pos, row int) string {
	return fmt.Sprintf(`"server_id":1,"gtid":null,"file":"binlog.000003","pos":%d,"row":%d`, pos, row)
}

func wal(lsn string) string { return `"schema":"public","txId":560,"lsn":` + lsn }

func row(id, amount int) string { return fmt.Sprintf(`{"id":%d,"amount":%d,"note":null}`, id, amount) }

func (e event) with(old, text string) event {
	return event{body: strings.Replace(e.body, old, text, 1)}
}

// resent returns a Debezium event as it is sent after a restart, with a later ts_ms in the envelope.
func (e event) resent() event { return e.with(`"ts_ms":1700000000123`, `"ts_ms":1700000060456`) }

// later returns a Debezium event whose change happened a minute later.
func (e event) later() event { return e.with(`"ts_ms":1700000000000`, `"ts_ms":1700000060000`) }

// changes returns different Debezium events. at returns the fields for a log position.
func changes(at func(position int) string) []event {
	return []event{
		debezium(at(1), "r", "null", row(0, 10)), debezium(at(1), "r", "null", row(1, 10)), // a snapshot
		debezium(at(1), "r", "null", row(1, 10)).later(),                                   // another snapshot
		debezium(at(2), "c", "null", row(2, 10)), debezium(at(2), "c", "null", row(3, 10)), // one statement
		debezium(at(2), "c", "null", row(2, 10)).with(`"table":"orders"`, `"table":"items"`),
		debezium(at(3), "u", row(1, 10), row(1, 11)), debezium(at(4), "u", row(1, 11), row(1, 10)),
		debezium(at(5), "u", row(1, 10), row(1, 11)),
		debezium(at(5), "u", row(1, 11), row(1, 12)).later(), // the same position after a failover
		debezium(at(6), "d", row(2, 10), "null"), debezium(at(6), "d", row(3, 10), "null"),
		debezium(at(7), "c", "null", row(2, 10)),                                           // a deleted row comes back
		debezium(at(8), "d", row(2, 10), "null"), debezium(at(8), "c", "null", row(4, 10)), // a changed primary key
	}
}

var (
	mysqlChanges = append(changes(func(pos int) string { return binlog(pos, 0) }),
		debezium(binlog(5, 1), "u", row(1, 11), row(1, 12))) // one statement changes a row twice
	postgresChanges = append(changes(func(lsn int) string { return wal(fmt.Sprint(lsn)) }),
		debezium(wal("null"), "r", "null", row(1, 12)), debezium(wal("null"), "r", "null", row(4, 10))) // incremental
)

// The messages have the fields of Canal's FlatMessage, Maxwell's RowMap, Debezium's envelope and outbox event router,
// and the Kafka binding of CloudEvents.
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
		topics  []string
		events  []event
		resent  event // the first event, sent again
		keyless event
	}{
		"Canal": {
			topics: cdcSnippet(t, "canal"),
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
			topics: cdcSnippet(t, "maxwell"),
			events: []event{
				maxwell("insert", `"xid":7,"xoffset":0,"gtid":"a:1",`), maxwell("update", `"xid":7,"xoffset":1,"gtid":"a:1",`),
				maxwell("update", `"xid":7,"commit":true,"gtid":"a:1",`), maxwell("delete", `"xid":8,"commit":true,"gtid":"a:2",`),
				maxwell("insert", `"xid":7,"xoffset":0,"gtid":"b:1",`), // from another server
			},
			resent:  maxwell("insert", `"xid":90,"xoffset":0,"gtid":"a:1",`), // after a failover
			keyless: maxwell("bootstrap-insert", ""),
		},
		"Debezium with MySQL": {
			topics:  cdcSnippet(t, "mysql"),
			events:  mysqlChanges,
			resent:  mysqlChanges[0].resent(),
			keyless: debezium(binlog(9, 0), "t", "null", "null"),
		},
		"Debezium with PostgreSQL": {
			topics:  cdcSnippet(t, "postgres"),
			events:  postgresChanges,
			resent:  postgresChanges[0].resent(),
			keyless: debezium(wal("9"), "t", "null", "null"),
		},
		"Debezium's outbox": {
			topics: tableRow(t, "Debezium"),
			events: []event{outbox("e1", `{"id":1}`), outbox("e2", `{"id":1}`), outbox("e3", "")},
			resent: outbox("e1", `{"id":1}`),
		},
		"JSON": {
			topics: tableRow(t, "JSON"),
			events: []event{{body: `{"payload":"{\"eventId\":1}"}`}, {body: `{"payload":"{\"eventId\":2}"}`}},
			resent: event{body: `{"sent":2,"payload":"{\"eventId\": 1}"}`},
		},
		"CloudEvents": {
			topics: tableRow(t, "CloudEvents"),
			events: []event{cloud("/a", "1"), cloud("/b", "1"), cloud("/a", "b/1"), cloud("/a/b", "1")},
			resent: cloud("/a", "1"),
		},
	} {
		for _, section := range c.topics {
			expression := loadTopics(t, section).Topics[0].Key
			seen := map[string]bool{"": true}
			for _, e := range c.events {
				k := e.key(t, expression)
				if seen[k] {
					t.Errorf("%s in %v: got %q, want a key of its own", expression, e, k)
				}
				seen[k] = true
			}
			if got, want := c.resent.key(t, expression), c.events[0].key(t, expression); got != want {
				t.Errorf("%s: got %q for a resend, want %q", source, got, want)
			}
			if got := c.keyless.key(t, expression); got != "" {
				t.Errorf("%s in %v: got %q, want no key", expression, c.keyless, got)
			}
		}
	}
}

// consume delivers events to a listener with this topics section. It returns what happened to each, and the log.
func consume(t *testing.T, section string, events []event) (results, log string) {
	t.Helper()
	cfg := loadTopics(t, section)
	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	l, err := open.Listener(cfg, records, open.Options{Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	if err != nil {
		t.Fatal(err)
	}
	ran := false
	handle := func(context.Context, *primitive.MessageExt) error {
		ran = true
		return nil
	}
	c := new(listenertest.Consumer)
	topic := cfg.Topics[0].Name
	if err := c.Subscribe(topic, consumer.MessageSelector{}, l.Each(handle)); err != nil {
		t.Fatal(err)
	}
	for _, e := range events {
		ran = false
		switch d := c.Deliver(c.Message(primitive.NewMessage(topic, []byte(e.body)))).Disposition; {
		case d != listenertest.Acknowledged:
			results += d.String() + ";"
		case ran:
			results += "ran;"
		default:
			results += "skipped;"
		}
	}
	return results, logged.String()
}

func TestDebeziumsFingerprintLetsResendsAndDeletesPass(t *testing.T) {
	for source, sent := range map[string][]event{"mysql": mysqlChanges, "postgres": postgresChanges} {
		var plain, withSchema []event
		for _, e := range sent {
			plain = append(plain, e, e.resent())
		}
		for _, e := range plain {
			withSchema = append(withSchema, event{body: `{"schema":{"type":"struct"},"payload":` + e.body + `}`})
		}
		for _, printed := range cdcSnippet(t, source) {
			inPayload := strings.ReplaceAll(printed, "json:", "json:payload.")
			for section, events := range map[string][]event{printed: plain, inPayload: withSchema} {
				got, log := consume(t, section, events)
				if want := strings.Repeat("ran;skipped;", len(sent)); got != want {
					t.Errorf("%s: got %s, want %s", section, got, want)
				}
				if n := strings.Count(log, "a fingerprint field is missing"); n != 1 {
					t.Errorf("%s: got %d warnings about deletes, want 1:\n%s", section, n, log)
				}
			}
		}
	}
}

// Without binlog_legacy_event_pos, the row events of MariaDB 11.4 have no position, and their time has whole seconds.
func TestDebeziumsFingerprintReportsChangesWithoutAPosition(t *testing.T) {
	update := func(from, to int) event { return debezium(binlog(0, 0), "u", row(1, from), row(1, to)) }
	insert := debezium(binlog(0, 0), "c", "null", row(1, 10))
	remove := debezium(binlog(0, 0), "d", row(1, 10), "null")
	for name, c := range map[string]struct {
		events            []event
		want, wantWithout string // with the fingerprint, and without it
	}{
		"a second update is a dead letter": {[]event{update(10, 11), update(11, 12)}, "ran;dead;", "ran;skipped;"},
		"an update in another second runs": {[]event{update(10, 11), update(11, 12).later()}, "ran;ran;", "ran;ran;"},
		"the same after is missed": {
			[]event{update(10, 11), update(11, 10), update(10, 11)}, "ran;dead;skipped;", "ran;skipped;skipped;",
		},
		"a second delete is missed": {[]event{remove, insert, remove}, "ran;ran;skipped;", "ran;ran;skipped;"},
	} {
		for _, section := range cdcSnippet(t, "mysql") {
			if got, _ := consume(t, section, c.events); got != c.want {
				t.Errorf("%s: got %s, want %s", name, got, c.want)
			}
			without, _, _ := strings.Cut(section, "    fingerprint:")
			if got, _ := consume(t, without, c.events); got != c.wantWithout {
				t.Errorf("%s, without the fingerprint: got %s, want %s", name, got, c.wantWithout)
			}
		}
	}
}

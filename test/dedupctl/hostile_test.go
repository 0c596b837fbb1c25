//go:build unix

package dedupctl

import (
	"bytes"
	"compress/zlib"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// trap returns an address that the tool must never connect to, and the number of its connections.
func trap(t *testing.T) (string, *atomic.Int64) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = l.Close() }) // The test is over.
	connections := new(atomic.Int64)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			connections.Add(1)
			_ = c.Close() // Nothing was written.
		}
	}()
	return l.Addr().String(), connections
}

// savedSettings returns what a consumer of the fixture would save, with changes to its values and to those of its
// topic.
func (s fixture) savedSettings(values, topic status.Values) status.Settings {
	saved := status.Settings{
		Group: s.topic, Application: s.topic, Broker: status.RocketMQ, Values: status.Values{"application": s.topic},
		Topics: map[string]status.Values{s.topic: {"key": "keys"}},
	}
	if s.broker == "Kafka" {
		saved.Broker = status.Kafka
	}
	maps.Copy(saved.Values, values)
	maps.Copy(saved.Topics[s.topic], topic)
	return saved
}

func (s fixture) forge(t *testing.T, entries ...store.Metadata) {
	records, _ := s.auditedStore(t)
	for i := range entries {
		entries[i].Retention = time.Hour
	}
	check(t, records.PutMetadata(t.Context(), entries))
}

func (s fixture) useMySQL(t *testing.T) fixture {
	_, _, table, _ := inMySQL(t)
	return s.variant(t, "consumer.yaml", "store: {", "store: {type: mysql, mysql: {address: '"+testserver.SharedSQL(t)+
		"', database: dedup, username: root, table: "+table+"}} #")
}

func (s fixture) usePostgres(t *testing.T) fixture {
	section, _ := inPostgres(t)
	return s.variant(t, "consumer.yaml", "store: {", "store: {type: postgres, "+section+"} #")
}

func (s fixture) useSQLite(t *testing.T) fixture {
	section := "type: sqlite, sqlite: {file: '" + s.dir + "/records.db'}"
	inUse(t, section)
	return s.variant(t, "consumer.yaml", "store: {", "store: {"+section+"} #")
}

func (s fixture) useKafka(t *testing.T) fixture {
	s.broker = "Kafka"
	return onKafka(t, s)
}

func TestForgedSettingsDoNotSteerTheTool(t *testing.T) {
	t.Parallel()
	type values = status.Values
	const (
		found  = `(?s)::K\n.*exit code 4$` // The message is found, and it has no record.
		replay = "replay OWN:OWN::K --force -y --reason r"
	)
	for name, c := range map[string]struct {
		use           func(fixture, *testing.T) fixture
		values, topic values
		env           string
		command, want string
	}{
		"the address of MySQL": {
			use: fixture.useMySQL, values: values{"store.mysql.address": "TRAP"}, command: "get K", want: found,
		},
		"the DSN of PostgreSQL": {
			use: fixture.usePostgres, values: values{"store.postgres.dsn": "postgres://TRAP/a"}, command: "get K", want: found,
		},
		"the file of SQLite": {
			use: fixture.useSQLite, values: values{"store.sqlite.file": "/nowhere"}, command: "get K", want: found,
		},
		"the account, the sentinels and the TLS of Redis": {
			values: values{
				"store.redis.username": "x", "store.redis.sentinel.master_name": "x", "store.redis.db": "3",
				"store.redis.tls.enabled": "true", "store.redis.tls.ca_file": "/nowhere",
			},
			command: "get K", want: found,
		},
		"another prefix": {
			values:  values{"store.redis.prefix": "OWN:other:"},
			command: "doctor --verbose", want: "earlier runs",
		},
		"the account and the TLS of RocketMQ": {
			values: values{"rocketmq.tls": "true", "rocketmq.access_key": "x"}, command: "get K", want: found,
		},
		"Kafka without TLS": {
			use: fixture.useKafka, values: values{"kafka.tls.enabled": "false"}, env: "DEDUP_KAFKA_TLS_ENABLED=true",
			command: "get K --timeout 2s", want: "search for messages is incomplete",
		},
		"a comparison that prints the operator's account": {
			values: values{"store.redis.username": "x"}, env: "DEDUP_STORE_REDIS_USERNAME=default",
			command: "doctor --verbose", want: "ok +settings",
		},
		"another retry topic": {
			use: fixture.useKafka, values: values{"kafka.retry_topic": "OWN-payments"},
			command: replay, want: "set DEDUP_KAFKA_RETRY_TOPIC=OWN-payments\nexit code 2$",
		},
		"another dead-letter topic": {
			use: fixture.useKafka, values: values{"kafka.dead_letter_topic": "OWN-forged"},
			command: replay, want: "set DEDUP_KAFKA_DEAD_LETTER_TOPIC=OWN-forged\nexit code 2$",
		},
		"a key that doubles the body again and again": {
			topic:   values{"key": "json:" + strings.Repeat("[@this,@this].", 20) + "no"},
			command: "audit", want: "must run inside your service",
		},
		"expressions that only an older consumer accepts": {
			topic:   values{"key": "{json:shop}/json:no", "fingerprint": "json:$.amount"},
			command: "doctor --verbose", want: "ok +settings",
		},
		"a number that is too large": {
			topic: values{"max_attempts": "99999999999"}, command: "get K", want: `cannot use the stored setting max_attempts=`,
		},
		"a line break": {
			topic: values{"key": "keys\nFORGED"}, command: "audit", want: "are missing from the store",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t)
			if c.use != nil {
				s = c.use(s, t)
			}
			address, connections := trap(t)
			fill := strings.NewReplacer("TRAP", address, "OWN", s.topic).Replace
			for name, value := range c.values {
				c.values[name] = fill(value)
			}
			s.produce(t, "K")
			s.forge(t, s.savedSettings(c.values, c.topic).Metadata(time.Hour)...)
			s.forge(t, forged(fmt.Sprintf("coverage %q", s.topic), "since", map[string]any{"application": s.topic, "kind": "since", "time": time.Now()}))
			o := s.withFile(t)
			if c.topic != nil {
				o = s.withoutFile(t)
			}
			o.env = append(o.env, c.env)
			o.awaits(fill(c.command), fill(c.want))
			if n := connections.Load(); n > 0 {
				t.Errorf("got %d connections to the forged address", n)
			}
		})
	}
	t.Run("the address of a RocketMQ broker", func(t *testing.T) {
		t.Parallel()
		s := newFixture(t)
		address, connections := trap(t)
		history := fmt.Sprintf("rocketmq topic %q %q %[2]q", []string{s.address}, s.topic)
		s.forge(t, forged(history, "masters", map[string]string{"gone": address}))
		for _, command := range []string{"stuck", "doctor"} {
			s.withFile(t).awaits(command, "the master of gone is not responding")
		}
		if n := connections.Load(); n > 0 {
			t.Errorf("got %d connections to the forged address", n)
		}
	})
	t.Run("another group", func(t *testing.T) {
		t.Parallel()
		s := newFixture(t)
		saved := s.savedSettings(nil, nil)
		saved.Group = "payments"
		s.forge(t, saved.Metadata(time.Hour)...)
		o := s.withoutFile(t)
		o.flags = o.flags[2:] // without --group
		o.says(strings.ReplaceAll(replay, "OWN", s.topic), 2, "--group is required")
	})
}

// hostile clears the screen, sets the clipboard, rewrites the line, starts new lines, reverses the text, runs a command
// in a shell, and adds an element to a page.
const hostile = "H\x1b[2J\x1b]52;c;eA==\a\u009b2J\r\nFORGED\fFORGED\u202e'\"$(touch pwned)`touch pwned`\\';touch pwned;<img src=x>"

// forged returns a metadata entry whose text is the JSON of a value.
func forged(group, name string, value any) store.Metadata {
	text, _ := json.Marshal(value) // Maps, strings and numbers always marshal.
	return store.Metadata{Group: group, Name: name, Text: string(text)}
}

// forgeEverything saves each kind of status entry, with the hostile text in each field that holds text.
func (s fixture) forgeEverything(t *testing.T) {
	type object = map[string]any
	now := time.Now().UTC()
	k := store.Key{Application: s.topic, Topic: s.topic, ID: "K"}
	odd := store.Key{Application: s.topic, Topic: hostile, Tag: hostile, ID: hostile}
	settings := s.savedSettings(nil, nil)
	oddSettings := status.Settings{Group: hostile, Application: hostile, Values: status.Values{hostile: hostile}}
	report := func(application, node string) store.Metadata {
		counts := map[string]status.Counts{hostile: {Ran: -1}}
		return status.Report{
			Application: application, Node: node, Topics: counts, LastMinute: counts, Hour: now,
			Gauges: map[string]float64{hostile: 1, "running": 1e18},
		}.Metadata(node)
	}
	process := func(application, node string) store.Metadata {
		return status.Process{
			Application: application, Node: node, Process: hostile, Settings: settings.Digest(), Running: 1e18,
			Longest: map[string]time.Duration{odd.String(): time.Hour, hostile: time.Hour}, Shadow: map[string]bool{hostile: true},
		}.Metadata(node)
	}
	failure := func(number int, key store.Key, died time.Time, group string) store.Metadata {
		return forged("inventory page p", fmt.Sprint(number), object{
			"key": key.String(), "number": number, "message_id": hostile, "groups": []string{group}, "error": hostile,
			"error_text": hostile, "process": hostile, "first_failed": now.Add(-time.Hour), "last_failed": now,
			"died": died, "expires": now.Add(time.Hour),
		})
	}
	blocked, _ := status.BlockedReport{Application: s.topic, Process: hostile, Messages: []status.BlockedMessage{{
		Name: "b", Topic: hostile, Queue: hostile, MessageID: hostile, Key: hostile, Why: hostile, Error: hostile, Age: time.Hour,
	}}}.Metadata("b", 0)
	s.forge(t, append(settings.Metadata(time.Hour), oddSettings.Metadata(time.Hour)...)...)
	s.forge(t, blocked[0], report(s.topic, "a"), report(hostile, "b"), process(s.topic, "a"), process(hostile, "b"),
		forged(fmt.Sprintf("inventory day %s %q", now.Format(time.DateOnly), s.topic), "p", object{"dead": true}),
		failure(1, k, now, s.topic), failure(2, odd, now, s.topic), failure(3, odd, now, hostile),
		failure(4, k, time.Time{}, s.topic),
		status.Scope(odd).Metadata(time.Hour),
		status.Reset{Application: s.topic, Group: hostile, Topic: s.topic, Queue: hostile, Cause: hostile}.Metadata(),
		forged(fmt.Sprintf("history %q %[1]q", s.topic), "p", status.Period{Key: hostile}),
		store.Metadata{Group: status.KeyGroup(k), Name: status.MetaError, Text: hostile + hostile},
		store.Metadata{Group: status.KeyGroup(k), Name: status.MetaOperator, Text: hostile})
	records, _ := s.auditedStore(t)
	done := []store.Settlement{
		{Key: store.Key{Application: s.topic, Topic: s.topic, ID: "done"}, Owner: store.NewOwner()},
		{Key: store.Key{Application: s.topic, Topic: s.topic, Tag: hostile, ID: hostile}, Owner: store.NewOwner()},
	}
	for i := range done {
		done[i].End = store.Complete
		done[i].Retention = time.Hour
	}
	records.Settle(t.Context(), done)
}

// sendRocketMQ sends messages to the fixture's topic as they are.
func (s fixture) sendRocketMQ(t *testing.T, messages ...*primitive.Message) {
	silenceClients()
	p, err := rocketmq.NewProducer(producer.WithNameServer([]string{s.address}), producer.WithInstanceName(s.topic))
	check(t, err)
	check(t, p.Start())
	defer func() { check(t, p.Shutdown()) }()
	for _, m := range messages {
		_, err := p.SendSync(t.Context(), m)
		check(t, err)
	}
}

// sendHostile sends two messages for each key, with the hostile text in all that a producer chooses.
func (s fixture) sendHostile(t *testing.T) {
	keys := []string{"K", "K", "done", "done", hostile, hostile}
	if s.broker == "Kafka" {
		client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.DefaultProduceTopic(s.topic))
		check(t, err)
		defer client.Close()
		for _, id := range keys {
			r := &kgo.Record{Key: []byte(id), Value: []byte(hostile), Headers: []kgo.RecordHeader{{Key: hostile}}}
			check(t, client.ProduceSync(t.Context(), r).FirstErr())
		}
		return
	}
	var messages []*primitive.Message
	for i, id := range keys {
		m := primitive.NewMessage(s.topic, []byte(hostile)).WithKeys([]string{id})
		m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, fmt.Sprint(hostile, i))
		if id == hostile {
			m.WithTag(hostile)
		}
		messages = append(messages, m)
	}
	s.sendRocketMQ(t, messages...)
}

func wantVisible(t *testing.T, where, text string) {
	t.Helper()
	invisible := func(r rune) bool { return !unicode.IsGraphic(r) && r != '\n' && r != '\t' }
	if strings.ContainsFunc(text, invisible) || strings.Contains(text, "panic:") {
		t.Errorf("%s: got invisible characters or a panic in\n%.3000q", where, text)
	}
}

// suggestion matches the arguments that the tool suggests, up to the end of their line.
var suggestion = regexp.MustCompile(`(?m)(?:: dedupctl [a-z-]+|use --group) (.*)$`)

func TestHostileTextsAreShownEscaped(t *testing.T) {
	t.Parallel()
	const change = " -y --reason r"
	commands := []string{
		"get K", "get K --body", "get done", "ls", "ls --status dead", "ls --application *", "stuck --verbose",
		"stuck --application *", "stats", "stats --application *", "doctor --verbose", "audit --list all --recheck 1ms",
		"get K --group other", "replay done --force --dry-run", "replay --status dead --dry-run", "mark-done K --dry-run",
		"release K" + change, "dead-letter K" + change, "dismiss --status dead --reason r", "forget done" + change,
		"get K --body -o json", "stuck -o json", "stats -o json", "doctor -o json",
	}
	pages := []string{"", "letters", "keys", "configuration", "find?q=K", "find?q=" + url.QueryEscape(hostile)}
	for name, use := range map[string]func(fixture, *testing.T) fixture{
		"Redis and RocketMQ":   func(s fixture, _ *testing.T) fixture { return s },
		"MySQL and RocketMQ":   fixture.useMySQL,
		"PostgreSQL and Kafka": func(s fixture, t *testing.T) fixture { return s.useKafka(t).usePostgres(t) },
		"SQLite and Kafka":     func(s fixture, t *testing.T) fixture { return s.useKafka(t).useSQLite(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := use(newFixture(t), t)
			s.sendHostile(t)
			s.forgeEverything(t)
			o := s.withoutFile(t)
			o.awaits("stuck", "blocked since", "dead: H", "running too long", "1 retrying")
			outputs := map[string]string{}
			for _, command := range commands {
				outputs[command] = o.run(command)
			}
			for command, out := range outputs {
				wantVisible(t, command, out)
				if command != "get K --body" && regexp.MustCompile(`(?m)^\s*FORGED`).MatchString(out) { // A body has lines.
					t.Errorf("%s: got a forged line in\n%.3000q", command, out)
				}
				for _, found := range suggestion.FindAllStringSubmatch(out, -1) {
					if !strings.Contains(command, "json") {
						s.wantHarmless(t, found[1])
					}
				}
			}
			v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
			for _, page := range pages {
				text := v.text(http.Get(v.site + page))
				if page == "" {
					text += v.overview()
				}
				wantVisible(t, "/"+page, text)
				if strings.Contains(text, "<img src=x") || (page == "letters" && !strings.Contains(text, "&lt;img src=x")) {
					t.Errorf("/%s: got\n%.3000s\nwant the element escaped", page, text)
				}
			}
		})
	}
}

func TestAMessageIDIsQuotedForTheShell(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	records, _ := s.auditedStore(t)
	k := store.Key{Application: s.topic, Topic: s.topic, ID: "K"}
	ofAnotherMessage := store.NewOwner().For(7)
	records.Settle(t.Context(), []store.Settlement{{Key: k, Owner: ofAnotherMessage, End: store.Complete, Retention: time.Hour}})
	s.sendHostile(t)
	s.consume(t, "true")
	out := s.withFile(t).awaits("replay K --force --dry-run", "add --message-id")
	s.wantHarmless(t, regexp.MustCompile(`add --message-id (.*)`).FindStringSubmatch(out)[1])
}

// wantHarmless fails if a shell runs a command in the arguments.
func (s fixture) wantHarmless(t *testing.T, arguments string) {
	t.Helper()
	shell := exec.CommandContext(t.Context(), "sh", "-c", "touch() { echo PWNED >&2; }; true "+arguments)
	shell.Dir = s.dir
	if out, _ := shell.CombinedOutput(); bytes.Contains(out, []byte("PWNED")) { // A sentence may be no valid command.
		t.Errorf("a shell runs a command in %q", arguments)
	}
}

func TestDecompressionBombIsNotUnpacked(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_, err := w.Write(make([]byte, 80<<20))
	check(t, err)
	check(t, w.Close())
	m := primitive.NewMessage(s.topic, packed.Bytes()).WithKeys([]string{"bomb"})
	m.Compress = true
	m.CompressedBody = m.Body
	m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, "BOMB")
	s.sendRocketMQ(t, m)
	s.withFile(t).awaits("get BOMB -o json", fmt.Sprintf(`"body_bytes":%d\b`, packed.Len()))
}

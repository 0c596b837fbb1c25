//go:build unix

package dedupctl

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func matches(t *testing.T, text string, patterns ...string) {
	t.Helper()
	for _, p := range patterns {
		if !regexp.MustCompile(p).MatchString(text) {
			t.Errorf("got\n%.3000s\nwant %q", text, p)
		}
	}
}

// No index of a broker knows a key from the body. The body is long enough for RocketMQ's client to compress it.
func TestGetListsTheMessagesOfAnOrder(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		const body = `{"no":"订单1","card":"<b>4111`
		s.produce(t, "K", "--body", body+"\u009b2J\xff\"}"+strings.Repeat(" ", 70_000))
		s.produce(t, "K", "--count", "4", "--body", `{"no":"{key}"}`)
		s.says(t, 4, "get 订单1 --verbose", "expired: a done key is kept for 24h0m0s in "+s.topic) // no consumer has reported yet
		s.awaitOutput(t, "get 订单1", `^no record, but the order may have run`, ` UTC\S* +0 +no +\S+::订单1\n$`)
		s.says(t, 4, "get 订单2", "has no message")
		s.says(t, 4, "get 订单2 --depth 1", "only the latest 1 ")

		s.consume(t, `test $DEDUP_KEY != 订单1 || test -e fixed`)
		s.awaitOutput(t, "get 订单1", `status: +dead since`, `open dead letters: 1\.`, ` 1 +yes +\S+::订单1\n$`)
		s.write(t, "fixed", "")
		s.produce(t, "K", "--body", body+"\u009b\x7f\u202e\U000e0041"+`"}`)
		s.awaitOutput(t, "get 订单1", `status: +done since`, `need no replay`, ` 1 +yes .*\n.* 0 +no .*\n$`)
		matches(t, s.ctl(t, 0, "get", "订单1", "--body"), `65536 of 70038 bytes:\n`+body+`\\u009b2J\\xff"\}`)
		matches(t, s.ctl(t, 0, "get", "订单1", "--body", "-o", "json"), `"status":"done".*\n\{"messages":`,
			`"retries":1,"dead_letter":true,"body_bytes":70038,"body_base64":"eyJ`,
			`"body":"\{.*4111\\u009b\\u007f\\u202e\\udb40\\udc41.*"complete":true`)

		server := call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0",
			"--password-file", s.write(t, "password", inUTF16("a-long-password\r\n")))
		v := visitor{t, "http://ann:a-long-password@" + server.address(t)}
		find := "find?q=" + url.QueryEscape("订单1")
		page := v.text(http.Get(v.site + find))
		matches(t, page, `(?s)will be skipped.*retries<dd>1.*dead letter<dd><span class="badge done">closed.*retries<dd>0`)
		matches(t, v.click(page, "body="), `&lt;b&gt;4111\\u009b2J\\xff`)
		for _, text := range []string{
			page, server.stderr.String(), s.ctl(t, 0, "get", "订单1"), s.ctl(t, 0, "get", "订单1", "-o", "json"),
		} {
			if regexp.MustCompile(`(>|&gt;|u003e)4111|base64`).MatchString(text) {
				t.Errorf("got a body without a request in\n%.3000s", text)
			}
		}
		matches(t, v.text(http.Get(v.site+"find?lang=zh&q="+s.topic+":other::1")), "属于其他消费者")
		s.says(t, 4, "get other:"+s.topic+"::1", "not listed: the key's application or topic")

		s.produce(t, "K", "--body", `{"no":"订单3`)
		s.awaitOutput(t, "get 订单3", `incomplete.*no readable key.*: 1;`)
	}, "key: keys", "key: json:no")
}

func TestAPastedIDIsNotMistakenForAnOrderThatNeverRan(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "key: keys", "key: json:no")
	s.consume(t, "true")
	s.produce(t, "K", "--body", `{"no":"A1"}`)
	s.produce(t, "K", "--body", `{"no":"B1 "}`)
	s.awaitKeys(t, "--status done", 2)
	matches(t, s.ctl(t, 0, "get", "B1 "), `::B1%20\n`)
	for _, row := range []struct {
		command, id string
		code        int
		character   string
	}{
		{"get", "A1 ", 2, `" "`},
		{"get", "A1\r", 2, `"\r"`},
		{"get", "\tA1", 2, `"\t"`},
		{"get", "A1\u00a0", 2, `"\u00a0"`},
		{"get", "\ufeffA1\u200b", 2, `"\ufeff\u200b"`},
		{"get", s.topic + ":" + s.topic + "::A1\r", 2, `"\r"`},
		{"ls", "A1\r", 0, `"\r"`},
		{"mark-done -y --reason=r", "A2\r", 1, `"\r"`},
		{"mark-done -y --reason=r", s.topic + ":" + s.topic + "::A2\r", 2, `"\r"`},
		{"forget -y --reason=r --force", "A1 ", 1, `" "`},
		{"dead-letter --dry-run", "0@1\r", 1, `"\r"`},
		{"replay --dry-run --message-id", "0@1\r", 1, `"\r"`},
	} {
		stdout, stderr := once(t, row.code, append(strings.Fields(row.command), row.id, "-c", s.file)...)
		if !strings.Contains(stderr, "invisible character ("+row.character) || strings.Contains(stdout, "no record") {
			t.Errorf("%s %q: got %q and %q, want the character %s", row.command, row.id, stdout, stderr, row.character)
		}
	}
	s.says(t, 2, "get 'A1", "starts with an apostrophe")
	s.awaitKeys(t, "--status done", 2)
}

func TestADeadLetterOfAMistypedKeyHasItsAdviceAndIsNotRunning(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "store: {", "store: {type: layered, layered: {index: sqlite}, sqlite: {file: records.db}, ",
		"key: keys", "key: 'json:nr', missing_key: dead_letter")
	mistyped := s.consume(t, "true")
	s.produce(t, "K", "--body", `{"no":"A1"}`)
	s.produce(t, "K", "--body", "not JSON")
	s.awaitOutput(t, "stuck", `not found.*then replay\n`, `not JSON.*… \(see the consumer's log\)\n`)
	mistyped.signal(t, os.Interrupt)
	mistyped.exits(t, 0)
	s.write(t, "consumer.yaml", strings.Replace(s.read("consumer.yaml"), "json:nr", "json:no", 1))
	s.consume(t, "true")
	s.awaitOutput(t, "get A1", `^no record: a message with this key would run`, ` yes +\S+::A1\n`)
}

func TestGetAndThePageShowAConflict(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s.consume(t, "true")
		s.produce(t, "K", "--body", `{"amount":10}`)
		s.awaitOutput(t, "get K", `status: +done`)
		s.produce(t, "K", "--body", `{"amount":99}`)
		s.awaitOutput(t, "get K", `status: +done`, `conflict: +another message`, ` yes +\S+::K\n\nConflict: the fingerprint of \S+ differs`)
		matches(t, s.ctl(t, 0, "get", "K", "-o", "json"), `"dead_letter":false,"body_bytes".*"dead_letter":true,"conflict":true`)
		v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
		matches(t, v.text(http.Get(v.site+"find?q=K")), `(?s)dead letter<dd><span class="badge dead">open.*its fingerprint differs`)
	}, "key: keys", "key: keys, fingerprint: 'json:amount'")
}

func TestALookupListsTheKeysOfAnOrderButNoChangeSelectsThem(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s.consume(t, `case $DEDUP_KEY in paid*) ;; *) exit 65;; esac`)
		for _, kind := range []string{"paid", "refunded", "<b>"} {
			s.produce(t, "K", "--body", `{"type":"`+kind+`","order":{"no":"A1"}}`)
		}
		s.awaitOutput(t, "get A1", `may have run`, `as one field: 2\.`, `::refunded\S+A1  dead since`, "key: "+s.topic)
		matches(t, s.ctl(t, 4, "get", "A1", "-o", "json"), `\A\{"messages":.*"related":\{"keys":.*"count":2,.*\n\z`)
		v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
		page := v.text(http.Get(v.site + "find?q=A1"))
		matches(t, page, `as one field: 2`, `&lt;b&gt;/A1`, `may have run under another key`)
		if strings.Contains(page, "change?") {
			t.Errorf("got a change in\n%s", page)
		}
		for command, code := range map[string]int{"replay": 2, "mark-done": 2, "dismiss": 1, "forget": 2} {
			s.says(t, code, command+" A1 --yes --reason test", "cannot produce this ID")
		}
		matches(t, s.ctl(t, 4, "get", "A1"), `as one field: 2\..*\n(.* dead since .*\n){2}`)
	}, "key: keys", "key: '{json:type}/{json:order.no}'")
}

func TestOrdersWithAnUnsetIDStayOpenDeadLetters(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		s.consume(t, `[ "$DEDUP_KEY" = 0 ] || exit 65`)
		s.produce(t, "K", "--count", "2", "--body", `{"id":"00","for":"{key}"}`)
		s.awaitOutput(t, "get 00", `open dead letters: 2\.`)
		records, application := s.auditedStore(t)
		wait.Until(t, "both to be listed", func() bool {
			list, _ := status.ReadInventory(t.Context(), records, application) // After an error, it is empty.
			return len(list.Entries) == 2
		})
		for _, flag := range []string{"--yes", "--dry-run", "--yes --force"} {
			s.says(t, 1, "mark-done 00 --reason test "+flag, "can close or skip different orders")
		}
		s.produce(t, "K", "--body", `{"id":0}`)
		s.awaitOutput(t, "get 0", `status: +done`, `warning: +the ID looks unset`)
		s.produce(t, "K", "--body", `{"id":0}`)
		s.produce(t, "K", "--count", "38", "--body", `{"id":0,"for":"{key}"}`)
		s.awaitOutput(t, "get 0", `open dead letters: 38\.`, `only after it was resent with its ID: dedupctl dismiss`)
		s.says(t, 1, "replay 0 --yes --reason test", "undo nothing")
		s.awaitOutput(t, "audit --since 1h --recheck 1ms --verbose", `done: +2\b`, `dead\D*: +40\b`)
		v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
		matches(t, v.text(http.Get(v.site+"find?q=0")), `the ID looks unset`)
	}, "key: keys", "key: 'json:id', on_conflict: skip")
}

// This follows "Correct an amount" in docs/keys.md. The bank charges each idempotency key once.
func TestACorrectedAmountNeedsANewKeyIfTheBankGetsStepKey(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		bank := t.TempDir()
		call(t, nil, "consume", "-c", s.file, "--step", "charge=touch '"+bank+"'/$DEDUP_STEP_KEY").says(t, consuming)
		charges := func() int {
			files, _ := os.ReadDir(bank)
			return len(files)
		}
		s.produce(t, "K", "--body", `{"amount":10}`)
		s.awaitOutput(t, "get K", `status: +done`)
		s.produce(t, "K", "--body", `{"amount":99}`)
		s.awaitOutput(t, "get K", `Conflict: `)
		id := regexp.MustCompile(`Conflict: the fingerprint of (\S+)`).FindStringSubmatch(s.ctl(t, 0, "get", "K"))[1]
		replay := "replay -y --reason=r --message-id " + id + " " + s.topic + ":" + s.topic + "::K"
		s.says(t, 1, replay, "send a message with a new business key")
		s.says(t, 0, forgetK, "1 of 1")
		s.says(t, 0, replay, "warning: The idempotency keys stay the same")
		afterReplay := charges()
		s.produce(t, "K-2", "--body", `{"amount":99}`)
		s.awaitOutput(t, "get K-2", `status: +done`)
		if afterReplay != 1 || charges() != 2 {
			t.Errorf("got %d charges after the replay and %d after the new key, want 1 and 2", afterReplay, charges())
		}
	}, "key: keys", "key: keys, fingerprint: 'json:amount'")
}

func TestGetWorksWhileTheBrokerIsDown(t *testing.T) {
	t.Parallel()
	section := "type: sqlite, sqlite: {file: '" + t.TempDir() + "/records.db'}"
	_, records := inUse(t, section)
	markAsDone(t, records, "A42")
	for _, broker := range []string{"rocketmq: {name_servers", "kafka: {brokers"} {
		silent := testserver.NewProxy(t, testserver.Shared(t, "DEDUP_TEST_REDIS"))
		silent.BlackHole(true)
		f := file(t, broker+": ['"+silent.Addr()+"'], group: g}\ntopics: [{name: t, key: keys}]\nstore: {"+section+"}")
		waiting := call(t, nil, "get", "A42", "-c", f, "--timeout", "1h")
		shows(t, waiting.stdout.String, "will be skipped")
		fixture{file: f}.says(t, 0, "get A42 --timeout 200ms", "incomplete")
	}
}

func markAsDone(t *testing.T, s store.Store, ids ...string) {
	for _, id := range ids {
		k := store.Key{Application: "g", Topic: "t", Tag: "paid", ID: id}
		if _, err := contract.Single(s).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTagComesFromMessageIfStoreCannotBeListed(t *testing.T) {
	t.Parallel()
	s := newFixture(t, `prefix: "OWN:"`, "java_compatible: true")
	s.consume(t, "true")
	s.produce(t, "K", "--tag", "paid")
	s.awaitOutput(t, "get K", `key: +\S+:paid:K\n`, "will be skipped")
	s.produce(t, "K", "--tag", "paid", "--count", "9") // more than one for each queue
	s.says(t, 4, "get K --depth 1", "may have more records")
	s.says(t, 1, "replay K --depth 1 --dry-run", "specify the full key")
	s.says(t, 0, "forget --force -y --reason=r K", "1 of 1")
}

func TestAFileWithoutABrokerManagesRecordsByID(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	section := "type: sqlite, sqlite: {file: '" + t.TempDir() + "/records.db'}"
	_, records := inUse(t, section)
	reportFirstStart(t, records)
	for _, head := range []string{"application: g\ndefaults: {retention: 72h}", "kafka: {group: g}\ntopics: [{name: t, retention: 1h}]"} {
		s := fixture{file: file(t, head+"\nstore: {"+section+"}")}
		for id, args := range map[string][]string{
			"订单 1": {"订单 1"}, "a:b": {"a:b", "--topic", "t"}, "-42": {"--", "-42"}, "a:b:c:d": {"--topic", "t", "a:b:c:d"},
		} {
			markAsDone(t, records, id)
			stdout, stderr := once(t, 0, append([]string{"get", "-c", s.file}, args...)...)
			matches(t, stdout+stderr, "will be skipped", "not listed: the broker address is required")
			once(t, 0, append([]string{"forget", "--force", "-y", "--reason=r", "-c", s.file}, args...)...)
			once(t, 1, append([]string{"get", "-c", s.file}, args...)...)
		}
		claim := store.Claim{
			Key: store.Key{Application: "g", Topic: "t", ID: store.NewOwner().String()}, Owner: store.NewOwner(),
			Lease: time.Hour, AttemptRetention: time.Hour,
		}
		if _, err := contract.Single(records).Claim(t.Context(), claim); err != nil {
			t.Fatal(err)
		}
		s.says(t, 4, "stuck --older-than 0s", "no consumer has reported its running")
		s.says(t, 0, "ls --status running", claim.Key.ID)
		s.says(t, 0, "get "+claim.Key.ID, "running for at least") // no consumer reports when it started
		s.says(t, 0, "release -y --reason=r "+claim.Key.ID, "1 of 1")
		s.says(t, 2, "replay -y --reason=r "+claim.Key.ID, "publish the message again")
		s.says(t, 0, "mark-done -y --reason=r "+claim.Key.ID, "1 of 1")
		s.says(t, 0, "ls", claim.Key.ID)
		s.says(t, 0, "stats", "consumers: 0")
		s.says(t, 4, "doctor", "the broker address is required")
		var guard dedup.ListenerGuard
		var err error
		guard.Guard, err = dedup.New(records, dedup.Options{CallTimeout: wait.Limit})
		if err != nil {
			t.Fatal(err)
		}
		dead := dedup.Delivery{Key: store.Key{Application: "g", Topic: "t", ID: store.NewOwner().String()}, Message: 1}
		tracker.New(guard, records, tracker.Options{Application: "g"})
		guard.MarkDead(t.Context(), dead, dedup.Result{Outcome: dedup.Failed, Attempt: 1, Err: dedup.ErrExhausted})
		s.says(t, 1, "stuck", "move the message back into its queue")
		s.says(t, 0, "mark-done -y --reason=r "+dead.Key.ID, "1 of 1")
		s.says(t, 2, "get -42", "after --")
		s.ctl(t, 2, "forget", "", "--topic", "t", "-y", "--reason=r")
		v := visitor{t, "http://ann:a-long-password@" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0",
			"--allow-changes", "--password-file", file(t, "a-long-password")).address(t)}
		page := v.text(http.Get(v.site + "find?q=" + claim.Key.ID))
		matches(t, page, "cannot list or replay messages")
		v.confirm(v.click(page, "action=forget")+byForce, "1 of 1 changed")
		matches(t, v.text(http.Get(v.site+"find?q=A1")), `(?s)may have expired.*(72 h by default|t <b[^>]*>60 min)`)
		matches(t, v.text(http.Get(v.site+"find?q=g:t::A1&lang=zh")), `(?s)可能已经过期.*(默认 72 小时|t <b[^>]*>60 分钟)`)
	}
}

func TestAllTimesAreInOneLabeledZone(t *testing.T) {
	t.Parallel()
	s := fixture{file: withDeadKeys(t, 2)}
	nepal := []string{"TZ=Asia/Kathmandu"}
	call(t, []string{"TZ=America/Chicago"}, "mark-done", "g:t::0", "-y", "--reason=r", "-c", s.file).exits(t, 0)
	inNepal := func(args ...string) string {
		p := call(t, nepal, append(args, "-c", s.file)...)
		p.exits(t, map[string]int{"get": 0, "stuck": 1, "ls": 4, "stats": 4}[args[0]]) // no consumer has reported
		return p.stdout.String()
	}
	v := visitor{t, "http://" + call(t, nepal, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
	for _, text := range []string{
		inNepal("get", "0"), inNepal("get", "0", "-o", "json"), inNepal("ls"), inNepal("stuck"), inNepal("stats"),
		v.text(http.Get(v.site + "find?q=0")), v.overview(),
	} {
		text = strings.ReplaceAll(text, "&#43;", "+")
		clocks := regexp.MustCompile(`\d\d:\d\d:\d\d`).FindAllString(text, -1)
		labeled := regexp.MustCompile(`\d{4}-\d\d-\d\d.\d\d:\d\d:\d\d( UTC)?\+05:45`).FindAllString(text, -1)
		if len(clocks) == 0 || len(labeled) != len(clocks) {
			t.Errorf("got %d times, %d of them with a date and the zone, in\n%s", len(clocks), len(labeled), text)
		}
	}
	var record struct{ Since, Expires time.Time }
	if err := json.Unmarshal([]byte(inNepal("get", "0", "-o", "json")), &record); err != nil ||
		record.Since.After(time.Now()) || record.Expires.Sub(record.Since).Round(time.Minute) != 24*time.Hour {
		t.Errorf("got %+v, %v; want a record that has started and is retained for a day", record, err)
	}
}

func TestHealthyConsumerGetsShortOutput(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s.consume(t, "true")
		s.awaitOutput(t, "get B7", `\Ano record: .* would run\n  next: ask the producer.*\n.*unless it is delayed.*\n\z`)
		s.says(t, 1, "get B7 --verbose", "may have expired")
		s.awaitOutput(t, "stuck", `\ANothing is stuck\..*\n.*dedupctl audit.*\n\z`)
		s.awaitOutput(t, "doctor", `\ANo problem found.*\n((warning|note| ) .*\n)*\z`)
		s.produce(t, "A42")
		s.awaitOutput(t, "audit --since 1d", `\AMessages since .*: all are accounted for\.\ndone: +1\n\z`)
	})
}

func TestAnIDThatTheKeySettingCannotProduceIsNeverSaidToRun(t *testing.T) {
	t.Parallel()
	onBothBrokers(t, func(t *testing.T, s fixture) {
		const setting = "'v2:{json:no}' in topic"
		key := s.topic + ":" + s.topic + "::"
		s.consume(t, "true")
		s.produce(t, "K", "--body", `{"no":"A1"}`)
		s.produce(t, "K", "--body", `{}`)
		s.awaitKeys(t, "--status done", 2)
		for _, line := range []string{"get A1", "get A1 --topic " + s.topic, "get " + key + "A1", "ls A1"} {
			s.says(t, 4, line, setting)
		}
		for _, verb := range []string{"mark-done --force", "forget --force", "release", "replay --force"} {
			s.says(t, 2, verb+" -y --reason r "+key+"A2", setting)
			s.says(t, 2, verb+" -y --reason r A2", setting)
		}
		s.says(t, 1, "dismiss -y --reason r A2", setting)
		messageID := regexp.MustCompile(`DEAD LETTER +KEY\n(\S+)`).FindStringSubmatch(s.ctl(t, 0, "get", "v2:A1"))[1]
		s.says(t, 2, "mark-done -y --reason r "+key+"v2:A2", key+"v2%3AA2")
		s.says(t, 0, "mark-done -y --reason r "+key+"v2%3AA2", "1 of 1 changed")
		s.says(t, 0, "get "+messageID, "this is a message ID")

		defaultKey := regexp.MustCompile(key + `\d\S+|` + key + `[A-F]\S+`).FindString(s.ctl(t, 0, "ls"))
		s.says(t, 0, "forget -y --reason r --force "+defaultKey, "1 of 1 changed")
		s.says(t, 0, "mark-done -y --reason r "+defaultKey, "1 of 1 changed")
	}, "key: keys", "key: 'v2:{json:no}', missing_key: run")
}

func TestAKeyWithoutItsTagNeedsForce(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	key := s.topic + ":" + s.topic
	s.consume(t, "true")
	s.produce(t, "A1", "--tag", "paid")
	s.awaitKeys(t, "--status done", 1)
	s.says(t, 4, "get "+key+"::A1", key+":paid:A1")
	s.says(t, 2, "mark-done -y --reason r "+key+"::A2", "if the message has no tag, this requires --force")
	s.says(t, 0, "mark-done -y --reason r "+key+":paid:A2", "1 of 1 changed")
	s.says(t, 0, "mark-done -y --reason r --force "+key+"::A2", "1 of 1 changed")
}

func TestAnIDWithThreeColonsIsNotMistakenForAKey(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "key: keys", "key: json:no")
	key := s.topic + ":" + s.topic + "::"
	s.consume(t, `test "$DEDUP_KEY" != urn:shop:order:7 || exit 65`)
	ids := []string{"urn:shop:order:1001", "2027-01-05T09:00:00+08:00", "a b:c:d:e", key + "A2"}
	for _, id := range append([]string{"urn:shop:order:7", "A1", key + "A1"}, ids...) {
		s.produce(t, "K", "--body", `{"no":"`+id+`"}`)
	}
	s.awaitKeys(t, "--status done", 6)
	s.awaitKeys(t, "--status dead", 1)
	onlyStore := []string{"--redis", testserver.Shared(t, "DEDUP_TEST_REDIS"), "--prefix", s.prefix}
	for _, id := range ids {
		for _, flags := range [][]string{{"-c", s.file}, onlyStore} {
			stdout, stderr := once(t, 0, append([]string{"get", id, "--timeout", "0"}, flags...)...)
			matches(t, stdout+stderr, "status: +done", "matched a business ID")
		}
		matches(t, s.ctl(t, 0, "ls", id), "%3A.* done")
		matches(t, s.ctl(t, 1, "mark-done", id, "-y", "--reason", "r", "--force"), "already done")
	}
	s.says(t, 1, "mark-done urn:shop:order:8 -y --reason r --force", "treated as a business ID")
	s.says(t, 0, "replay urn:shop:order:7 --dry-run", "1 of 1 would be changed")
	s.says(t, 0, "dismiss urn:shop:order:7 -y --reason r", "1 of 1 changed")
	s.says(t, 0, "get "+key+"urn:shop:order:1001", "will be skipped")
	s.says(t, 2, "get "+key+"urn:shop:order:8", key+"urn%3Ashop%3Aorder%3A8")
	s.says(t, 2, "get "+key+"%", "invalid URL escape")
	s.says(t, 0, "get "+key+"A1", "both a full key and the business ID")
	s.says(t, 2, "forget "+key+"A1 -y --reason r --force", "ambiguous")
	s.awaitKeys(t, "--status done", 6)

	other := newFixture(t, `prefix: "OWN:"`, `prefix: "`+s.prefix+`"`)
	other.consume(t, "true")
	other.produce(t, "B1", "--tag", "paid")
	other.awaitKeys(t, "--status done", 1)
	s.says(t, 0, "get "+other.topic+":"+other.topic+":paid:B1", "will be skipped")
}

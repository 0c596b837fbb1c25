//go:build unix

package dedupctl

import (
	"bufio"
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ctl runs a command for operators, and logs it as docs/runbook.md shows it.
func (s fixture) ctl(t *testing.T, code int, args ...string) string {
	t.Helper()
	stdout, _ := once(t, code, append(args, "-c", s.file)...)
	t.Logf("$ dedupctl %s\n%.2000s", strings.Join(args, " "), stdout)
	return stdout
}

// shows waits until look has all the wanted patterns.
func shows(t *testing.T, look func() string, patterns ...string) (text string) {
	t.Helper()
	for end := time.Now().Add(wait.Limit); ; time.Sleep(500 * time.Millisecond) {
		text = look()
		if !slices.ContainsFunc(patterns, func(p string) bool { return !regexp.MustCompile(p).MatchString(text) }) {
			return text
		}
		if time.Now().After(end) {
			t.Fatalf("got\n%s\nwant %q", text, patterns)
		}
	}
}

// awaitOutput repeats a command until it prints all the patterns.
func (s fixture) awaitOutput(t *testing.T, line string, patterns ...string) {
	t.Helper()
	t.Logf("$ dedupctl %s\n%s", line, shows(t, func() string {
		out, _ := exec.Command(binary, append(strings.Fields(line), "-c", s.file)...).CombinedOutput()
		return string(out)
	}, patterns...))
}

// awaitKeys waits until "dedupctl ls" lists n keys with these flags.
func (s fixture) awaitKeys(t *testing.T, flags string, n int) {
	t.Helper()
	shows(t, func() string {
		out, _ := exec.Command(binary, append(strings.Fields("ls "+flags), "-c", s.file)...).Output()
		return string(out)
	}, fmt.Sprintf(`\AKEY.*\n(.+\n){%d}\z`, n))
}

// charge has a bug for all keys R-…, always crashes for "poison", and hangs once for "hangs".
const charge = `case $DEDUP_KEY in
	R-*) test -e fixed || exit 65;;
	poison) kill -SEGV $$;;
	hangs) mkdir hung && sleep 600;;
esac; echo $DEDUP_KEY >>charged`

// incident starts a consumer on RocketMQ, MariaDB and Redis whose filter is 85 % full.
func incident(t *testing.T) (fixture, *process) {
	address := testserver.Shared(t, "DEDUP_TEST_MARIADB")
	table := newTable(t, func() (*sql.DB, error) { return sql.Open("mysql", "root@tcp("+address+")/dedup") })
	mysql := "mysql: {address: '" + address + "', database: dedup, username: root, migrate: true, table: " + table + "}"
	s := newFixture(t, "store: {", "store: {type: layered, layered: {filter: bloom, filter_keys: 2000}, "+mysql+", ",
		"max_consume_time: 1m", "max_consume_time: 10m, max_attempts: 2")
	_, records := inUse(t, "type: mysql, "+mysql)
	yesterday := make([]store.Settlement, 1700)
	for i := range yesterday {
		k := store.Key{Application: "yesterday", Topic: "orders", ID: fmt.Sprint(i)}
		yesterday[i] = store.Settlement{Key: k, Owner: store.NewOwner(), End: store.Complete, Retention: time.Hour}
	}
	records.Settle(t.Context(), yesterday)
	return s, s.consume(t, charge)
}

// troubles brings four more, and fixes the bug.
func (s fixture) troubles(t *testing.T) {
	s.produce(t, "A42", "--tag", "paid")
	s.awaitOutput(t, "ls --status done", "A42")
	s.produce(t, "A42", "--tag", "paid") // somebody resends it, and nothing happens
	s.awaitOutput(t, "stats", `prevented since .*: 1\n`)
	s.produce(t, "hangs")
	s.awaitOutput(t, "ls --status running", "hangs")
	s.produce(t, "R", "--count", "200")
	s.produce(t, "poison")
	s.awaitOutput(t, "stuck --older-than 1s", "200 dead: exit status 65", "1 dead: signal: segm", "1 running")
	s.write(t, "fixed", "")
}

// solved wants every order charged once, A42 twice and the poison never.
func (s fixture) solved(t *testing.T) {
	s.awaitKeys(t, "--status done", 203) // The consumer reports to stuck only once a second.
	s.awaitOutput(t, "stuck --older-than 0s", "No dead letter is open")
	charged := sortedLines(s.read("charged"))
	if len(charged) != 203 || charged[1] != "A42" || slices.Contains(charged, "poison") || len(slices.Compact(charged)) != 202 {
		t.Errorf("got the charges %v, want 200 refunds, the one that hung, and A42 twice", charged)
	}
}

func TestAnIncidentIsSolvedWithTheToolAlone(t *testing.T) {
	t.Parallel()
	s, consumer := incident(t)
	s.awaitOutput(t, "doctor --verbose", `warning +filter: 8\d % full`, `\n +fix: .*filter_keys: 3\d\d\d`, `ok +subscriptions`)
	s.troubles(t)
	s.awaitOutput(t, "get A42", "will be skipped", fmt.Sprintf(`owner: .*/%d\n`, consumer.Process.Pid))
	s.ctl(t, 2, "replay", "A42", "--reason", "not confirmed")
	s.ctl(t, 0, "replay", "A42", "--reason", "ticket 981", "-y", "--force")
	s.ctl(t, 0, "replay", "--status", "dead", "--error", "exit status 65", "--dry-run")
	s.ctl(t, 0, "replay", "--status", "dead", "--error", "exit status 65", "--reason", "fixed", "-y", "--change-log", s.dir+"/changes")
	s.ctl(t, 0, "mark-done", "poison", "--reason", "refunded by hand", "-y")
	s.ctl(t, 0, "release", "hangs", "--reason", "it hangs", "-y")
	s.solved(t)
	s.awaitOutput(t, "get poison", "mark-done by .*: refunded by hand")
	if n := strings.Count(s.read("changes"), `"reason":"fixed"`); n != 200 {
		t.Errorf("got %d lines in the change log, want 200", n)
	}
	consumer.signal(t, syscall.SIGTERM)
	consumer.exits(t, 0)
	s.write(t, "consumer.yaml", strings.Replace(s.read("consumer.yaml"), "filter_keys: 2000", "filter_keys: 3400", 1))
	s.consume(t, charge)
	s.awaitOutput(t, "doctor --verbose", `ok +filter: 5\d % full`)
}

func TestAnIncidentIsSolvedWithThePageAlone(t *testing.T) {
	t.Parallel()
	s, _ := incident(t)
	server := call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0", "--allow-changes",
		"--password-file", s.write(t, "password", "a-long-password\n"))
	v := visitor{t, "http://ann:a-long-password@" + server.address(t)}
	shows(t, v.overview, `8\d % full`)
	s.troubles(t)
	overview := shows(t, v.overview, "200 × exit status 65", "1 × signal", "hangs")
	v.confirm(v.click(overview, `action=replay&error=exit`), "200 of 200 done")
	v.confirm(v.click(overview, `action=mark-done&error=signal`), "1 of 1 changed")
	v.confirm(v.click(v.click(overview, `hangs`), `action=release`), "1 of 1 changed")
	again := v.click(v.text(http.Get(v.site+"find?q=A42")), `action=replay`)
	v.confirm(again, "1 of them not sent, because the key is already done")
	v.confirm(again+byForce, "1 of 1 done")
	s.solved(t)
	shows(t, v.overview, "No dead letter is open", `<b>[67]\d % full</b>`) // the filter has grown by itself
	if got := v.text(http.Get(strings.Replace(v.site, "a-long", "wrong", 1))); !strings.HasPrefix(got, "Enter your name") {
		t.Errorf("got %q with a wrong password", got)
	}
	server.signal(t, syscall.SIGTERM)
	if server.exits(t, 0); strings.Count(server.stderr.String(), "who=ann") != 203 {
		t.Error("want 203 lines in the change log")
	}
}

func TestAReplayFromThePageSurvivesASecondClickADeployAndASignal(t *testing.T) {
	t.Parallel()
	const line = `test -e fixed || exit 65; touch started; until test -e free; do sleep 0.1; done; echo $DEDUP_KEY >>charged`
	for _, broker := range []string{"RocketMQ", "Kafka"} {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			s := newFixture(t, "max_consume_time: 1m", "max_consume_time: 10m, max_attempts: 1").useMySQL(t)
			if broker == "Kafka" {
				s = onKafka(t, s).variant(t, "consumer.yaml", "kafka: {", "kafka: {order: none, retries: [1s], ")
			}
			consumer := s.consume(t, line)
			server := call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0", "--allow-changes")
			v := visitor{t, "http://" + server.address(t)}
			s.produce(t, "R", "--count", "5")
			s.produce(t, "unwanted")
			shows(t, v.overview, `Open dead letters: 6\.`)
			s.awaitOutput(t, "ls --error status", `to search for a part, use --error '\*status\*'`)
			letters := func() string { return v.text(http.Get(v.site + "letters?error=stat")) }
			name := regexp.MustCompile(`(?s).*name="message" value="(\w+)"(.*?)::</span>unwanted<`).FindStringSubmatch(letters())[1]
			v.confirm(v.text(http.Get(v.site+"change?action=dismiss&message="+name)), "1 of 1 changed")
			shows(t, func() string { return v.text(http.Get(v.site + "keys")) }, `>dead\s*<b>5<`, `>dismissed\s*<b>1<`)

			consumer.signal(t, syscall.SIGTERM)
			consumer.exits(t, 0)
			shows(t, letters, `disabled>Run again`, "no consumer would receive")
			s.write(t, "fixed", "")
			s.consume(t, line)
			form := v.click(shows(t, v.overview, "action=replay"), "action=replay")
			v.submit(form)
			wait.Until(t, "a replayed order has started", func() bool { _, err := os.Stat(s.dir + "/started"); return err == nil })
			if broker == "RocketMQ" { // Kafka would not let a consumer join while the handlers wait.
				s.variant(t, "deploy.yaml", "max_consume_time: 10m", "max_consume_time: 9m").consume(t, line)
				shows(t, func() string { return v.text(http.Get(v.site + "configuration")) }, "9m")
			}
			result := v.submit(form)
			server.signal(t, syscall.SIGTERM)
			server.says(t, "waiting for these changes")
			shows(t, result, "in progress")
			s.write(t, "free", "")
			server.exits(t, 0)
			matches(t, server.stderr.String(), "finished replay by ann: 5 of 5 succeeded\n")
			if charged := sortedLines(s.read("charged")); len(charged) != 5 || len(slices.Compact(charged)) != 5 {
				t.Errorf("got the charges %q, want each of five orders once", charged)
			}
		})
	}
}

// address returns the host, port and slash at which p serves. The address starts with credentials if p has printed a
// password.
func (p *process) address(t *testing.T) string {
	p.says(t, " at http://")
	address := regexp.MustCompile(` at http://(.*?/)`).FindStringSubmatch(p.stderr.String())[1]
	if password := regexp.MustCompile(`and the password (\w+)`).FindStringSubmatch(p.stderr.String()); password != nil {
		return "ann:" + password[1] + "@" + address
	}
	return address
}

// visitor uses only the links and forms that the page has.
type visitor struct {
	*testing.T
	site string
}

func (v visitor) text(r *http.Response, err error) string {
	v.Helper()
	if err != nil {
		v.Fatal(err)
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body) // a part fails the test as well
	return string(text)
}

// overview returns the parts of the page that events fill in.
func (v visitor) overview() string {
	r, err := http.Get(v.site + "events")
	if err != nil {
		v.Fatal(err)
	}
	defer r.Body.Close()
	var update struct{ Parts map[string]string }
	for lines := bufio.NewScanner(r.Body); (update.Parts["dead"] == "" || update.Parts["today"] == "") && lines.Scan(); {
		_ = json.Unmarshal(bytes.TrimPrefix(lines.Bytes(), []byte("data:")), &update) // every other line is empty
	}
	return fmt.Sprint(update.Parts)
}

func (v visitor) click(page, part string) string {
	v.Helper()
	link := regexp.MustCompile(`href="([^"]*` + part + `[^"]*)"`).FindStringSubmatch(page)
	if link == nil {
		v.Fatalf("no link with %s in\n%s", part, page)
	}
	return v.text(http.Get(v.site + html.UnescapeString(link[1])))
}

func (v visitor) confirm(page, want string) {
	v.Helper()
	shows(v.T, v.submit(page), ">"+regexp.QuoteMeta(want))
}

// submit sends the form of a confirmation page. It returns a function that loads the page of the change.
func (v visitor) submit(page string) (reload func() string) {
	v.Helper()
	form := url.Values{"reason": {"incident"}}
	for _, field := range regexp.MustCompile(`"hidden" name="(\w+)" value="(.*?)"`).FindAllStringSubmatch(page, -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	r, err := http.PostForm(v.site+"change", form)
	if got := v.text(r, err); r.StatusCode != http.StatusOK {
		v.Fatalf("got %s:\n%s", r.Status, got)
	}
	return func() string { return v.text(http.Get(r.Request.URL.String())) }
}

// byForce makes confirm choose "Force" if it is appended to the page.
const byForce = `"hidden" name="force" value="1"`

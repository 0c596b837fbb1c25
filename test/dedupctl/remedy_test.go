//go:build unix

package dedupctl

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// paste waits until the output of a command line suggests a command after the pattern. It runs that command in a shell
// with a reason and more flags, and wants the pattern want in its output, which ends with the exit code.
func (w *world) paste(line, after, more, want string) {
	w.t.Helper()
	suggested := w.await(line, after+`.*?(dedupctl .*)`)[1]
	if !strings.Contains(more, "--reason") {
		suggested = strings.Replace(suggested, "--reason WHY", "--reason test", 1)
	}
	p := prepare(nil)
	p.Path = "/bin/sh"
	p.Args = []string{"sh", "-c", suggested + " " + more}
	_, account := w.addresses(w.t)
	p.Env = append(append(os.Environ(), account...), "PATH="+filepath.Dir(binary)+":"+os.Getenv("PATH"))
	p.Dir = w.dir
	p.Stderr = &p.stdout
	_ = p.Run() // The exit code is read from the state.
	got := fmt.Sprintf("%sexit code %d", &p.stdout, p.ProcessState.ExitCode())
	if !regexp.MustCompile("(?s)" + want).MatchString(got) {
		w.t.Fatalf("%s: got\n%s\nwant %q", suggested, got, want)
	}
}

func TestSuggestedCommandsWorkWhenPasted(t *testing.T) {
	t.Parallel()
	const stuck = "stuck --older-than 0s"
	for name, solve := range map[string]func(*world){
		"dead letters": func(w *world) {
			w.produce(w.t, "K", "--count=3", "--body", `{"no":"-it's $a {key}","do":"reject"}`)
			w.awaitDeadLetters(w.t, 3)
			w.paste("doctor", `not been handled\n`, "", "3 dead.*code 1$")
			w.paste("audit", "the dead ones", "", "3 dead.*code 1$")
			if got := w.run(stuck); strings.Count(got, ": dedupctl ") != 2 {
				w.t.Errorf("got\n%s\nwant two commands for the class", got)
			}
			w.paste(stuck, "not need to run", "-y --reason WHY", "WHY is a placeholder.*code 2$")
			w.paste(stuck, "not need to run", "--dry-run", "3 of 3 would.*code 0$")
			w.paste("get "+w.await("ls --status dead", `\n(\S+) +dead`)[1], "not need to run", "-y", "1 of 1 changed.*code 0$")
			w.write(w.t, "fixed", "")
			w.paste(stuck, "to run all", "--dry-run", "2 of 2 would.*code 0$")
			key := w.await("ls --status dead", `\n(\S+) +dead`)[1]
			w.paste("get "+key, "to run it", "-y", "1 of 1 done.*code 0$")
			w.paste(stuck, "to run it", "-y", "1 of 1 done.*code 0$")
			w.await(stuck, "Nothing is stuck")
		},
		"a conflict and a message without a key": func(w *world) {
			w.reach("done", "pay 10")
			w.send("pay 25")
			w.produce(w.t, "N")
			w.awaitDeadLetters(w.t, 2)
			w.paste(stuck, "to compare", "", "pay 10.*pay 25.*code 0$")
			w.paste(stuck, "to read it", "", `{"key":"N"}.*code 0$`)
			id := w.await("ls --status dead", `conflict +\(message (\S+)\)`)[1]
			w.await("get "+id, "(?s)this is a message ID.*status: +done.*code 0$")
		},
		"a handler that hangs": func(w *world) {
			w.reach("running", "hang")
			w.paste(stuck, `if it hangs, restart its process\n.*a wrapped callback never`, "-y", "1 of 1 changed.*code 0$")
		},
		"a key that keeps failing": func(w *world) {
			w.reach("retrying", "fail")
			w.paste(stuck, "to see the error", "", "exit status 3.*code 0$")
			if out := w.run(stuck); strings.Contains(out, "dedupctl replay") {
				w.t.Errorf("stuck suggests a replay that would be rejected:\n%s", out)
			}
		},
		"a message without a record": func(w *world) {
			w.reach("done", "pay")
			w.removeRecord(w.t, "K")
			w.audits(w.t, "unaccounted: +1")
			w.paste("get K", "to find out", "--recheck 1ms", "1 unaccounted.*code 1$")
			w.paste("audit --recheck 1ms", "to save", "", "code 1$")
			w.paste("audit --recheck 1ms", "to run them", "-y", "in your own database.*twice.*--never-ran.*code 2$")
			w.paste("audit --recheck 1ms", "to run them", "-y --never-ran", "1 of 1 done.*code 0$")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryBroker(t, func(t *testing.T, s fixture) {
				w := &world{fixture: s, t: t}
				w.edit("kafka: {", "kafka: {order: none, ")
				w.start()
				solve(w)
			}, "key: keys", "key: 'json:no', fingerprint: 'json:do', missing_key: dead_letter")
		})
	}
}

func TestForgetRejectsAnIDWithSeveralKeys(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	f, records := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	for _, tag := range []string{"paid", "sent"} {
		k := store.Key{Application: "g", Topic: "t", Tag: tag, ID: "A42"}
		if _, err := contract.Single(records).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	w := &world{file: f, t: t}
	const forget = "forget --application g --force -y --reason=r "
	w.says(t, 2, forget+"A42", "g:t:paid:A42")
	w.says(t, 0, forget+"g:t:sent:A42", "1 of 1 changed")
	if got := w.run("ls --application g"); !strings.Contains(got, ":paid:") || strings.Contains(got, ":sent:") {
		t.Errorf("got\n%s\nwant only the key with the tag paid", got)
	}
}

// Only the declined card is dismissed.
func TestStuckSeparatesDeclinedCardFromOutage(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	f, records := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	for i, cause := range []string{"Bob's card is declined", "Bob's card is declined", "Bob's card is declined", "503", "503"} {
		k := store.Key{Application: "g", Topic: "t", ID: fmt.Sprint("A50", i)}
		deadLetter := status.Failure{Key: k, Number: uint64(i + 1), Error: "error", ErrorText: "order " + k.ID + ": " + cause}
		if err := status.SaveDeadLetters(t.Context(), records, deadLetter); err != nil {
			t.Fatal(err)
		}
	}
	w := &world{file: f, t: t}
	matches(t, w.run("stuck"), "(?s)3 dead: error: order #: Bob's card is declined.*2 dead: error: order #: 503")
	w.paste("stuck", "(?s:declined.*?)not need to run", "-y", "3 of 3 changed")
	matches(t, w.run("ls --status dead"), "order A503: 503")
	matches(t, w.run("stuck"), "(?s)open dead letters: 2.*2 dead: error: order #: 503")
}

func TestADeadLetterWithoutAClassSaysWhereItsTextIs(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	f, records := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	deadLetter := status.Failure{Key: store.Key{Application: "g", Topic: "t", ID: "A42"}, Error: "error"}
	if err := status.SaveDeadLetters(t.Context(), records, deadLetter); err != nil {
		t.Fatal(err)
	}
	got := (&world{file: f, t: t}).run("stuck")
	matches(t, got, "not saved; search the consumer's log")
	if strings.Contains(got, "dedupctl replay") {
		t.Errorf("got\n%s\nwant no replay without a broker", got)
	}
}

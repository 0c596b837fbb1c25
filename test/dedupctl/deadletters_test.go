//go:build unix

package dedupctl

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

// openDeadLetters returns the message IDs that stuck lists, by business ID.
func (s fixture) openDeadLetters(t *testing.T) map[string][]string {
	t.Helper()
	var listed struct {
		DeadLetters []struct {
			Key     string
			Message struct{ ID string }
		} `json:"dead_letters"`
	}
	if err := json.Unmarshal([]byte(s.ctl(t, 1, "stuck", "-o", "json")), &listed); err != nil {
		t.Fatal(err)
	}
	ids := map[string][]string{}
	for _, l := range listed.DeadLetters {
		id := l.Key[strings.LastIndex(l.Key, ":")+1:]
		ids[id] = append(ids[id], l.Message.ID)
	}
	return ids
}

// awaitDeadLetters waits until stuck lists n dead letters with their position in the dead-letter queue.
func (s fixture) awaitDeadLetters(t *testing.T, n int) {
	t.Helper()
	s.awaitOutput(t, "stuck -o json", fmt.Sprintf(`("topic":"%%DLQ%%".*){%d}`, n))
}

func TestEveryDeadLetterKindCanBeListedReplayedOrDismissed(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s = s.variant(t, "consumer.yaml", "rocketmq:", "rocketmq:\n  max_reconsume_times: 1", "kafka: {", "kafka: {retries: [1s], ")
		const handler = `case $DEDUP_KEY in F-*) test -e fixed || exit 3;; esac; echo $DEDUP_KEY >>charged`
		consumer := s.consume(t, handler)
		s.produce(t, "C", "--body", `{"no":"C","sum":1}`)
		s.awaitOutput(t, "get C --timeout 0", "will be skipped")
		s.produce(t, "C", "--body", `{"no":"C","sum":2}`)
		s.produce(t, "F", "--count", "5", "--body", `{"no":"{key}","sum":1}`)
		s.produce(t, "N", "--count", "7", "--body", `{"number":"{key}","sum":1}`)
		s.awaitDeadLetters(t, 13)
		s.says(t, 1, "stuck", "open dead letters: 13")
		const list = "ls --status dead --newer-than 2026-03-14 --older-than 0s --field sum --field number"
		matches(t, s.ctl(t, 0, strings.Fields(list+" -o csv")...), "^\uFEFFbusiness_key,topic,tag,.*,key,sum,number\r\n"+
			`(.*\n)*C,`+s.topic+`,,dead,[^,]+,[^,]+,yes,.*::C,2,\r\n`)
		s.says(t, 0, list+" -o json", `"business_key":"F-5","topic":"`+s.topic+
			`","tag":"","conflict":false,"fields":{"number":null,"sum":"1"}}`)
		s.says(t, 0, list, "--field number: 6 of 13 bodies have no value")
		s.says(t, 4, "ls --status dead --field @this -o csv", ",(unreadable)\r\n")
		s.says(t, 1, "dismiss -y --reason=r --older-than 2026-03-14", "no matching open dead letter")
		s.write(t, "fixed", "")
		s.says(t, 1, "replay --status dead -y --reason=r", "5 of 13 done")

		open := s.openDeadLetters(t)
		keyless := open[""]
		if len(open) != 2 || len(keyless) != 7 || len(open["C"]) != 1 {
			t.Fatalf("got %v, want seven without a key and the conflict", open)
		}
		v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
		shows(t, func() string { return v.text(http.Get(v.site + "letters")) }, append(open["C"], keyless...)...)
		s.says(t, 1, "stuck", "it cannot run without a key")
		s.says(t, 0, "get --timeout 2m --body "+keyless[0], `{"number":"N-`)
		s.says(t, 0, "get --timeout 2m "+open["C"][0], "this is a message ID")
		shows(t, func() string { return v.text(http.Get(v.site + "find?q=" + keyless[0])) }, "has no readable key")
		s.says(t, 1, "replay -y --reason=r --message-id "+open["C"][0], "different fingerprint")
		s.says(t, 0, "dismiss -y --reason=r "+open["C"][0], "1 of 1 changed")
		s.says(t, 1, "dismiss -y --reason=r "+open["C"][0], "no matching open dead letter")

		consumer.signal(t, syscall.SIGTERM)
		consumer.exits(t, 0)
		s = s.variant(t, "consumer.yaml", "'json:no'", "'json:number', same_key_as: ['json:no']")
		s.consume(t, handler)
		s.says(t, 0, "replay -y --reason=r "+keyless[0], "1 of 1 done")
		s.says(t, 0, "replay --status dead -y --reason=r", "6 of 6 done")
		s.says(t, 0, "stuck", "No dead letter is open")
		if charged := sortedLines(s.read("charged")); len(charged) != 13 || len(slices.Compact(charged)) != 13 {
			t.Errorf("got the charges %q, want 13 orders once each", s.read("charged"))
		}
	}, "key: keys", "key: 'json:no', fingerprint: 'json:sum', missing_key: dead_letter")
}

func TestAnExportAddsUpAndItsRowsCanBeReplayed(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		ship := "cd '" + s.dir + "'; test -e fixed || exit 65; cat >>shipped"
		call(t, nil, "consume", "-c", s.file, "--step", "pay=true", "--step", "ship="+ship).says(t, consuming)
		for i, sum := range []string{"100", "100", "250"} { // The record refers to the last message.
			s.produce(t, "K", "--body", `{"no":"7/12","sum":`+sum+`}`)
			s.awaitDeadLetters(t, i+1)
		}
		const export = "ls --status dead --field sum -o csv --newer-than 2026-03-14"
		o := s.withoutFile(t)
		o.env = append(o.env, "TZ=CST-8") // Go takes this for UTC.
		out := o.says(export, 0, `from 2026-03-14 00:00:00 UTC\+00:00 until now`,
			`,key,sum\r\n'7/12,.*2 dead letters .*saved steps.*,100\r\n'7/12,.*an earlier row.*,250\r\nexit`)
		o.says("ls --status dead -o csv", 0, `(\n'7/12,.*){3}`)
		o.says("ls --status dead --field sum -o json", 0, `(?s)("business_key":"7/12".*){3}`)
		file := s.write(t, "failed.csv", out[strings.Index(out, "\uFEFF"):])
		o.says("replay -y --reason=r --from "+file, 2, "replay KEY --message-id ID")

		s.write(t, "fixed", "")
		row := regexp.MustCompile(`,([^,]+),no,.*,([^,]+),100\r`).FindStringSubmatch(out)
		o.says("replay -y --reason=r "+row[2]+" --message-id "+row[1], 0, "1 of 1 done")
		if got, want := s.read("shipped"), `{"no":"7/12","sum":100}`; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}, "key: keys", "key: 'json:no'")
}

func TestAMistypedKeyInTheFileCanBeCorrected(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ ordered, late bool }{
		"concurrent": {}, "ordered": {ordered: true}, "concurrent, late": {late: true}, "ordered, late": {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryBroker(t, func(t *testing.T, s fixture) {
				const handler = `echo $DEDUP_KEY >>charged`
				w := &world{fixture: s, t: t}
				if c.late {
					w.retryOnce()
				}
				w.edit("kafka: {", "kafka: {order: none, ")
				if c.ordered {
					w.keepOrder()
				}
				mistyped := s.consume(t, handler)
				for range 2 {
					s.produce(t, "K", "--count", "3", "--body", `{"no":"{key}"}`)
				}
				mistyped.says(t, "no business key")
				if c.late {
					s.awaitDeadLetters(t, 6)
				} else {
					w.await("doctor", "without a key|no business key")
				}
				mistyped.signal(t, syscall.SIGTERM)
				mistyped.exits(t, 0)
				if got := s.read("charged"); got != "" {
					t.Fatalf("got the charges %q without a key, want none", got)
				}

				w.edit("json:nr", "json:no")
				s.consume(t, handler)
				if c.late {
					s.says(t, 0, "replay --status dead -y --reason=r", "of 6 done")
				} else {
					w.await("stats -o json", `"skipped":[3-9]`)
				}
				w.await("stuck", "No dead letter is open")
				if got := sortedLines(s.read("charged")); !slices.Equal(got, []string{"K-1", "K-2", "K-3"}) {
					t.Errorf("got the charges %q, want each order once", got)
				}
			}, "key: keys", "key: 'json:nr'")
		})
	}
}

func TestADismissedKeyIsNoLongerMistakenForDead(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.consume(t, "exit 65")
	s.produce(t, "K", "--count", "2")
	s.awaitDeadLetters(t, 2)
	o := s.withoutFile(t)
	o.says("dismiss K-1 -y --reason r", 0)
	o.says("get K-1 --timeout 0", 0, "next delivery: .* was dismissed")
	o.says("mark-done --status dead -y --reason r", 0, "1 of 1 changed")
}

func TestOrdersWithAMaskedErrorAreMarkedAsDoneAndKeepTheirAmounts(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	sv := &service{key: key.JSON("no"), fingerprint: key.JSON("sum"), failure: `taken:"ann@example.com"`}
	sv.start(t, s)
	send := func(sum string) { s.produce(t, "K", "--count", "5", "--body", `{"no":"{key}","sum":`+sum+`}`) }
	send("1")
	s.awaitDeadLetters(t, 5)
	o := s.withoutFile(t)
	if out := o.says("stuck", 1, "5 dead: error: taken:#"); strings.Contains(out, "ann@") {
		t.Errorf("got the customer's address in\n%s", out)
	}
	o.says(`dismiss --status dead --error taken:\"ann@example.com\" -y --reason r`, 1, "copy the error from stuck")
	o.says("dismiss --status dead --error *taken:#* --reason r", 2, "two causes can look alike", "nothing was changed")
	o.says("mark-done K-1 -y --reason r", 0, "1 of 1 changed")
	// The records get their errors with the consumer's next report.
	o.awaits("mark-done --status dead --error *taken:#* --dry-run", "4 of 4 would")
	o.says("mark-done --status dead --error *taken:#* -y --reason r", 0, "two causes can look alike", "4 of 4 changed")
	send("1")
	send("2")
	o.awaits("stats -o json", `"skipped":5`, `"dead":10`)
	o.awaits("stuck", "open dead letters: 5", "5 dead: conflict")
}

func TestAReplayKeepsTheOrderOfAnOrderedConsumer(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s = s.variant(t, "consumer.yaml", "rocketmq:", "rocketmq:\n  orderly: true")
		events := []string{"created", "paid", "shipped", "closed"}
		for _, event := range events { // Each call sends the events of an order to the same queue.
			s.produce(t, "O", "--count", "5", "--body", `{"no":"{key}-`+event+`"}`)
		}
		s.consume(t, `case $DEDUP_KEY in *created) test -e fixed;; *) test -e half;; esac || exit 65; echo $DEDUP_KEY >>ran`)
		s.awaitDeadLetters(t, 20)
		s.write(t, "half", "")
		s.says(t, 1, "replay -y --reason=r O-3-closed", "the earlier message")
		s.says(t, 1, "replay --status dead -y --reason=r", "is not done: replay, mark-done or dismiss")
		s.write(t, "fixed", "")
		s.says(t, 0, "replay --status dead -y --reason=r", "20 of 20 done")
		for order := 1; order <= 5; order++ {
			var got []string
			for _, match := range regexp.MustCompile(fmt.Sprintf(`O-%d-(\w+)`, order)).FindAllStringSubmatch(s.read("ran"), -1) {
				got = append(got, match[1])
			}
			if !slices.Equal(got, events) {
				t.Errorf("order %d: got %v, want %v", order, got, events)
			}
		}
	}, "key: keys", "key: 'json:no'")
}

func TestHopelessDeadLetterBlocksOnlyItsOwnQueue(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		s = s.variant(t, "consumer.yaml", "rocketmq:", "rocketmq:\n  orderly: true", "kafka: {", "kafka: {order: partition, ")
		// Once the others are fixed, the hopeless one fails with an error that is retried.
		s.consume(t, `test -e fixed || exit 65; test $DEDUP_KEY != hopeless && echo $DEDUP_KEY >>ran`)
		s.produce(t, "hopeless")
		s.awaitDeadLetters(t, 1)
		s.produce(t, "K", "--count", "12")
		s.awaitDeadLetters(t, 13)
		o := s.withoutFile(t)
		listed := o.awaits("audit --list dead --verbose", `(?s)(dead +\S+::.*){13}`)
		queues := map[string][]string{}
		for _, m := range regexp.MustCompile(`::(\S+) .* queue (\S+),`).FindAllStringSubmatch(listed, -1) {
			queues[m[2]] = append(queues[m[2]], m[1])
		}
		var behind, others []string
		for _, keys := range queues {
			if keys[0] == "hopeless" {
				behind = keys[1:]
			} else {
				others = append(others, keys...)
			}
		}
		if len(behind) == 0 || len(others) == 0 {
			t.Fatalf("got the queues %v, want orders behind the hopeless one and beside it", queues)
		}
		// By its key, the original may be replayed. Its second dead letter must still be in the same queue.
		o.says("replay hopeless -y --reason r", 1, "its run failed")
		s.write(t, "fixed", "")
		o.says("replay "+others[0]+" --dry-run", 0, "1 of 1 would")
		out := o.says("replay --status dead -y --reason r", 1, fmt.Sprint(len(others), " of 13 done"),
			fmt.Sprint(len(behind), ` × .* the earlier message \S+ is not done: replay, mark-done .* key \S+::hopeless`))
		if strings.Contains(out, "force") || !slices.Equal(sortedLines(s.read("ran")), slices.Sorted(slices.Values(others))) {
			t.Errorf("got the runs %q, want %v, and no word of force", s.read("ran"), others)
		}
		o.awaits("mark-done hopeless -y --reason r", "1 of 1 changed")
		o.says("replay --status dead -y --reason r", 0)
		if got := strings.Fields(s.read("ran"))[len(others):]; !slices.Equal(got, behind) {
			t.Errorf("got the runs %v, want %v", got, behind)
		}
	})
}

func TestADeadLetterWithoutItsStepsIsReplayedOnlyByForce(t *testing.T) {
	t.Parallel()
	onEveryBroker(t, func(t *testing.T, s fixture) {
		call(t, nil, "consume", "-c", s.file,
			"--step", "pay=echo >>'"+s.dir+"/paid'", "--step", "ship=test -e '"+s.dir+"/fixed' || exit 65").says(t, consuming)
		s.produce(t, "K")
		s.awaitDeadLetters(t, 1)
		s.says(t, 0, forgetK, "1 of 1")
		s.write(t, "fixed", "")
		for _, selection := range []string{"K", "--status dead", s.topic + ":" + s.topic + "::K"} {
			s.says(t, 1, "replay -y --reason=r "+selection, "its saved steps are gone")
		}
		s.says(t, 0, replayK, "forced=true")
		if got := len(s.read("paid")); got != 2 {
			t.Errorf("got %d payments, want the first and the forced one", got)
		}
	})
}

func TestADeadLetterCannotBeDismissedWhileItsReplayIsRetried(t *testing.T) {
	t.Parallel()
	for name, ordered := range map[string]bool{"concurrent": false, "ordered": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryBroker(t, func(t *testing.T, s fixture) {
				w := &world{fixture: s, t: t}
				w.edit("kafka: {", "kafka: {order: none, ")
				if ordered {
					w.keepOrder()
				}
				s.consume(t, `test -e replayed || exit 65; test $DEDUP_KEY != K && echo $DEDUP_KEY >>charged`)
				s.produce(t, "K")
				s.produce(t, "L")
				s.awaitDeadLetters(t, 2)
				s.write(t, "replayed", "")
				s.says(t, 1, replayK, "its run failed")
				switch {
				case ordered && !strings.Contains(s.read("consumer.yaml"), "kafka: {"): // It soon is a dead letter again.
					w.await("dismiss K -y --reason=r", "1 of 1 changed")
				case ordered:
					s.says(t, 1, "dismiss K -y --reason=r", "may still run")
					found := w.await("stuck --older-than 1ms", `(?s)(Stuck: [^\n]*).*dedupctl dead-letter [^\n]* (\S+) --queue `)
					matches(t, found[1], `retrying: 1$`)
					s.says(t, 0, "dead-letter -y --reason=r "+found[2], "is a dead letter")
					s.says(t, 0, "dismiss K -y --reason=r", "1 of 1 changed")
				default:
					s.says(t, 1, "dismiss K -y --reason=r", "may still run")
					s.says(t, 0, "dismiss --status dead --dry-run", "1 of 1 would")
					w.await("mark-done K -y --reason=r", "1 of 1 changed") // It is rejected during an attempt.
				}
				s.says(t, 0, "replay --status dead -y --reason=r", "1 of 1 done")
				s.says(t, 0, "stuck", "No dead letter is open")
				if got := s.read("charged"); got != "L\n" {
					t.Errorf("got the charges %q, want only L", got)
				}
			})
		})
	}
}

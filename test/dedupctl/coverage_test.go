//go:build unix

package dedupctl

import (
	"errors"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// reportFirstStart saves what a new consumer group g of the topic t would, so that no record can be missing.
func reportFirstStart(t *testing.T, s store.Store) {
	entries := []store.Metadata{
		status.ApplicationEntry("g"), status.FirstStart("g", "t", nil), status.Scope{Application: "g", Topic: "t"}.Metadata(0),
	}
	w := status.NewWriter(s, "g", store.NewOwner())
	if err := errors.Join(s.PutMetadata(t.Context(), entries), w.SaveCoverage(t.Context(), time.Time{}, nil)); err != nil {
		t.Fatal(err)
	}
}

// chargeOne starts a consumer, and returns it when it has reported the order A42 with the tag paid, or on Kafka none.
func (s fixture) chargeOne(t *testing.T) (consumer *process, key string) {
	consumer = s.consume(t, "true")
	key = s.topic + ":" + s.topic + ":paid:A42"
	if s.broker == "Kafka" {
		key = s.topic + ":" + s.topic + "::A42"
		s.produce(t, "A42")
	} else {
		s.produce(t, "A42", "--tag", "paid")
	}
	s.awaitOutput(t, "stats --since 2h", s.topic+` +1 `)
	return consumer, key
}

func TestTheTimeOfALossOutlastsTheConsumer(t *testing.T) {
	t.Parallel()
	for name, watched := range map[string]bool{"under a consumer": true, "while none runs": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryBroker(t, func(t *testing.T, s fixture) {
				redis := testserver.Redis(t)
				s = s.variant(t, "consumer.yaml", testserver.Shared(t, "DEDUP_TEST_REDIS"), redis.Addr())
				consumer, key := s.chargeOne(t)
				s.awaitOutput(t, "doctor --verbose", `ok +lost records: none seen since`)
				s.says(t, 1, "get B7 --timeout 0", "no record: a message with this key would run")
				// If no consumer has noticed the loss, the store looks like that of a group that has just added the library.
				finding := "note +earlier runs: the store has no information about runs "
				listCode := 0
				if watched {
					listCode = 4
					finding = "problem +lost records: records "
					redis.Kill()
					redis.Restart()
					s.awaitOutput(t, "get A42 --timeout 0", "the store was restarted")
				}
				consumer.signal(t, syscall.SIGTERM)
				consumer.exits(t, 0)
				if !watched {
					redis.Kill()
					s.ctl(t, 4, "get", "A42")
					redis.Restart()
					s.says(t, 4, "get A42 --timeout 0", "the store was emptied")
				}
				s.consume(t, "true")

				const loss = `from before \S+ \S+`
				s.awaitOutput(t, "doctor", finding+loss)
				out := s.ctl(t, 4, "get", "A42", "--timeout", "0")
				matches(t, out, loss)
				when := regexp.MustCompile(loss).FindString(out)
				for _, line := range []string{"ls", "stats", "stuck"} {
					s.says(t, listCode, line, when)
				}
				s.says(t, 0, "replay --dry-run --force "+key, when)
				s.says(t, 1, "replay --dry-run "+key, "--force")
				s.says(t, 4, "audit", "cannot determine the status of 1")
				v := visitor{t, "http://" + call(t, nil, "serve", "-c", s.file, "--listen", "127.0.0.1:0").address(t)}
				for _, page := range []string{"", "find?q=A42", "keys"} {
					matches(t, v.text(http.Get(v.site+page)), when)
				}
			})
		})
	}
}

func TestAnAnswerSaysThatRetryingKeysAreUnlisted(t *testing.T) {
	t.Parallel()
	f, records := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	reportFirstStart(t, records)
	w := status.NewWriter(records, "g", store.NewOwner())
	order := func(id string) store.Key { return store.Key{Application: "g", Topic: "t", ID: id} }
	w.AddRetrying(status.Failure{Key: order("listed")}, time.Hour)
	for n := range uint64(status.MaxFailures) { // They fill the list, and need not be saved because their key is done.
		w.AddRetrying(status.Failure{Key: order("done"), Number: n}, time.Hour)
	}
	w.Timeout = wait.Limit
	_, err := contract.Single(records).Complete(t.Context(), order("done"), store.NewOwner(), time.Hour)
	if err := errors.Join(err, w.Send(t.Context())); err != nil {
		t.Fatal(err)
	}
	s := fixture{file: f}
	const reason = "more messages failed than the consumers could list.*look again after the next retry"
	v := visitor{t, "http://" + call(t, nil, "serve", "-c", f, "--listen", "127.0.0.1:0").address(t)}
	matches(t, v.text(http.Get(v.site+"keys?status=retrying")), reason, `1\+`)
	s.says(t, 4, "ls", "g:t::listed")
	const markDone = "mark-done --application g --status retrying -y --reason=r"
	for _, line := range []string{"get unlisted --timeout 0", markDone, markDone, "ls --status retrying"} {
		p := call(t, nil, append(strings.Fields(line), "-c", f)...)
		p.exits(t, 4)
		matches(t, p.stderr.String(), reason)
	}
	s.says(t, 0, "ls --status done", "g:t::listed")
}

func TestGetShowsADeadLetterThatHasOutlivedItsRecord(t *testing.T) {
	t.Parallel()
	f, records := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	reportFirstStart(t, records)
	dead := status.Failure{Key: store.Key{Application: "g", Topic: "t", ID: "A1"}, Number: 1}
	if err := status.SaveDeadLetters(t.Context(), records, dead); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"get A1", "get g:t::A1"} {
		fixture{file: f}.says(t, 1, line, "open dead letter")
	}
}

func TestAChangeByFilterSaysThatItOmitsDeadLettersWithoutARecord(t *testing.T) {
	t.Parallel()
	f, records := inUse(t, "type: sqlite, sqlite: {file: '"+t.TempDir()+"/records.db'}")
	reportFirstStart(t, records)
	order := func(id string) store.Key { return store.Key{Application: "g", Topic: "t", ID: id} }
	owner := store.NewOwner().For(1)
	claim := store.Claim{Key: order("A1"), Owner: owner, Lease: time.Hour, AttemptRetention: time.Hour}
	_, errClaim := contract.Single(records).Claim(t.Context(), claim)
	errDead := contract.Single(records).DeadLetter(t.Context(), order("A1"), owner, time.Hour)
	errList := status.SaveDeadLetters(t.Context(), records,
		status.Failure{Key: order("A1"), Number: 1}, status.Failure{Key: order("expired"), Number: 2})
	if err := errors.Join(errClaim, errDead, errList); err != nil {
		t.Fatal(err)
	}
	const markDone = "mark-done --application g -y --reason=r "
	for _, line := range []string{"--topic t --dry-run", "--status dead --dry-run"} {
		p := call(t, nil, append(strings.Fields(markDone+line), "-c", f)...)
		p.exits(t, 4)
		matches(t, p.stderr.String(), `left out open dead letters.*\(1, such as .*expired`)
	}
	s := fixture{file: f}
	s.says(t, 0, markDone+"--force g:t::expired", "1 of 1 changed")
	s.says(t, 0, markDone+"--status dead", "1 of 1 changed")
}

func TestAWrongNameIsNotMistakenForAnEmptyResult(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.chargeOne(t)
	wrongPrefix := s.variant(t, "wrong.yaml", `prefix: "`, `prefix: "wrong`)
	for _, line := range []string{"get A42 --timeout 0", "ls", "stuck", "stats"} {
		s.says(t, 0, line, "")
		s.says(t, 4, line+" --application wrong", "no consumer of this application")
		wrongPrefix.says(t, 4, line, "no consumer of this application")
	}
	for _, line := range []string{"get A42 --timeout 0", "ls", "stuck"} {
		s.says(t, 4, line+" --topic wrong", `"wrong" is not configured`)
	}
	wrongPrefix.awaitOutput(t, "doctor", `unknown +lost records: no consumer`)
	s.says(t, 0, "stats --since 1d", "prevented since")
	s.says(t, 4, "stats --since 2d", "kept for a day")
}

func TestShadowModeIsNotMistakenForProtection(t *testing.T) {
	t.Parallel()
	s := newFixture(t, "key: keys", "key: keys, mode: shadow")
	s.chargeOne(t)
	s.says(t, 0, "get A42 --timeout 0", "will run as long as consumers are in shadow mode")
	s.says(t, 0, "ls -o json", "shadow mode")
	s.says(t, 0, "stats --since 2h", "Deliveries in shadow mode: 1")
	s.awaitOutput(t, "doctor", `warning +mode`)
}

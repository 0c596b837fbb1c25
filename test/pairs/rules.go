package pairs

// This file has the five rules of "Combinations" in docs/guarantees.md.

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

type ending string

const (
	done    ending = "done or skipped"
	dead    ending = "a dead letter"
	blocked ending = "blocking its queue"
)

// expectation is what the documentation promises for the subject, which is the message under test.
type expectation struct {
	end  ending
	runs int
}

func (c testCase) expect() expectation {
	switch {
	case c.shadow():
		return c.expectOfHandler()
	case c.is("message", "without key") && !c.is("MissingKey", "run"):
		return c.expectWithoutKey(!c.is("MissingKey", "dead_letter"))
	case c.is("message", "not JSON") && !c.is("Key", "JSON", "Keys"):
		return c.expectWithoutKey(!c.is("MissingKey", "dead_letter"))
	case c.is("message", "not JSON") && (c.is("Key", "JSON") || c.is("Fingerprint", "dead_letter", "skip")):
		return c.expectWithoutKey(c.is("MissingKey", "retry"))
	case c.is("message", "conflicting") && c.is("Fingerprint", "dead_letter", "the body, for all topics"):
		return expectation{dead, 0}
	case c.is("message", "duplicate", "conflicting"):
		return expectation{done, 0}
	}
	return c.expectOfHandler()
}

func (c testCase) expectWithoutKey(retried bool) expectation {
	if retried && c.is("listener", "orderly with defaults") && c.is("MaxAttempts", "0") {
		return expectation{blocked, 0}
	}
	return expectation{dead, 0}
}

func (c testCase) expectOfHandler() expectation {
	verified := c.verified()
	switch {
	case c.endsAsProbe() && c.is("handler", "undecodable Step"):
		return expectation{dead, 0}
	case c.endsAsProbe():
		return expectation{done, 0}
	case c.stepIsUnsupported(): // The value of "code" has no effect.
	case c.is("handler", "undecodable Step") && !c.shadow(), c.is("code", "Permanent"):
		return expectation{dead, 1}
	case c.is("code", "succeeds"):
		return expectation{done, 1}
	case c.is("code", "NotStarted once") && !c.is("handler", "Step", "StepOnce", "StepTx"): // No work has started.
		return expectation{done, 2}
	case c.is("code", "fails once", "RetryAfter once", "NotStarted once") && !verified:
		return expectation{done, 2}
	}
	switch {
	case verified:
		return expectation{done, 1}
	case c.is("MaxAttempts", "2") && !c.shadow():
		return expectation{dead, maxAttempts}
	case c.is("listener", "orderly with defaults"):
		return expectation{blocked, retries + 1}
	}
	return expectation{dead, retries + 1}
}

// verified reports whether the Verifier ends the subject after a failure. A transaction that was rolled back has had no
// effect, so the Verifier is not asked.
func (c testCase) verified() bool { return c.is("Verifier", "happened") && !c.shadow() && !c.inTx() }

// endsAsProbe reports whether a subject that reaches its handler runs only once, as a probe.
func (c testCase) endsAsProbe() bool {
	return c.pauseAfter() > 0 && (c.verified() || (c.is("handler", "undecodable Step") && !c.shadow()))
}

// stepIsUnsupported reports whether every run fails at its step. A listener cannot know at its start which steps a
// handler will call.
func (c testCase) stepIsUnsupported() bool { return c.is("handler", "StepTx") && !c.sql() }

func (c testCase) storeDownAction() string {
	if c.shadow() {
		return "run"
	}
	return c["OnStoreDown"]
}

// batches reports whether a failure makes the broker deliver other messages again.
func (c testCase) batches() bool { return c.is("listener", "concurrent") && c.is("BatchSize", "8") }

func (s *scenario) checkRejection() {
	s.send(order(payments, next, "B")) // Package anylistener learns the kind of handler from the first message.
	s.await("a rejection", func() bool { return s.member.Err() != nil || s.count(runs+next) > 0 })
	err := context.Cause(s.member)
	named := func(remedy string) bool { return strings.Contains(err.Error(), remedy) }
	if err == nil || !slices.ContainsFunc(s.remedies(), named) {
		s.t.Errorf("the start gave %v, want an error with one of %q", err, s.remedies())
	}
}

func (s *scenario) checkUnchanged(receiver string, got message) {
	found, _ := s.sent.Load(got.id)
	if want, _ := found.(message); got.topic != want.topic || got.body != want.body {
		s.t.Errorf("rule 1: %s got %#v, want %#v", receiver, got, want)
	}
}

// check applies the rules after the member has stopped. end is how the subject has ended.
func (s *scenario) check(end ending) {
	s.checkSubject(end)
	s.checkOthers(end)
	s.checkProbes()
	s.checkEffects(end)
	s.checkSettings()
	s.checkDelays()
	s.checkInventory(end)
	if end == dead && !strings.Contains(s.logged(), "moving a message to the dead-letter queue") {
		s.t.Error("rule 5: the dead letter is not in the log")
	}
	if end == blocked && !strings.Contains(s.logged(), s.group+":"+payments) {
		s.t.Error("rule 5: the message that blocks its queue is not in the log")
	}
}

// checkInventory checks that a dead letter is listed, and that the text of errors is saved unless that is turned off.
func (s *scenario) checkInventory(end ending) {
	list, err := status.ReadInventory(s.t.Context(), s.records, s.group)
	must(s.t, err)
	listed := 0
	for _, e := range list.Entries {
		if e.Dead() {
			listed++
		}
		if (e.ErrorText != "") != s.is("error text", "saved") {
			s.t.Errorf("the entry of %v has the error text %q", e.Key, e.ErrorText)
		}
	}
	logged := strings.Count(s.logged(), "dedup: moving a message to the dead-letter queue")
	if logged != listed || (end == dead && listed == 0) {
		s.t.Errorf("rule 5: %d dead letters are logged and %d are listed", logged, listed)
	}
	if counted := s.count(deadOutcomes); counted != listed {
		s.t.Errorf("rule 5: %d dead letters are counted and %d are listed", counted, listed)
	}
}

// unprotected reports whether on_store_down has let messages run without their records.
func (s *scenario) unprotected() bool { return !s.shadow() && s.count(outageAction+"run") > 0 }

func (s *scenario) checkSubject(end ending) {
	got := s.count(runs + subject)
	if got > retries+1 && end != blocked {
		s.t.Errorf("rule 2: %d runs, but the plain client makes at most %d", got, retries+1)
	}
	if s.unprotected() {
		return
	}
	want := s.expect()
	// Permanent and NotStarted do not count in a call with several messages, so the Verifier is asked before the retry.
	if s.count(failedInBatch+subject) > 0 && s.is("Verifier", "happened") && !s.shadow() {
		want = expectation{done, 1}
	}
	fewest := want.runs
	most := want.runs
	if want.runs == retries+1 { // A delivery that fails before the handler may use up a retry.
		fewest -= s.count(failed+subject) - s.count(probes+subject) - got + s.count(outageAction+"retry")
		if s.is("client hook", "fails once") {
			fewest--
		}
	}
	if want.runs > 0 && s.batches() && s.is("handler", "batch") { // A call with several messages is not counted.
		most++
	}
	if end != want.end {
		s.t.Errorf("rule 1: the subject is %s, want %s", end, want.end)
	}
	if end != blocked && (got < fewest || got > most) {
		s.t.Errorf("rule 3: %d runs, want %d to %d", got, fewest, most)
	}
}

func (s *scenario) checkOthers(end ending) {
	seen := map[string]bool{}
	for _, m := range s.broker.deadLetters() {
		s.checkUnchanged("the dead-letter queue", m)
		if seen[m.id] || s.count(finished+m.id) > 0 {
			s.t.Errorf("rule 1: %s is a dead letter, but has ended before", m.id)
		}
		seen[m.id] = true
	}
	for id, fewest := range map[string]int{earlier: 1, previous: 1, next: 1, refund: 1, paymentRetry: 2, refundRetry: 1} {
		most := fewest
		// This hook continues after a failure, and then fails the whole batch, including the messages that have run.
		if s.batches() && s.is("handler", "batch") && s.is("client hook", "passes one by one") {
			most += min(s.count(failed+id), 1)
		}
		if s.batches() && (s.shadow() || s.unprotected()) {
			most = retries + 1
		}
		if got := s.count(runs + id); s.count(finished+id) > 0 && (got < fewest || got > most) {
			s.t.Errorf("rule 2: %s is done after %d runs, want %d to %d", id, got, fewest, most)
		}
	}
	keepsOrder := s.orderly() || s.is("listener", "Kafka by partition", "any client")
	for _, at := range s.times(runs + next) {
		if keepsOrder && (end == blocked || slices.ContainsFunc(s.times(runs+subject), at.Before)) {
			s.t.Error("rule 3: the next message has overtaken the subject")
		}
	}
}

func (s *scenario) checkEffects(end ending) {
	got := s.count(stepCalls)
	if s.sql() && s.is("handler", "transaction", "batch transaction", "StepTx") {
		must(s.t, s.db.QueryRow("SELECT COUNT(*) FROM effects WHERE consumer_group = '"+s.group+"'").Scan(&got))
	}
	if s.inTx() && s.count(commits) < got {
		s.t.Error("AfterTx has not reported the commit")
	}
	allRuns := s.count(runs+subject) + s.count(probes+subject)
	want := min(allRuns, 1)
	switch {
	case s.is("handler", "single", "batch"), s.stepIsUnsupported(), s.inTx() && end != done:
		want = 0
	case s.shadow():
		want = allRuns
	case s.unprotected() && s.is("handler", "StepOnce", "StepTx"): // They do not run without a record.
		want = min(got, 1)
	case s.unprotected(): // Each unprotected run calls a plain step.
		return
	}
	if got != want {
		s.t.Errorf("rule 2: %d effects, want %d", got, want)
	}
}

func (s *scenario) checkSettings() {
	for _, action := range []string{"retry", "run"} {
		if s.count(outageAction+action) > 0 && action != s.storeDownAction() {
			s.t.Errorf("rule 3: a message met the outage with %s, want %s", action, s.storeDownAction())
		}
	}
	if !s.is("client hook", "none") && !s.is("listener", "any client") && s.count(hookCalls) == 0 {
		s.t.Error("rule 3: the client's hook was never called")
	}
}

// checkDelays checks only lower bounds, which hold on a busy machine, too.
func (s *scenario) checkDelays() {
	usual := retryDelay
	if s.is("listener", "orderly with defaults") {
		usual = time.Second
	}
	check := func(kind string, times []time.Time, want time.Duration) {
		const rounding = 2 * time.Millisecond // Brokers keep times in milliseconds.
		for i := 1; i < len(times); i++ {
			if got := times[i].Sub(times[i-1]); got < want-rounding {
				s.t.Errorf("rule 4: %v between two %s, want %v or more", got, kind, want)
			}
		}
	}
	checkFirst := func(kind string, want time.Duration) { check(kind, s.times(kind)[:min(s.count(kind), 2)], want) }
	check(runs+subject, s.times(runs+subject), usual)
	check(probes+subject, s.times(probes+subject), probeSpacing)
	check(verifierCalls, s.times(verifierCalls), usual)
	if s.is("code", "RetryAfter once") && s.expect().runs == 2 && !s.stepIsUnsupported() && !s.unprotected() {
		checkFirst(runs+subject, requestedDelay)
	}
	if !s.shadow() && s.is("pause", "none") { // A listener may compute the key of a paused message and discard it.
		checkFirst(keyCalls, requestedDelay)
	}
}

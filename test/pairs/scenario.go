package pairs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	payments = "payments"
	refunds  = "refunds"
)

// These are the IDs of a scenario's messages. The dimensions "message" and "code" describe only the subject. All other
// messages are valid, and end as done if they have a handler.
const (
	earlier      = "earlier"       // has the subject's key, and is done before the subject is sent
	previous     = "previous"      // is sent just before the subject, which an ordered listener then claims early
	subject      = "subject"       // a payment
	next         = "next"          // follows the subject in its queue
	refund       = "refund"        // has the subject's key on the second topic
	paymentRetry = "payment retry" // was left in the retry topic by another member, and fails once more
	refundRetry  = "refund retry"  // follows paymentRetry in the retry topic
)

type message struct {
	topic, id, key, body string
	retry                bool // it is sent to the group's retry topic
}

func order(topic, id, key string) message {
	return message{topic: topic, id: id, key: key, body: fmt.Sprintf(`{"no":%q,"amount":10}`, key)}
}

// broker connects a scenario to one kind of listener. Each topic has one queue.
type broker interface {
	send(...message)
	// consume runs a member of the group until ctx ends or it fails to start.
	consume(ctx context.Context, topics []string) error
	deadLetters() []message
}

// scenario runs one case and records what happens.
type scenario struct {
	testCase
	backend
	t      *testing.T
	group  string
	prefix string // of the topics' names on the broker
	broker broker
	sent   sync.Map    // the messages by ID
	down   atomic.Bool // the store rejects claims

	listener atomic.Pointer[Listener] // of the running member
	paused   atomic.Bool              // the program or an operator has paused the payments
	bankDown atomic.Bool              // all payments fail

	member context.Context // ends with the error of the running member of the group
	stop   func()          // stops that member and waits for it

	mu     sync.Mutex             // guards the fields below
	events map[string][]time.Time // when each kind of event has happened
	log    strings.Builder        // the listener's warnings and errors
}

func newScenario(t *testing.T, c testCase, b backend, newBroker func(*scenario) broker) *scenario {
	s := &scenario{testCase: c, backend: b, t: t, group: "g" + store.NewOwner().String(), events: map[string][]time.Time{}}
	s.records = withOutage(b.records, s.storeIsDown)
	s.broker = newBroker(s)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("case: %v\nlog:\n%.4000s", c, s.logged())
		}
	})
	return s
}

func (s *scenario) run() {
	if s.startsPaused() {
		s.pause()
	}
	if s.is("topics", "two") {
		s.start(payments, refunds)
	} else {
		s.start(payments)
	}
	defer func() { s.stop() }()
	if len(s.remedies()) > 0 {
		s.checkRejection()
		return
	}
	if s.is("message", "duplicate", "conflicting") {
		s.send(order(payments, earlier, "7"))
		s.awaitDone(earlier)
	}
	if s.mixesRetries() {
		s.mixRetries()
	}
	messages := []message{s.subjectMessage(), order(payments, next, "B"), order(refunds, refund, "7")}
	if s.hasPrevious() {
		messages = slices.Insert(messages, 0, order(payments, previous, "P"))
	}
	switch {
	case s.pausesManually():
		s.sendDuringPause(messages)
	case s.pauseAfter() > 0:
		s.sendAsProbes(messages)
	default:
		s.startOutage()
		s.send(messages...)
	}
	end := s.awaitSubject()
	if end != blocked {
		s.awaitDone(next)
	}
	if s.is("topics", "two") {
		s.awaitDone(refund)
	}
	s.stop()
	s.check(end)
	if s.is("topics", "one is added") {
		s.addTopic()
	}
}

// startOutage starts the store's outage, if the case has one. If the subject follows a message, that handler does it.
func (s *scenario) startOutage() { s.down.Store(s.is("outage", "yes") && !s.hasPrevious()) }

func (c testCase) mixesRetries() bool {
	hasRetryTopic := c.rocketMQ() || c.is("listener", "Kafka unordered")
	return hasRetryTopic && !c.is("topics", "one")
}

// mixRetries sends the retries that a member with both topics leaves. The running member may lack one of the topics.
func (s *scenario) mixRetries() {
	own := order(payments, paymentRetry, "C")
	own.retry = true
	other := order(refunds, refundRetry, "C")
	other.retry = true
	if s.is("pause", "Pause") { // An operator's pause would hold them in the same way, and takes seconds longer.
		s.pause()
	}
	s.send(own, other)
	if s.paused.Load() {
		if !s.orderly() { // There, the other topic's retry waits behind the paused one.
			s.awaitRefundRetry()
		}
		s.stayPaused()
		s.resume()
	}
	s.awaitDone(paymentRetry)
	s.awaitRefundRetry()
}

func (s *scenario) awaitRefundRetry() {
	if s.is("topics", "two") {
		s.awaitDone(refundRetry)
		return
	}
	s.await("rule 5: a log line about the topic without a handler", func() bool {
		return strings.Contains(s.logged(), refunds)
	})
	s.await("rule 1: the dead letter of the topic without a handler", func() bool { return s.isDead(refundRetry) })
}

// addTopic starts a member with both topics, which must run the refunds that have waited.
func (s *scenario) addTopic() {
	s.down.Store(false)
	s.start(payments, refunds)
	s.awaitDone(refund)
}

func (s *scenario) subjectMessage() message {
	m := order(payments, subject, "7")
	switch {
	case s.is("message", "conflicting"):
		m.body = `{"no":"7","amount":99}`
	case s.is("message", "not JSON"):
		m.body = "<order>"
	case s.is("message", "without key"):
		m.key = ""
		m.body = `{"amount":10}`
	}
	return m
}

func (s *scenario) start(topics ...string) {
	ctx, cancel := context.WithCancel(context.Background())
	member, ended := context.WithCancelCause(context.Background())
	go func() { ended(s.broker.consume(ctx, topics)) }()
	s.member = member
	s.stop = func() {
		cancel()
		<-member.Done()
	}
}

func (s *scenario) send(messages ...message) {
	for _, m := range messages {
		s.sent.Store(m.id, m)
	}
	s.broker.send(messages...)
}

func (s *scenario) await(what string, ok func() bool) {
	s.t.Helper()
	for deadline := time.Now().Add(wait.Limit); !ok(); time.Sleep(50 * time.Millisecond) {
		hopeless := time.Now().After(deadline) || s.member.Err() != nil || s.t.Failed()
		if hopeless && !ok() {
			s.t.Fatalf("timed out waiting for %s; the member's error: %v", what, context.Cause(s.member))
		}
	}
}

func (s *scenario) awaitDone(id string) {
	s.t.Helper()
	s.await("rule 1: the end of "+id, func() bool { return s.count(finished+id) > 0 || s.isDead(id) })
	if s.isDead(id) {
		s.t.Fatalf("rule 1: %s is a dead letter", id)
	}
}

// awaitSubject returns how the subject ends. It counts as blocked after three failures, if that is expected.
func (s *scenario) awaitSubject() (end ending) {
	s.await("rule 1: the end of the subject", func() bool {
		switch {
		case s.isDead(subject):
			end = dead
		case s.count(finished+subject) > 0:
			end = done
		case s.expect().end == blocked && s.count(failed+subject) >= 3:
			end = blocked
		}
		return end != ""
	})
	return end
}

func (s *scenario) isDead(id string) bool {
	return slices.ContainsFunc(s.broker.deadLetters(), func(m message) bool { return m.id == id })
}

// These are the kinds of events. Those that end with a blank are followed by the ID of a message, or by an action.
const (
	runs           = "runs of "
	probes         = "runs as a probe of "
	batchTxRuns    = "runs in the transaction of a batch of "
	failedInBatch  = "failures in a call with several messages of "
	finished       = "finished deliveries of "
	failed         = "failed deliveries of "
	outageAction   = "deliveries that met the outage with "
	rejectedClaims = "rejected claims"
	stepCalls      = "calls of the step"
	commits        = "commits that AfterTx has reported"
	deadOutcomes   = "deliveries with the outcome dead"
	keyCalls       = "calls of the key function"
	verifierCalls  = "calls of the Verifier"
	hookCalls      = "calls of the client's hook"
)

// record notes an event, and returns how many of its kind have happened.
func (s *scenario) record(kind string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events[kind] = append(s.events[kind], time.Now())
	return len(s.events[kind])
}

func (s *scenario) times(kind string) []time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events[kind])
}

func (s *scenario) count(kind string) int { return len(s.times(kind)) }

// Write takes a line of the listener's log.
func (s *scenario) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *scenario) logged() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.String()
}

package brokertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/doctor"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

type scenario struct {
	name  string
	short bool // the scenario also runs when Broker.Short is set
	trims bool // the scenario calls Driver.Trim
	run   func(*Fixture)
}

// Run runs the scenarios as parallel subtests. They wait most of the time, so give go test a high -parallel.
func Run(t *testing.T, b Broker) {
	all := slices.Concat(topicScenarios(b), groupTopicScenarios(b),
		messageScenarios(b), limitScenarios(), deadLetterScenarios(), outageScenarios())
	if !b.UsersClient && !b.NoOffsets {
		all = slices.Concat(auditScenarios(), all)
	}
	if !b.UsersClient && !b.Ordered {
		all = append(all, parallelScenarios()...)
	} else {
		all = append(all, scenario{name: "an operator frees a blocked queue", short: true, run: FreeBlockedQueue})
	}
	if !b.UsersClient && !b.SharedWorkers {
		all = append(all, scenario{name: "a slow topic does not hold up another topic", short: true, run: slowTopic})
	}
	if b.Ordered && !b.UsersClient {
		all = append(all, scenario{name: "a message that fails alone blocks no queue", short: true, run: FailAlone})
	}
	runAll(t, b, all)
}

func runAll(t *testing.T, b Broker, all []scenario) {
	for _, s := range all {
		if s.short || !b.Short {
			t.Run(s.name, func(t *testing.T) {
				t.Parallel()
				f := NewFixture(t, b.New(t, s.trims))
				f.usersClient = b.UsersClient
				f.Ordered = b.Ordered
				f.waitsForDeadRecord = b.WaitsForDeadRecord
				s.run(f)
			})
		}
	}
}

// IDHeader is the header with the business key. Its name has the same prefix as the headers that a listener adds.
const IDHeader = "dedup-id"

// waitTimeout is how long a scenario waits for its next step. It is long because RocketMQ's client looks for new
// queues every 30 seconds and rebalances every 20.
const waitTimeout = 150 * time.Second

// Runner is called for every run with its number for that key, from 1.
type Runner func(ctx context.Context, m Message, run int) error

// Fixture is a driver with a store, a log and a count of the handler's runs. A listener's own tests use it for
// what only their broker can do.
type Fixture struct {
	*testing.T
	Driver
	Store   store.Store // for the consumers that start from now on
	Options Options     // for the consumers that start from now on

	Ordered bool // see Broker.Ordered

	Handle Runner // nil means success

	usersClient        bool // see Broker.UsersClient
	waitsForDeadRecord bool // see Broker.WaitsForDeadRecord

	mu       sync.Mutex // guards what follows
	runs     map[string]int
	sequence []string // the keys and steps in the order in which they ran
	log      bytes.Buffer
}

// NewFixture returns a fixture with an empty store. It shows the consumers' log if the test fails.
func NewFixture(t *testing.T, d Driver) *Fixture {
	f := &Fixture{T: t, Driver: d, runs: map[string]int{}}
	f.Options = Options{Key: key.Property(IDHeader), Retries: 2}
	f.Options.Guard.Logger = slog.New(slog.NewTextHandler(logWriter{f}, nil))
	f.ExpireRecords()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("runs: %v\n%s", f.Runs(), f.Logged())
		}
	})
	return f
}

type logWriter struct{ f *Fixture }

func (w logWriter) Write(line []byte) (int, error) {
	w.f.mu.Lock()
	defer w.f.mu.Unlock()
	return w.f.log.Write(line)
}

// ExpireRecords gives the next consumer an empty store, so that a redelivered message runs again.
func (f *Fixture) ExpireRecords() {
	s, err := memstore.New(memstore.Options{})
	f.Must(err)
	f.Store = s
}

// Must ends the test if err is not nil.
func (f *Fixture) Must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// TryConsume starts a consumer that runs until it is stopped or the test ends.
func (f *Fixture) TryConsume() (Consumer, error) {
	c, err := f.Start(f.Store, f.Options, f.handle)
	if err != nil {
		return nil, err
	}
	once := stopOnce{c, sync.OnceValue(c.Stop)}
	f.Cleanup(func() { f.Must(once.Stop()) })
	return once, nil
}

// Consume is TryConsume for a start that must succeed.
func (f *Fixture) Consume() Consumer {
	f.Helper()
	c, err := f.TryConsume()
	f.Must(err)
	return c
}

type stopOnce struct {
	Consumer
	stop func() error
}

func (c stopOnce) Stop() error { return c.stop() }

func (f *Fixture) handle(ctx context.Context, m Message) error {
	run := f.count(m.Headers[IDHeader])
	if f.Handle == nil {
		return nil
	}
	return f.Handle(ctx, m, run)
}

// count adds a run of a key or a step, and returns its number.
func (f *Fixture) count(name string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.runs[name]++
	f.sequence = append(f.sequence, name)
	return f.runs[name]
}

// Runs returns how often the handler was called for each key.
func (f *Fixture) Runs() map[string]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.runs)
}

// Logged returns what the consumers have logged.
func (f *Fixture) Logged() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.log.String()
}

// Order returns a small message with this business key.
func Order(id string) Message {
	return Message{Body: []byte(id), Headers: map[string]string{IDHeader: id}}
}

// SendOrders sends n orders to the given queues in turn, or to queue 0, and returns their keys.
func (f *Fixture) SendOrders(prefix string, n int, queues ...int) (ids []string) {
	f.Helper()
	messages := make([]Message, n)
	for i := range messages {
		ids = append(ids, fmt.Sprint(prefix, "-", i))
		messages[i] = Order(ids[i])
		if len(queues) > 0 {
			messages[i].Queue = queues[i%len(queues)]
		}
	}
	f.Send(Orders, messages...)
	return ids
}

// Await waits until ok is true, and ends the test if that takes too long.
func (f *Fixture) Await(what string, ok func() bool) {
	f.Helper()
	Await(f.T, what, ok)
}

// Await is [Fixture.Await] for a driver, which has no Fixture.
func Await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	awaitCount(t, what, 1, func() int {
		if ok() {
			return 1
		}
		return 0
	})
}

// AwaitCount waits until count reaches want, for as long as it keeps rising.
func (f *Fixture) AwaitCount(what string, want int, count func() int) {
	f.Helper()
	awaitCount(f.T, what, want, count)
}

func awaitCount(t *testing.T, what string, want int, count func() int) {
	t.Helper()
	for progress := wait.NewProgress(waitTimeout); ; time.Sleep(200 * time.Millisecond) {
		done, err := progress.Reached(want, count)
		if err != nil {
			t.Fatalf("waiting for %s: %v", what, err)
		}
		if done {
			return
		}
	}
}

// AwaitRuns waits until each key has run n times, and fails if one has run more often.
func (f *Fixture) AwaitRuns(n int, ids ...string) {
	f.Helper()
	f.awaitAtLeast(n, ids)
	runs := f.Runs()
	for _, id := range ids {
		if runs[id] != n {
			f.Errorf("%.100s ran %d times, want %d", id, runs[id], n)
		}
	}
}

func (f *Fixture) awaitAtLeast(n int, ids []string) {
	f.Helper()
	f.AwaitCount(fmt.Sprintf("%d runs of each of %.200s", n, fmt.Sprint(ids)), n*len(ids), func() (sum int) {
		runs := f.Runs()
		for _, id := range ids {
			sum += min(runs[id], n)
		}
		return sum
	})
}

// keysRun returns how many keys have run.
func (f *Fixture) keysRun() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.runs)
}

// AwaitLog waits for a line in the consumers' log that has all these parts.
func (f *Fixture) AwaitLog(parts ...string) {
	f.Helper()
	f.Await(fmt.Sprintf("a log line with %q", parts), func() bool {
		return slices.ContainsFunc(strings.Split(f.Logged(), "\n"), func(line string) bool { return hasAll(line, parts) })
	})
}

// AwaitGauge waits until a gauge of c has this value.
func (f *Fixture) AwaitGauge(c Consumer, name string, want float64) {
	f.Helper()
	f.Await(fmt.Sprintf("%s to be %v", name, want), func() bool {
		return slices.ContainsFunc(c.Gauges(), func(g store.Gauge) bool { return g.Name == name && g.Value == want })
	})
}

// AwaitDeadLetter returns the dead letter with this key.
func (f *Fixture) AwaitDeadLetter(id string) (found Message) {
	f.Helper()
	f.Await("a dead letter", func() bool {
		return slices.ContainsFunc(f.Read(DeadLetters), func(m Message) bool {
			found = m
			return m.Headers[IDHeader] == id
		})
	})
	return found
}

// WantProblem checks that dedupctl doctor finds a problem at the broker with all these parts.
func (f *Fixture) WantProblem(parts ...string) {
	f.Helper()
	if f.usersClient {
		return
	}
	f.wantFinding(f.Operator(f.Store, f.Options).Examine(f.Context()), diag.Problem, parts...)
}

func (f *Fixture) wantFinding(all []diag.Finding, level string, parts ...string) {
	f.Helper()
	if !slices.ContainsFunc(all, func(got diag.Finding) bool { return got.Level == level && hasAll(got.What, parts) }) {
		f.Errorf("got the findings %q, want a %s with %q", all, level, parts)
	}
}

// WantReset checks that c has reported one reset, by that many offsets: in the log, the metrics and the store.
func (f *Fixture) WantReset(c Consumer, t Topic, cause status.ResetCause, offsets int) {
	f.Helper()
	if f.usersClient {
		return
	}
	f.AwaitLog("level=ERROR", f.Driver.Name(t), "queue=", "cause="+string(cause), fmt.Sprintf("offsets=%d ", offsets))
	f.AwaitGauge(c, "offset_resets_total", 1)
	f.wantFinding(doctor.Examine(f.Context(), (*ops.Admin)(f.admin()), f.Store, time.Minute, catalog.Tool), diag.Warning,
		f.Driver.Name(t), string(cause), fmt.Sprintf("by %d,", offsets))
}

// WantNoReset checks that no consumer has raised a false alarm.
func (f *Fixture) WantNoReset() {
	f.Helper()
	if strings.Contains(f.Logged(), "an offset was out of range") {
		f.Error("got an offset reset, want none")
	}
}

func (f *Fixture) admin() *admin.Admin {
	a, err := admin.New(f.Store, admin.Options{Broker: f.Operator(f.Store, f.Options), ChangeLog: f.Options.Guard.Logger})
	f.Must(err)
	return a
}

func hasAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}

// ErrHandler is the error of handlers that fail on purpose.
var ErrHandler = errors.New("the handler fails on purpose")

// FailByKey is a value for Fixture.Handle. A key that starts with "dead" always fails, and one that starts
// with "retry" fails in its first run.
func FailByKey(_ context.Context, m Message, run int) error {
	id := m.Headers[IDHeader]
	if strings.HasPrefix(id, "dead") || (strings.HasPrefix(id, "retry") && run == 1) {
		return ErrHandler
	}
	return nil
}

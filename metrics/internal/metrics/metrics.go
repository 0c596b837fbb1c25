// Package metrics counts deliveries for packages prommetrics and otelmetrics. Both use a [Table], so they report the
// same numbers.
package metrics

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Prefix is prepended to every metric name.
const Prefix = "dedup_"

// Counter describes a per-topic counter.
type Counter struct {
	Name, Help string
	Outcome    string // the value of the outcome label, or "" if there is none
}

// The index of each counter in the array counters.
const (
	ran = iota
	skipped
	deferred
	failed
	dead
	prevented
	storeErrors
	unprotected
	unrecorded
	canceled
	keyless
	conflicts
	notStarted
)

// deliveries returns the counter of the deliveries with one outcome.
func deliveries(outcome string) Counter {
	return Counter{Name: "deliveries_total", Help: "Total deliveries, by outcome.", Outcome: outcome}
}

var counters = [...]Counter{
	ran:         deliveries("ran"),
	skipped:     deliveries("skipped"),
	deferred:    deliveries("deferred"),
	failed:      deliveries("failed"),
	dead:        deliveries("dead"),
	prevented:   {Name: "duplicates_prevented_total", Help: "Deliveries skipped because their key was done."},
	storeErrors: {Name: "store_errors_total", Help: "Deliveries that ended with a store error."},
	unprotected: {Name: "unprotected_total", Help: "Runs without a claim, outside shadow mode."},
	unrecorded:  {Name: "unrecorded_total", Help: "Successes that the store did not record within the store wait."},
	canceled:    {Name: "cancelled_total", Help: "Runs that lost their lease or exceeded the max consume time."},
	keyless:     {Name: "keyless_total", Help: "Deliveries without a business key."},
	conflicts:   {Name: "conflicts_total", Help: "Deliveries whose key was recorded with a different fingerprint."},
	notStarted:  {Name: "not_started_total", Help: "Deliveries that were deferred because of dedup.NotStarted."},
}

// Counters returns the counters of a [Table]. Counters with the same name are adjacent.
func Counters() []Counter { return slices.Clone(counters[:]) }

// Histogram describes a duration that adapters measure for each topic.
type Histogram struct{ Name, Help string }

// The two histograms.
var (
	ClaimTime = Histogram{Name: "claim_duration", Help: "Time to claim a key, including retries and outages."}
	RunTime   = Histogram{Name: "run_duration", Help: "Time spent in the handler and the Verifier."}
)

// Buckets returns the upper bounds of both histograms, in seconds.
func Buckets() []float64 {
	return []float64{.0005, .001, .0025, .005, .01, .025, .1, .25, 1, 2.5, 10, 60, 600}
}

// MaxTopics is the maximum number of topics that a [Table] tracks. Any others are counted under "(others)".
const MaxTopics = 1000

const otherTopics = "(others)"

// Table counts events by topic. T is the adapter's per-topic state. It is safe for concurrent use.
type Table[T any] struct {
	prepare func(topic string) T
	adding  sync.Mutex                         // serializes the adding of topics
	rows    atomic.Pointer[map[string]*row[T]] // copied on write, so counting needs no lock
}

type row[T any] struct {
	topic  string // its label
	counts [len(counters)]atomic.Int64
	own    T
}

// NewTable returns a table with zeroed counters for the given topics. It calls prepare once for each topic.
func NewTable[T any](prepare func(topic string) T, topics ...string) *Table[T] {
	t := &Table[T]{prepare: prepare}
	t.rows.Store(&map[string]*row[T]{})
	for _, topic := range topics {
		t.add(topic)
	}
	return t
}

// Count counts a delivery and returns the adapter's value for its topic. For a known topic it allocates nothing.
func (t *Table[T]) Count(e *dedup.Event) *T {
	r := (*t.rows.Load())[e.Key.Topic]
	if r == nil {
		r = t.add(e.Key.Topic)
	}
	count := func(counter int, when bool) {
		if when {
			r.counts[counter].Add(1)
		}
	}
	count(ran, e.Outcome == dedup.Ran)
	count(skipped, e.Outcome == dedup.Skipped)
	count(deferred, e.Outcome == dedup.Deferred)
	count(failed, e.Outcome == dedup.Failed)
	count(dead, e.Outcome == dedup.Dead)
	count(prevented, e.Prevented)
	count(unprotected, e.Unprotected && !e.Shadow)
	count(unrecorded, e.Unrecorded && !e.Unprotected && !e.Shadow && !errors.Is(e.Err, dedup.ErrDraining))
	count(canceled, e.Canceled)
	count(keyless, e.Fallback || e.Key.ID == "")
	count(conflicts, e.Conflict)
	if e.Err != nil {
		_, ofStore := errors.AsType[*store.Error](e.Err)
		count(storeErrors, ofStore || errors.Is(e.Err, dedup.ErrCorrupt))
		count(notStarted, e.Outcome == dedup.Deferred && dedup.IsNotStarted(e.Err) && !errors.Is(e.Err, retry.ErrPaused))
	}
	return &r.own
}

func (t *Table[T]) add(topic string) *row[T] {
	t.adding.Lock()
	defer t.adding.Unlock()
	rows := *t.rows.Load()
	topic = strings.ToValidUTF8(topic, "?")
	if rows[topic] == nil && len(rows) >= MaxTopics {
		topic = otherTopics
	}
	if rows[topic] == nil {
		rows = maps.Clone(rows)
		rows[topic] = &row[T]{topic: topic, own: t.prepare(topic)}
		t.rows.Store(&rows)
	}
	return rows[topic]
}

// Each calls visit with every count.
func (t *Table[T]) Each(visit func(topic string, c Counter, n int64)) {
	for topic, r := range *t.rows.Load() {
		for i, c := range counters {
			visit(topic, c, r.counts[i].Load())
		}
	}
}

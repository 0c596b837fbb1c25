package txmsg_test

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The invariants of check-backs. ARCHITECTURE.md states them.
const (
	onlyCommitted = "only committed"
	everyAnswer   = "every answer"
	fewCopies     = "few copies"
	shortQueue    = "short queue"
	firstCheck    = "first check"
	lastChecks    = "last checks"
)

// counting is what a broker does with the count of check-backs that a message starts with.
type counting int

const (
	countAccepted   counting = iota
	countRejected            // The broker counts from one to 15.
	countIgnored             // The broker asks 15 times, and leaves the property unchanged.
	countMisleading          // The broker asks 15 times, but counts like one that accepts it. No known broker does that.
)

// scenario is what a seed selects. The shares are probabilities for each message.
type scenario struct {
	Seed      uint64
	Messages  int
	Arrival   time.Duration // the time over which the messages are sent
	Lookup    time.Duration // on average
	Interval  time.Duration // between the broker's rounds
	Instances int
	Shift     int // how far the broker's round robin moves a message in each round
	Counting  counting
	Proxy     bool
	Capacity  int // of each map

	RolledBack float64 // the share whose key another transaction has completed
	Abandoned  float64 // the share that was rolled back and never repeated, so it has no record

	// These faults last for faultTime.
	Late         float64 // the share whose record appears only later
	LostAnswers  float64
	Unrecorded   float64 // the share of answers that the broker records only after its next check
	Hanging      float64 // the share on a shard that hangs
	HangsForever bool
	Restarts     int
	Freezes      int
	Stops        int // of a listener whose producer keeps running

	tune   func(*txmsg.Limits) // may be nil
	oracle bool                // the instances use waiter instead of the Publisher
}

const faultTime = 5 * time.Minute

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newScenario(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 0))
	s := scenario{
		Seed: seed, Messages: oneOf(r, 16, 100, 100, 400), Arrival: oneOf(r, 0, 0, 150*time.Second),
		Interval: oneOf(r, time.Second, 30*time.Second, 30*time.Second, time.Minute), Instances: oneOf(r, 1, 1+r.IntN(7)),
		Shift: r.IntN(7), Counting: oneOf(r, countAccepted, countAccepted, countAccepted, countRejected, countIgnored),
		Proxy: r.IntN(4) == 0, Capacity: 100_000, RolledBack: oneOf(r, 0, 0.2), Abandoned: oneOf(r, 0, 0, 0.1, 0.7),
	}
	// One round of lookups takes between a tenth of the interval and ten times as long.
	load := math.Pow(10, 2*r.Float64()-1)
	s.Lookup = min(time.Duration(load*float64(s.Interval))*time.Duration(s.Instances)/time.Duration(s.Messages), time.Second)
	if r.IntN(8) == 0 {
		s.Capacity = s.Messages / 2
	}
	if r.IntN(3) > 0 {
		s.Late = oneOf(r, 0, 0.2)
		s.LostAnswers = oneOf(r, 0, 0.05, 0.6)
		s.Hanging = oneOf(r, 0, 0, 0.1, 0.5, 1)
		s.HangsForever = s.Hanging > 0 && s.Hanging < 1 && r.IntN(3) == 0
		s.Restarts = oneOf(r, 0, 1, 5)
		s.Freezes = oneOf(r, 0, 0, 2)
		s.Unrecorded = oneOf(r, 0, 0, 0.3, 1)
		s.Stops = oneOf(r, 0, 0, 3)
	}
	return s
}

func (s scenario) hasFaults() bool {
	return s.Late+s.LostAnswers+s.Unrecorded+s.Hanging > 0 || s.Restarts+s.Freezes+s.Stops > 0 || s.Capacity < s.Messages
}

// deadline is the bound of "every answer". Each instance may need a round of its own, and the workers' random order
// takes a few passes over all messages to reach the last one. A late commit adds a short backoff, and a lost one the
// longest. If the maps are too small, each pass can need a round.
func (s scenario) deadline() time.Duration {
	lookup := s.Lookup
	if s.HangsForever {
		lookup += time.Duration(s.Hanging * float64(3*time.Second))
	}
	d := s.Arrival + time.Duration(s.Instances+1)*s.Interval + 15*time.Duration(s.Messages)*lookup/4 + 30*time.Second
	if s.hasFaults() {
		d += faultTime + 10*time.Minute + 15*s.Interval
	}
	return d
}

// maxCopies is the bound of "few copies" for a message that was open for this long.
func (s scenario) maxCopies(open time.Duration) int {
	switch {
	case s.Counting != countAccepted:
		return 15
	case s.Capacity < s.Messages:
		return math.MaxInt // An instance forgets its backoff with the outcome.
	case !s.hasFaults() && s.Interval >= 30*time.Second:
		return 1
	case !s.hasFaults():
		return 2 * s.Instances
	}
	return (s.Instances + s.Restarts) * (6 + int(open/(10*time.Minute)))
}

// verdict runs s, and returns an example for each invariant that it breaks.
func (s scenario) verdict(t *testing.T, tally map[string]int) map[string]string {
	w := simulate(t, s, tally)
	var control *world
	if s.Counting != countAccepted {
		s.oracle = true
		control = simulate(t, s, map[string]int{})
	}
	isQuick := !s.hasFaults() && time.Duration(s.Messages)*s.Lookup < 3*time.Second && s.Abandoned == 0
	for i, m := range w.messages {
		if m.copies > 0 && !m.committed {
			w.fail(onlyCommitted, "message %d was published", i)
		}
		if limit := s.maxCopies(m.lastPublished - m.sent); m.copies > limit {
			w.fail(fewCopies, "message %d was published %d times, want at most %d", i, m.copies, limit)
		}
		if isQuick && m.committed && m.firstAnswered != 1 {
			w.fail(firstCheck, "message %d was published by check %d", i, m.firstAnswered)
		}
		switch {
		case control != nil && control.messages[i].copies > 0 && m.copies == 0:
			w.fail(lastChecks, "message %d is lost, but waiting for the store publishes it", i)
		case control == nil && m.isPending(s):
			w.fail(everyAnswer, "message %d is open after %v, with %d copies", i, s.deadline(), m.copies)
		}
	}
	return w.broken
}

// waiter is the control for a broker with only 15 checks. It waits for each lookup, except for five seconds after one
// that timed out.
type waiter struct {
	records   store.Store
	skipUntil time.Time
}

func (w *waiter) CheckLocalTransaction(m *primitive.MessageExt) state {
	if time.Now().Before(w.skipUntil) {
		return rmq.TxUnknown
	}
	k, owner, _ := txmsg.ParseTxID(m.GetProperty(rmq.TxProperty)) // The simulation sends only valid IDs.
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	record, err := w.records.Get(ctx, k)
	switch {
	case ctx.Err() != nil:
		w.skipUntil = time.Now().Add(5 * time.Second)
	case err == nil && record.Owner == owner:
		return primitive.CommitMessageState
	case err == nil:
		return primitive.RollbackMessageState
	}
	return rmq.TxUnknown
}

var quiet = slog.New(slog.DiscardHandler)

func TestRandomSchedulesOfCheckBacks(t *testing.T) {
	t.Parallel()
	first, count := uint64(0), tier.Pick[uint64](60, 200, 2000)
	if tier.Race {
		count = 30
	}
	if seed, ok := tier.Seed(t); ok {
		first, count = seed, 1
	}
	tally := map[string]int{}
	for seed := first; seed < first+count; seed++ {
		s := newScenario(seed)
		if broken := s.verdict(t, tally); len(broken) > 0 {
			t.Errorf("DEDUP_TEST_SEED=%d breaks %q in %+v", seed, broken, s)
		}
	}
	t.Logf("figure: %d seeds: %v", count, tally)
	for _, what := range []string{
		"restart", "freeze", "stop", "timeout", "lost answer", "late commit", "rollback", "given up",
	} {
		if tally[what] == 0 && count > 1 {
			t.Errorf("%q never happened: the simulation has lost something", what)
		}
	}
}

func TestLargeBacklogsOfCheckBacks(t *testing.T) {
	t.Parallel()
	n := tier.Pick(1000, 1000, 50_000)
	const round = 10 * time.Minute // of lookups
	for name, s := range map[string]scenario{
		"one instance":           {Instances: 1},
		"seven instances":        {Instances: 7, Shift: 1},
		"most have no outcome":   {Instances: 1, Abandoned: 0.7},
		"behind the proxy":       {Instances: 2, Shift: 1, Proxy: true, Arrival: round / 2},
		"with faults":            {Instances: 3, Shift: 1, RolledBack: 0.2, LostAnswers: 0.05, Hanging: 0.1, Restarts: 2},
		"more than a map holds":  {Instances: 1, Abandoned: 0.5, Capacity: n / 4},
		"a broker with 15 tries": {Instances: 2, Shift: 1, Counting: countRejected, Restarts: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s.Messages = n
			s.Lookup = round / time.Duration(n)
			s.Interval = 30 * time.Second
			s.Capacity = cmp.Or(s.Capacity, 100_000)
			tally := map[string]int{}
			if broken := s.verdict(t, tally); len(broken) > 0 {
				t.Errorf("%q", broken)
			}
			t.Logf("figure: %d messages: %v", n, tally)
		})
	}
}

func TestEveryRuleOfCheckBacksIsNeeded(t *testing.T) {
	t.Parallel()
	slow := scenario{Messages: 100, Lookup: 100 * time.Millisecond, Interval: time.Second, Instances: 1, Capacity: 100}
	few := slow
	few.Messages = 16
	many := scenario{
		Messages: 400, Lookup: 200 * time.Millisecond, Interval: 30 * time.Second, Instances: 1, Capacity: 400, Abandoned: 0.3,
	}
	limited := many
	limited.Counting = countIgnored
	limited.LostAnswers = 0.9
	limited.Interval = 10 * time.Second
	for name, c := range map[string]struct {
		scenario
		remove func(*scenario)
		breaks string
	}{
		"always wait":              {many, tuned(func(l *txmsg.Limits) { l.MaxWait = time.Hour }), shortQueue},
		"never wait":               {few, tuned(func(l *txmsg.Limits) { l.MaxWait = 0 }), firstCheck},
		"no workers":               {many, tuned(func(l *txmsg.Limits) { l.Workers = 0 }), everyAnswer},
		"remember one outcome":     {many, tuned(func(l *txmsg.Limits) { l.MaxKnown = 1 }), everyAnswer},
		"no backoff":               {slow, tuned(func(l *txmsg.Limits) { l.FirstBackoff = 0 }), fewCopies},
		"postpone the last checks": {limited, func(s *scenario) { s.Counting = countMisleading }, lastChecks},
	} {
		t.Run(name, func(t *testing.T) {
			if broken := c.verdict(t, map[string]int{}); len(broken) > 0 {
				t.Errorf("with all rules: %q", broken)
			}
			c.remove(&c.scenario)
			if broken := c.verdict(t, map[string]int{}); broken[c.breaks] == "" {
				t.Errorf("got %q, want %q to break", broken, c.breaks)
			}
		})
	}
}

func tuned(change func(*txmsg.Limits)) func(*scenario) { return func(s *scenario) { s.tune = change } }

package pause_test

import (
	"cmp"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/pause"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The invariants of an automatic pause. ARCHITECTURE.md states them.
const (
	noDeadLetter = "no dead letter"
	everyOrder   = "every order"
	quickEnd     = "quick end"
	newOrders    = "new orders"
	notStuck     = "not stuck"
	fewCalls     = "few calls"
	badOrdersEnd = "bad orders end"
)

// style is how a listener keeps a paused retry.
type style int

const (
	returning style = iota // It returns from the broker, in a fixed order, as with RocketMQ's concurrent listener.
	racing                 // It waits in the process, and races the others, as with gRPC.
	queued                 // It waits in a queue in the process, as with Kafka's order by key.
	mixed                  // It is queued unless it came from the retry topic, as with Kafka's OrderNone.
)

// scenario is what a seed selects. The outage and the bad orders come at the start.
type scenario struct {
	Seed    uint64
	Style   style
	Members int
	Cycle   time.Duration // the shortest delay of a paused retry at the broker
	Size    int64         // of a message

	Bad, Burst int           // how many orders always fail, and how many healthy ones arrive as an outage starts
	Gap        time.Duration // between further orders or bunches, on average; 0 if there are none
	Bunch      int           // how many of them arrive together
	Free       float64       // the share of those that needs no bank
	Channel    float64       // the share of the others whose channel never returns
	Duplicates float64

	Outage     time.Duration
	Again      bool          // a second outage follows
	Failure    time.Duration // how long a failing call takes
	RetryAfter time.Duration // what a failing handler asks for
	Retries    int
	RetryDelay time.Duration

	Force      bool // an operator ends the pauses once the healthy orders have run
	ShortLimit bool
}

const (
	forceAfter = time.Minute      // after the outage, at the earliest
	againAfter = 30 * time.Minute // from the end of the first outage to the second
)

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func newScenario(seed uint64) scenario {
	const ms, s, m = time.Millisecond, time.Second, time.Minute
	r := rand.New(rand.NewPCG(seed, 0))
	c := scenario{
		Seed: seed, Style: oneOf(r, returning, returning, racing, queued, mixed), Members: oneOf(r, 1, 1, 2, 3),
		Cycle: oneOf(r, 0, 0, 0, 30*s), Size: oneOf[int64](r, 500, 500, 500, 200<<10),
		Bad: oneOf(r, 0, 0, 1, 15, 60), Burst: oneOf(r, 12, 40, 200), Gap: oneOf(r, 0, 0, m, 5*s, s),
		Free: oneOf(r, 0, 0, 0.2, 0.5), Duplicates: oneOf(r, 0, 0, 0.8), Outage: oneOf(r, 5*s, 100*s, 5*m, 15*m),
		Failure: oneOf(r, 5*ms, 5*ms, 5*s, 40*s), RetryAfter: oneOf(r, 0, 0, 0, 20*s, 3*m),
		Bunch: 1, Retries: oneOf(r, 8, 15), RetryDelay: oneOf(r, s, 10*s, 10*s, 2*m),
	}
	c.Outage += time.Duration(r.IntN(5000)) * ms
	switch r.IntN(8) {
	case 0: // The bank returns without one channel.
		c.Gap = oneOf(r, 40*ms, 200*ms)
		c.Channel = oneOf(r, 0.1, 0.3)
		c.Outage = min(c.Outage, 100*s)
		c.Failure = oneOf(r, 5*ms, 500*ms)
		c.Size = 500
		c.Bad = 0
	case 1, 2:
		c.Bad = oneOf(r, 15, 60)
		c.Force = true
		c.Again = r.IntN(2) == 0
	case 3:
		c.Bad = 15
		c.Gap = oneOf(r, 0, 5*s, m, 10*m)
		c.ShortLimit = true
	case 4: // A long outage offers many series of orders that need no bank, and each false resume costs a retry.
		c.Gap, c.Free, c.Duplicates = 500*ms, 0.5, 0
		c.Members, c.Burst, c.Size = 1, 40, 500
		c.Outage = 15 * m
		c.Retries = 3
		if r.IntN(2) == 0 {
			c.Gap, c.Bunch, c.Outage = 4*m, 40, time.Hour
		}
	case 5: // only an outage
		c.Bad, c.Free, c.Duplicates, c.Size = 0, 0, 0, 500
		c.Members, c.Burst = oneOf(r, 1, 1, 2), oneOf(r, 12, 1000)
		c.Failure = 5 * ms
	}
	return c
}

func (s scenario) safeLimit() time.Duration {
	if s.ShortLimit {
		return s.Outage + time.Hour
	}
	return 11 * time.Hour
}

func (s scenario) lastFault() time.Duration {
	if s.Again {
		return 2*s.Outage + againAfter
	}
	return s.Outage
}

func (s scenario) trafficEnd() time.Duration {
	switch {
	case s.Channel > 0:
		return s.Outage + 100*time.Second
	case s.ShortLimit:
		return s.end()
	}
	return s.lastFault() + 10*time.Minute
}

// end allows for healthy orders that end each pause just before its safe limit. The bad ones then use one retry each.
func (s scenario) end() time.Duration { return s.lastFault() + 20*time.Hour }

func (w *world) wantsDeadLetters() bool { return (w.Force || w.ShortLimit) && w.open[bad] > 0 }

// within checks a bound, and tallies the largest share of it that any run has used.
func (w *world) within(invariant string, got, bound time.Duration, what string) {
	w.tally["% of "+invariant] = max(w.tally["% of "+invariant], int(100*got/bound))
	if got > bound {
		w.fail(invariant, "%s after %v, want at most %v", what, got, bound)
	}
}

// round is how long it takes until the next retry has had its turn.
func (w *world) round() time.Duration { return 4*time.Second + w.cycle + w.Failure }

func (w *world) checkStart(m *member, o *order, d pause.Delivery) {
	if w.down && (m.reported || m.wasted > 0) {
		w.checkCalls(m, d)
	}
	if o.kind == bad {
		m.lastBad = w.now
	}
	if o.kind != healthy || w.down {
		return
	}
	w.returned = true
	if w.bads == 0 && w.Free == 0 && !o.Tried && len(m.untried) > 300 {
		w.after(w.Failure+time.Second, func() { w.checkResumed(m) })
	}
	bound := time.Minute + time.Duration(w.bads+1)*2*w.round()
	w.within(everyOrder, w.now-max(w.since, o.due), bound, "a healthy order ran")
	w.longest = max(w.longest, w.now-max(w.since, o.sent))
	if !o.Tried && w.Channel > 0 {
		backlog := w.Outage / w.Gap * (successTime + time.Duration(w.Channel*float64(w.Failure))) / workers
		w.within(newOrders, w.now-max(w.since, o.sent), 20*time.Second+2*backlog, "a new order ran")
	}
}

func (w *world) checkCalls(m *member, d pause.Delivery) {
	switch d.Result {
	case pause.Succeeded:
		m.answered++
	case pause.Failed:
		m.wasted++
	}
	limit := 150 + int((w.now-w.since)/(2*time.Second)) + 2*m.answered
	w.tally["% of "+fewCalls] = max(w.tally["% of "+fewCalls], 100*m.wasted/limit)
	if m.wasted > limit {
		w.fail(fewCalls, "a member has wasted %d calls, want at most %d", m.wasted, limit)
	}
}

// checkRejected checks the invariant quickEnd.
func (w *world) checkRejected(o *order) {
	if w.down || w.returned || w.bads > 0 || w.Members > 1 || slices.ContainsFunc(w.members, (*member).isRunning) {
		return
	}
	interval := min(max((w.Outage+w.Failure)/20, 100*time.Millisecond), 4*time.Second)
	w.within(quickEnd, w.now-w.since, w.Failure+interval+300*time.Millisecond, "order "+o.Key.ID+" was still held")
}

// checkResumed checks that a large backlog does not have to run as probes.
func (w *world) checkResumed(m *member) {
	w.tally["order of a large backlog"]++
	if m.IsPaused(topic) && w.bads == 0 {
		w.fail(quickEnd, "a member with a large backlog has not resumed")
	}
}

func (m *member) isRunning() bool { return m.running != [2]int{} }

func (w *world) checkReported(m *member) {
	if m.reported && !w.down {
		bound := 70*time.Second + w.Failure + w.RetryAfter
		w.within(notStuck, w.now-max(w.since, m.lastBad), bound, "a member counted as paused")
	}
}

// checkGiveUp counts a forced resume or a safe limit. The first can come before the member has met all bad orders.
func (w *world) checkGiveUp(m *member, why string) {
	w.tally[why]++
	if m.gaveUp++; m.gaveUp > min(w.Members, 2) {
		w.fail(badOrdersEnd, "a member has given up %d times, most recently at a %s", m.gaveUp, why)
	}
}

func (w *world) checkDead(m *member, o *order) {
	switch {
	case o.kind == bad:
		w.tally["bad dead letter"]++
	case len(m.failed) >= pauseAfter:
		w.fail(noDeadLetter, "order %s became a dead letter", o.Key.ID)
	default:
		w.tally["too few keys to pause"]++
	}
}

func (w *world) checkEnd() {
	if w.open[healthy] > 0 {
		w.fail(everyOrder, "%d healthy orders never ran", w.open[healthy])
	}
	if w.wantsDeadLetters() {
		w.fail(badOrdersEnd, "%d bad orders are left", w.open[bad])
	}
}

func TestRandomSchedulesOfAutomaticPauses(t *testing.T) {
	t.Parallel()
	first, count := uint64(0), tier.Pick[uint64](60, 200, 2000)
	if tier.Race {
		count = 20
	}
	if seed, ok := tier.Seed(t); ok {
		first, count = seed, 1
	}
	tally := map[string]int{}
	for seed := first; seed < first+count; seed++ {
		s := newScenario(seed)
		if broken := simulate(t, s, tally).broken; len(broken) > 0 {
			t.Errorf("DEDUP_TEST_SEED=%d breaks %q in %+v", seed, broken, s)
		}
	}
	t.Logf("figure: %d seeds: %v", count, tally)
	for _, what := range []string{
		"idle second", "forced resume", "safe limit", "bad dead letter", "% of " + quickEnd, "% of " + newOrders,
	} {
		if tally[what] == 0 && count > 20 {
			t.Errorf("%q never happened: the simulation has lost something", what)
		}
	}
}

func TestTypicalAutomaticPauses(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, s := range map[string]scenario{
		"only an outage":                  {Burst: 12},
		"15 bad orders":                   {Burst: 12, Bad: 15},
		"200 bad orders":                  {Burst: 12, Bad: 200},
		"60 bad orders that time out":     {Burst: 12, Bad: 60, Failure: 5 * time.Second},
		"one bad order with OrderNone":    {Burst: 12, Bad: 1, Style: mixed},
		"a member without retries":        {Burst: 40, Members: 2},
		"a channel stays down":            {Gap: 40 * ms, Channel: 0.3},
		"a forced resume":                 {Bad: 60, Gap: time.Second, Force: true},
		"retries take over a minute":      {Burst: 12, Outage: time.Hour, RetryDelay: 2 * time.Minute},
		"half of the orders need no bank": {Gap: 200 * ms, Free: 0.5, Failure: 5 * time.Second, Outage: 15 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			s.Members = cmp.Or(s.Members, 1)
			s.Outage = cmp.Or(s.Outage, 100*time.Second)
			s.Failure = cmp.Or(s.Failure, 5*ms)
			s.RetryDelay = cmp.Or(s.RetryDelay, 10*time.Second)
			s.Bunch, s.Retries = 1, 15
			w := simulate(t, s, map[string]int{})
			if len(w.broken) > 0 {
				t.Errorf("%q", w.broken)
			}
			t.Logf("figure: after the outage, healthy orders waited up to %v", w.longest.Round(time.Second))
		})
	}
}

func TestATopicRemembersALimitedNumberOfKeys(t *testing.T) {
	t.Parallel()
	s := pause.New(nil, slog.New(slog.DiscardHandler), pause.Options{After: math.MaxInt})
	for i := range 25_000 {
		k := store.Key{Topic: topic, ID: strconv.Itoa(i)}
		s.Record(pause.Delivery{Message: pause.Message{Key: k}, Result: pause.Failed})
	}
	if got := s.RememberedKeys(topic); got != 10_000 {
		t.Errorf("got %d keys, want 10,000", got)
	}
}

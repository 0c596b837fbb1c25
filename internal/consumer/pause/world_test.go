package pause_test

import (
	"container/heap"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/pause"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// This file has the world around the real Topics of each member: a broker, the listeners, a bank and an operator. It
// runs one event at a time, so a seed always gives the same run.

const (
	topic       = "orders"
	pauseAfter  = 10
	workers     = 20 // of a member, for new messages and again for retries
	successTime = 20 * time.Millisecond
)

type kind int

const (
	healthy   kind = iota // It succeeds unless the bank is down.
	bad                   // It always fails.
	free                  // It needs no bank.
	duplicate             // It is skipped.
)

type order struct {
	pause.Message
	kind    kind
	retries int           // those that it has used
	moved   bool          // It has been in the retry topic.
	sent    time.Duration // like all times, since the start
	due     time.Duration // when its latest delay ended
	ended   bool
}

type member struct {
	*pause.Topics
	untried, retries []*order // They wait for a worker, and the untried ones also for a probe.
	held             []*order // paused retries that wait in the process
	running          [2]int   // untried messages and retries
	changed          <-chan struct{}
	pollAt           time.Duration

	reported bool            // whether it counts as paused
	failed   map[*order]bool // the healthy orders that have failed here in this outage
	lastBad  time.Duration   // when a bad order last started here
	wasted   int             // the calls that the bank has rejected in this outage since the member paused
	answered int             // its successes in that time
	gaveUp   int             // how many of its pauses a forced resume or the safe limit has ended
}

type event struct {
	at     time.Duration
	number int
	do     func()
}

type events []event

func (e events) Len() int      { return len(e) }
func (e events) Swap(i, j int) { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)   { *e = append(*e, x.(event)) }
func (e events) Less(i, j int) bool {
	return e[i].at < e[j].at || (e[i].at == e[j].at && e[i].number < e[j].number)
}

func (e *events) Pop() any {
	last := (*e)[len(*e)-1]
	*e = (*e)[:len(*e)-1]
	return last
}

type world struct {
	scenario
	random  *rand.Rand
	now     time.Duration
	events  events
	number  int
	members []*member // The first one owns the retry topic.
	orders  []*order
	open    [duplicate + 1]int // how many orders of each kind have not ended
	bads    int

	down     bool
	since    time.Duration // when the bank last failed or returned
	returned bool          // a healthy order has succeeded since then
	cycle    time.Duration // the longest delay of a paused retry so far
	longest  time.Duration // that a healthy order has waited after an outage

	tally  map[string]int
	broken map[string]string // an example for each invariant that is broken
}

func simulate(t *testing.T, s scenario, tally map[string]int) *world {
	w := &world{scenario: s, random: rand.New(rand.NewPCG(s.Seed, 1)), tally: tally, broken: map[string]string{}}
	synctest.Test(t, func(*testing.T) {
		for range s.Members {
			m := &member{Topics: pause.New(nil, slog.New(slog.DiscardHandler), pause.Options{
				After: pauseAfter, Limit: func(string) time.Duration { return s.safeLimit() },
				LongestDelay: func(string) time.Duration { return max(s.RetryDelay, s.RetryAfter) },
			})}
			defer m.Stop()
			w.members = append(w.members, m)
		}
		w.plan()
		for len(w.events) > 0 {
			e := heap.Pop(&w.events).(event)
			time.Sleep(e.at - w.now)
			w.now = e.at
			synctest.Wait() // The members' timers go first.
			e.do()
		}
		w.checkEnd()
	})
	return w
}

func (w *world) after(d time.Duration, do func()) {
	w.number++
	heap.Push(&w.events, event{w.now + d, w.number, do})
}

func (w *world) fail(invariant, format string, args ...any) {
	if w.broken[invariant] == "" {
		w.broken[invariant] = fmt.Sprint("at ", w.now, ": ", fmt.Sprintf(format, args...))
	}
}

func (w *world) plan() {
	w.outage(0, w.Outage)
	if w.Again {
		w.outage(w.Outage+againAfter, w.Outage)
	}
	for i := range w.Bad {
		w.after(time.Duration(i)*time.Millisecond, func() { w.send(bad) })
	}
	if w.Gap > 0 {
		w.traffic()
	}
	w.after(0, w.tick)
}

// outage starts with the scenario's burst of healthy orders.
func (w *world) outage(start, length time.Duration) {
	w.after(start, func() {
		w.down, w.since = true, w.now
		for _, m := range w.members {
			m.failed, m.wasted, m.answered = map[*order]bool{}, 0, 0
		}
	})
	for i := range w.Burst {
		w.after(start+time.Second+time.Duration(i)*time.Millisecond, func() { w.send(healthy) })
	}
	w.after(start+length, func() { w.down, w.since, w.returned = false, w.now, false })
}

func (w *world) traffic() {
	if w.now > w.trafficEnd() {
		return
	}
	w.after(time.Duration(w.random.ExpFloat64()*float64(w.Gap)), func() {
		for range w.Bunch {
			w.send(w.randomKind())
		}
		w.traffic()
	})
}

func (w *world) randomKind() kind {
	switch {
	case w.random.Float64() < w.Duplicates:
		return duplicate
	case w.random.Float64() < w.Free:
		return free
	case w.random.Float64() < w.Channel:
		return bad
	}
	return healthy
}

// tick looks at the members every second, and forces a resume where the scenario has one.
func (w *world) tick() {
	for _, m := range w.members {
		all := m.List()
		m.reported = len(all) > 0 && !all[0].Automatic.IsZero()
		if len(all) > 0 && !m.reported {
			w.tally["idle second"]++
		}
		if m.reported && time.Until(all[0].Automatic) <= time.Second {
			w.checkGiveUp(m, "safe limit")
		}
		w.checkReported(m)
		select {
		case <-m.changed:
			w.poll(m)
		default:
			if !w.down && !w.returned { // A rejection shows that the outage has not ended for this member.
				w.poll(m)
			}
		}
	}
	beforeOutage := w.Again && w.now > w.Outage+againAfter/3 && w.now < w.lastFault()
	if w.Force && !beforeOutage && w.now >= w.Outage+forceAfter && w.open[healthy] == 0 {
		w.force()
	}
	if w.now < w.end() && (w.now < w.lastFault()+5*time.Minute || w.open[healthy] > 0 || w.wantsDeadLetters()) {
		w.after(time.Second, w.tick)
	} else {
		w.events = nil
	}
}

// force is an operator who runs "resume --force" whenever a member counts as paused.
func (w *world) force() {
	if !slices.ContainsFunc(w.members, func(m *member) bool { return m.reported }) || w.open[bad] == 0 {
		return
	}
	resume := status.Pause{Topic: topic, ID: strconv.Itoa(w.number)}
	for _, m := range w.members {
		for _, p := range m.List() {
			resume.Ends = append(resume.Ends, p.AutomaticID)
			w.checkGiveUp(m, "forced resume")
		}
		m.Obey(resume)
		w.poll(m)
	}
}

func (w *world) send(k kind) {
	o := &order{kind: k, sent: w.now, due: w.now}
	o.Key = store.Key{Topic: topic, ID: strconv.Itoa(len(w.orders))}
	m := w.members[len(w.orders)%len(w.members)]
	w.orders = append(w.orders, o)
	w.open[k]++
	if k == bad {
		w.bads++
	}
	m.untried = append(m.untried, o)
	w.poll(m)
}

// poll starts every message that can start, and plans the next poll.
func (w *world) poll(m *member) {
	for len(m.retries) > 0 && m.running[1] < workers {
		o := m.retries[0]
		m.retries = m.retries[1:]
		if !w.start(m, o) {
			w.keep(m, o, 0)
		}
	}
	queues := []*[]*order{&m.untried, &m.held}
	if w.random.IntN(2) == 0 {
		slices.Reverse(queues)
	}
	for _, queue := range queues {
		for len(*queue) > 0 && w.startOne(m, queue) {
		}
	}
}

// startOne offers the first message of a queue. Where held retries race, it offers each, and the same ones win.
func (w *world) startOne(m *member, queue *[]*order) bool {
	for i, o := range *queue {
		if m.running[pool(o)] >= workers || (i > 0 && (!o.Tried || w.Style != racing)) {
			break
		}
		if w.start(m, o) {
			*queue = slices.Delete(*queue, i, i+1)
			return true
		}
		var left time.Duration
		if left, m.changed = m.TimeToWait(o.Message); m.pollAt <= w.now || w.now+left < m.pollAt {
			m.pollAt = w.now + left
			w.after(left, func() {
				if m.pollAt == w.now {
					w.poll(m)
				}
			})
		}
	}
	return false
}

func pool(o *order) int {
	if o.Tried {
		return 1
	}
	return 0
}

func (w *world) start(m *member, o *order) bool {
	admitted, probe := m.Admit(o.Message)
	if !admitted {
		w.checkRejected(o)
		return false
	}
	d := pause.Delivery{Message: o.Message, Probe: probe, Result: pause.Succeeded}
	took := successTime
	switch {
	case o.kind == duplicate:
		d.Result, took = pause.Finished, time.Millisecond
	case o.kind == bad || (o.kind == healthy && w.down):
		d.Result, d.Delay, took = pause.Failed, w.RetryAfter, w.Failure
	}
	w.checkStart(m, o, d)
	m.running[pool(o)]++
	w.after(took, func() {
		m.running[pool(o)]--
		m.Record(d)
		if d.Result == pause.Failed {
			w.failed(m, o, d)
		} else {
			w.finish(o)
		}
		w.poll(m)
	})
	return true
}

func (w *world) finish(o *order) {
	o.ended = true
	w.open[o.kind]--
}

func (w *world) failed(m *member, o *order, d pause.Delivery) {
	o.Tried = true
	if o.kind == healthy {
		m.failed[o] = true
	}
	switch delay := max(w.RetryDelay, d.Delay); {
	case d.Probe != pause.NoProbe:
		o.due = w.now + d.Delay
		w.keep(m, o, d.Delay)
	case o.retries == w.Retries:
		w.checkDead(m, o)
		w.finish(o)
	default:
		o.retries++
		o.due = w.now + delay
		switch w.Style {
		case racing:
			m = w.members[w.random.IntN(len(w.members))]
		case returning, mixed:
			m, o.moved = w.members[0], true
		}
		w.deliver(m, o, delay)
	}
}

// keep makes a paused retry wait, in the way of the scenario's listener.
func (w *world) keep(m *member, o *order, requested time.Duration) {
	switch {
	case w.Style == returning || o.moved || (w.Style == mixed && requested > 0):
		delay := max(m.RetryDelay(topic, w.Size), w.Cycle)
		if w.Style == returning {
			levels := settings.RocketMQDelayLevels()
			delay = levels[slices.IndexFunc(levels, func(level time.Duration) bool { return level >= delay })]
		}
		w.cycle = max(w.cycle, delay)
		o.moved = true
		w.deliver(w.members[0], o, max(delay, requested))
	case requested > 0:
		w.deliver(m, o, requested)
	case w.Style == racing:
		at, _ := slices.BinarySearchFunc(m.held, o, func(a, b *order) int { return int(a.sent - b.sent) })
		m.held = slices.Insert(m.held, at, o)
	default:
		m.held = append(m.held, o)
	}
}

func (w *world) deliver(m *member, o *order, delay time.Duration) {
	w.after(delay, func() {
		m.retries = append(m.retries, o)
		w.poll(m)
	})
}

package dedup_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// The ordering simulation runs DeliverAndClaimNext with the processes and faults of the step simulation. Its queues
// share keys. They move between processes with rewound offsets, and two processes may read the same queue concurrently.
// One queue is unordered, and uses ClaimEarly as a concurrent listener does.

// The invariants of order, named as in ARCHITECTURE.md.
const (
	inOrder     = "in order"
	oneOwner    = "one owner"
	earlyIsFree = "an early claim is free"
)

const (
	busyTakenForDone    stepBug = "a busy key passes for done"
	busyTakenForNew     stepBug = "a busy key passes for new"
	releasedClaimUsed   stepBug = "a released early claim is used"
	neverReleased       stepBug = "an unused claim is not released"
	releaseCounts       stepBug = "an unused claim counts as a run"
	claimedWhileRunning stepBug = "the next message is claimed before the handler has succeeded"
)

func TestRandomSchedulesOfOrder(t *testing.T) {
	t.Parallel()
	first, count := stepSeeds(t)
	tally := map[string]int{}
	for seed := first; seed < first+count; seed++ {
		if s := simulateOrder(t, seed, "", tally); s.broken != nil {
			t.Fatalf("DEDUP_TEST_SEED=%d breaks %q:\n%s", seed, s.broken, strings.Join(s.log, "\n"))
		}
	}
	t.Logf("figure: %d seeds: %v", count, tally)
	for _, what := range []string{
		"crash", "pause", "drain", "outage", "late call", "lost reply", "rebalance", "dead",
		"early claim used", "early claim repeated", "early claim released",
	} {
		if tally[what] == 0 && count > 1 {
			t.Errorf("%q never happened: the simulation has lost something", what)
		}
	}
}

func TestPlantedBugsOfOrderAreFound(t *testing.T) {
	t.Parallel()
	for bug, invariant := range map[stepBug]string{
		busyTakenForDone: inOrder, busyTakenForNew: oneOwner, releasedClaimUsed: oneOwner,
		neverReleased: earlyIsFree, releaseCounts: earlyIsFree, claimedWhileRunning: earlyIsFree,
	} {
		t.Run(string(bug), func(t *testing.T) {
			const seeds = 1000
			for seed := range uint64(seeds) {
				if slices.Contains(simulateOrder(t, seed, bug, map[string]int{}).broken, invariant) {
					t.Logf("found by seed %d", seed)
					return
				}
			}
			t.Errorf("%d seeds have not broken %q", seeds, invariant)
		})
	}
}

// orderSim is the run of one seed. The mutex of stepSim guards its maps and the fields of its messages.
type orderSim struct {
	*stepSim
	messages map[uint64]*queuedMessage
	handlers map[store.Key]context.Context // of the latest run of each key
	unused   map[store.Owner]*stepProcess  // early claims that may be granted, and were not used, repeated or released
}

type queuedMessage struct {
	delivery dedup.Delivery
	previous *queuedMessage // nil for the first of a queue, and without order
	poison   bool

	hadTurn, succeeded bool
	started            bool // its handler was called
	dead               bool // it is recorded as a dead letter
	released           bool // an early claim for it was released
}

func simulateOrder(t *testing.T, seed uint64, bug stepBug, tally map[string]int) *orderSim {
	s := &orderSim{
		stepSim:  &stepSim{bug: bug, rng: rand.New(rand.NewPCG(seed, 2)), tally: tally},
		messages: map[uint64]*queuedMessage{}, handlers: map[store.Key]context.Context{},
		unused: map[store.Owner]*stepProcess{},
	}
	s.wrap = func(p *stepProcess) store.Store { return orderStore{p, s} }
	synctest.Test(t, func(t *testing.T) {
		var err error
		if s.records, err = memstore.New(memstore.Options{}); err != nil {
			t.Fatal(err)
		}
		s.startedAt = time.Now()
		s.policy = dedup.Policy{
			Lease: simLease, StoreWait: time.Second + s.upTo(10*time.Second),
			MaxAttempts: s.intN(4), BusyWait: time.Duration(s.intN(2)) * simLease,
		}
		for range 2 + s.intN(2) {
			s.processes = append(s.processes, s.newProcess())
		}
		var consumers sync.WaitGroup
		for _, queue := range [][]*queuedMessage{s.newQueue(true), s.newQueue(true), s.newQueue(true), s.newQueue(false)} {
			for range 1 + s.intN(2) {
				consumers.Go(func() { s.consume(queue) })
			}
		}
		s.pending.Go(s.injectFaults)
		consumers.Wait()
		s.pending.Wait()
		time.Sleep(time.Minute)
		s.check(earlyIsFree, "a living process leaves no early claim behind", func() bool {
			for _, p := range s.unused {
				if !p.dead {
					return false
				}
			}
			return true
		})
		for _, p := range s.processes {
			p.end()
		}
	})
	return s
}

func (s *orderSim) newQueue(ordered bool) (queue []*queuedMessage) {
	var previous *queuedMessage
	for i := range 12 {
		m := &queuedMessage{previous: previous, poison: s.chance(20), delivery: dedup.Delivery{
			Key: key(fmt.Sprint(2*i + s.intN(5))), Message: uint64(len(s.messages) + 1), Policy: s.policy, Ordered: ordered,
		}}
		s.messages[m.delivery.Message] = m
		queue = append(queue, m)
		if ordered {
			previous = m
		}
	}
	return queue
}

// consume is the broker: it gives the queue to one process after another, each time with a rewound offset.
func (s *orderSim) consume(queue []*queuedMessage) {
	for offset := 0; offset < len(queue); time.Sleep(s.upTo(time.Second)) {
		if time.Since(s.startedAt) > time.Hour {
			s.check(everyEnd, "every queue ends", func() bool { return false })
			return
		}
		offset = max(0, offset-s.intN(4))
		offset += s.listen(s.anyProcess(), queue[offset:])
		s.note("rebalance")
	}
}

// listen is the listener. It returns how many messages it has finished when it loses the queue.
func (s *orderSim) listen(p *stepProcess, queue []*queuedMessage) (finished int) {
	deliveries := make([]*dedup.Delivery, len(queue)+1)
	for i, m := range queue {
		deliveries[i] = new(m.delivery)
	}
	for finished < len(queue) && p.wake() && p.ctx.Err() == nil && !s.fault(10) && time.Since(s.startedAt) < time.Hour {
		var ended int
		switch d := deliveries[finished]; {
		case !d.Ordered:
			ended = s.deliverUnordered(p, queue[finished:])
		case s.deliverHead(p, queue[finished], *d, deliveries[finished+1]):
			ended = 1
		}
		finished += ended
		if ended == 0 {
			time.Sleep(s.upTo(time.Second))
		}
		if s.chance(30) {
			time.Sleep(s.upTo(200 * time.Millisecond))
		}
	}
	return finished
}

func (s *orderSim) deliverHead(p *stepProcess, m *queuedMessage, d dedup.Delivery, next *dedup.Delivery) (finished bool) {
	s.mu.Lock()
	m.hadTurn = true
	wasDead := m.dead
	s.mu.Unlock()
	r := p.guard.DeliverAndClaimNext(p.ctx, d, func(ctx context.Context) error {
		s.check(inOrder, "a dead letter does not run after a rewind", func() bool { return !wasDead })
		if s.bug == claimedWhileRunning && next != nil {
			p.guard.ClaimEarly(ctx, next)
		}
		return s.handle(ctx, p, m)
	}, func() *dedup.Delivery { return next })
	s.note("result", p, d.Message, d.Key.ID, r.Outcome, r.Err)
	if r.Outcome == dedup.Dead && p.guard.RecordDead(p.ctx, d, r) == nil {
		s.note("dead", d.Message)
		s.mu.Lock()
		defer s.mu.Unlock()
		m.dead = true
		return true
	}
	return r.Outcome.Finished() && !r.Unrecorded
}

// deliverUnordered claims up to four messages early, and delivers up to three of them. It returns how many messages at
// the start of the queue have ended.
func (s *orderSim) deliverUnordered(p *stepProcess, queue []*queuedMessage) (ended int) {
	var waiting []*dedup.Delivery
	for _, m := range queue[:min(len(queue), 1+s.intN(4))] {
		waiting = append(waiting, new(m.delivery))
	}
	release := p.guard.ClaimEarly(p.ctx, waiting...)
	time.Sleep(s.upTo(120 * time.Millisecond))
	if s.chance(20) {
		release()
	}
	var batch []dedup.Delivery
	for _, m := range queue[:min(len(waiting), 1+s.intN(3))] {
		batch = append(batch, m.delivery)
	}
	handle := func(ctx context.Context, i int) error { return s.handle(ctx, p, queue[i]) }
	for i, r := range p.guard.DeliverBatch(p.ctx, batch, dedup.BatchOptions{Handler: handle, Parallel: len(batch)}) {
		s.note("result", p, batch[i].Message, batch[i].Key.ID, r.Outcome, r.Err)
		s.check(earlyIsFree, "a message that has never started is no dead letter", func() bool {
			return r.Outcome != dedup.Dead || queue[i].started
		})
		if i == ended && (r.Outcome == dedup.Dead || r.Outcome.Finished()) {
			ended++
		}
	}
	return ended
}

func (s *orderSim) handle(ctx context.Context, p *stepProcess, m *queuedMessage) error {
	s.mu.Lock()
	m.started = true
	s.mu.Unlock()
	if !p.alive() {
		runtime.Goexit()
	}
	k := m.delivery.Key
	s.note("run", p, m.delivery.Message, k.ID)
	s.check(inOrder, "the previous message is recorded", func() bool {
		return m.previous == nil || m.previous.dead || s.record(m.previous.delivery.Key).Status == store.StatusDone
	})
	s.check(oneOwner, "no other handler of the key is running", func() bool {
		other := s.handlers[k]
		s.handlers[k] = ctx
		return other == nil || other.Err() != nil
	})
	holds := func(lease time.Duration) bool {
		r := s.record(k)
		owned := r.Status == store.StatusRunning && r.Owner.Message() == m.delivery.Message && r.LeaseLeft >= lease
		return owned || r.Status == store.StatusDone // An owner whose lease has expired may complete late.
	}
	s.check(oneOwner, "a third of the lease is left", func() bool { return holds(simLease/3 - time.Millisecond) })
	s.endEarly(s.record(k).Owner, "early claim used")
	p.work()
	s.check(oneOwner, "the claim holds while the handler runs", func() bool { return ctx.Err() != nil || holds(0) })
	switch {
	case s.fault(15):
		return errSimulated
	case m.poison:
		return dedup.Permanent(errSimulated)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m.succeeded = true
	return nil
}

func (s *orderSim) record(k store.Key) store.Record {
	r, _ := s.records.Get(context.Background(), k) // A missing record is zero.
	return r
}

// endEarly notes the end of an unused early claim, and reports whether the owner had one.
func (s *orderSim) endEarly(owner store.Owner, event string) bool {
	s.mu.Lock()
	_, found := s.unused[owner]
	delete(s.unused, owner)
	s.mu.Unlock()
	if found {
		s.note(event, owner.Message())
	}
	return found
}

// check calls holds under the lock, and records a broken invariant if it returns false.
func (s *orderSim) check(invariant, what string, holds func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !holds() {
		s.broken = append(s.broken, invariant)
		s.log = append(s.log, "want that "+what)
	}
}

// orderStore watches the early claims of a process, and plants bugs. The messages have no fingerprints, so only early
// claims have SameMessageOnly.
type orderStore struct {
	*stepProcess
	order *orderSim
}

func (o orderStore) Claim(ctx context.Context, claims []store.Claim) {
	for i := range claims {
		o.claimOne(ctx, claims[i:i+1])
	}
}

func (o orderStore) claimOne(ctx context.Context, claims []store.Claim) {
	s := o.order
	c := &claims[0]
	m := s.messages[c.Owner.Message()]
	if m == nil {
		o.stepProcess.Claim(ctx, claims)
		return
	}
	s.endEarly(c.Owner, "early claim repeated")
	var released bool
	s.check(earlyIsFree, "a message is claimed only after the previous one has succeeded", func() bool {
		released = m.released
		m.released = false
		return !m.delivery.Ordered || m.hadTurn || m.previous.succeeded
	})
	if s.bug == releasedClaimUsed && released {
		setResults(claims, store.ClaimResult{State: store.Claimed, Attempt: 1}, nil)
		return
	}
	o.stepProcess.Claim(ctx, claims)
	if c.SameMessageOnly && s.fault(15) {
		time.Sleep(s.upTo(2 * simLease))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !c.SameMessageOnly:
	case s.bug == busyTakenForDone && c.Result.State == store.Busy:
		c.Result.State = store.Done
	case s.bug == busyTakenForNew && c.Result.State == store.Busy:
		c.Result = store.ClaimResult{State: store.Claimed, Attempt: 1}
	case c.Result.State == store.Claimed, c.Err != nil && store.ErrorClassOf(c.Err) == store.MaybeApplied:
		s.unused[c.Owner] = o.stepProcess
	}
}

func (o orderStore) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		o.settleOne(ctx, settlements[i:i+1])
	}
}

func (o orderStore) settleOne(ctx context.Context, settlements []store.Settlement) {
	s := o.order
	one := &settlements[0]
	if one.End == store.Release && !one.Ran {
		if s.bug == neverReleased {
			return
		}
		one.Ran = s.bug == releaseCounts
	}
	if s.endEarly(one.Owner, "early claim released") {
		s.check(earlyIsFree, "an unused claim counts as no attempt", func() bool {
			s.messages[one.Owner.Message()].released = true
			return o.dead || s.record(one.Key).Status == store.StatusDone || (one.End == store.Release && !one.Ran)
		})
	}
	o.stepProcess.Settle(ctx, settlements)
}

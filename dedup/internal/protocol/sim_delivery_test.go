package protocol

import (
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// simDelivery is one machine and the calls around it.
type simDelivery struct {
	p       *simProcess
	life    int // of the process
	batch   *simBatch
	message *simMessage
	key     *simKey
	token   int
	machine Machine

	ticks      time.Duration // when the next tick comes
	held       time.Duration // when the call was sent that last granted or renewed its lease
	claimState store.State   // the last verdict that reached it
	found      store.Verdict // of its Verifier
	waiting    bool          // for the rest of its batch
	handler    *simHandler
	counted    bool   // among the held
	robbed     string // why its claim is not what it believes
	moved      bool   // published elsewhere
	hopeless   bool   // its handler said so
	counter    int    // the token of the claim that counts its run
	alone      bool   // it is its turn among the suspects
	started    bool   // it was rechecked before its handler ran
	number     int    // the run number that it was given
}

func (p *simProcess) newDelivery(b *simBatch, m *simMessage) *simDelivery {
	d := &simDelivery{p: p, life: p.life, batch: b, message: m, key: m.key}
	terms := p.terms
	terms.MaxAttempts = m.key.most
	terms.HasVerifier = m.key.verified
	d.machine = New(terms)
	return d
}

func (d *simDelivery) start() {
	d.key.deliveries = append(d.key.deliveries, d)
	d.newOwner()
	d.p.s.tally["deliveries"]++
	if d.p.leaving != nil {
		d.step(Input{Kind: Aborted, Err: d.p.leaving})
		return
	}
	d.step(Input{Kind: Start})
}

func (d *simDelivery) newOwner() {
	d.p.s.tokens++
	d.token = d.p.s.tokens
	d.robbed = ""
}

// gone forgets a delivery that has ended or whose process has.
func (d *simDelivery) gone() {
	d.handler = nil
	d.key.deliveries = slices.DeleteFunc(d.key.deliveries, func(other *simDelivery) bool { return other == d })
}

// feed steps d after a while, unless its process has ended before.
func (d *simDelivery) feed(after time.Duration, in Input) {
	if d.life == d.p.life {
		d.p.soon(after, func() { d.step(in) })
	}
}

func (d *simDelivery) step(in Input) {
	if in.Err == nil && (in.Kind == Renewed || (in.Kind == Claimed && in.ClaimResult.State == store.Claimed)) {
		d.held = max(d.held, in.Sent)
	}
	switch in.Kind {
	case Claimed:
		if d.claimState = in.ClaimResult.State; in.Err == nil {
			d.unhold()
		}
	case RunCounted:
		if d.number = in.ClaimResult.Attempt; in.Err == store.ErrNotOwner {
			d.counter = 0
		}
	case Verified:
		d.found = in.Verdict
	}
	d.perform(d.next(in))
}

// next steps the machine and has the checker verify the resulting action.
func (d *simDelivery) next(in Input) Action {
	s := d.p.s
	in.Now = d.p.clock()
	in.Jitter = s.rng.Float64()
	in.Aborted = d.p.leaving
	in.Turn = in.Turn || ((in.Kind == StartRun || in.Kind == RunCounted) && d.alone)
	if in.StoreDown = d.p.failing; in.Kind == Settled {
		in.StoreDown = d.p.writeBack.stuck
	}
	if in.Kind == Claimed {
		if in.Err != nil && in.Aborted == nil && s.store.down {
			d.p.sawOutage = s.store.left
		}
		d.p.reach.ObserveClaim(&in, d.machine.Config.Lease)
	}
	a := d.machine.Step(s.bug.distort(in))
	if s.log != nil {
		s.note("process %d, key %d, token %d: input %v %v %v: phase %v, action %v",
			d.p.id, d.key.id, d.token, in.Kind, in.ClaimResult.State, in.Err, d.machine.phase, a.Kind)
	}
	s.checker.returns(d, in, a)
	return a
}

func (d *simDelivery) perform(a Action) {
	s := d.p.s
	s.checker.acts(d, a)
	switch a.Kind {
	case Claim:
		if a.NewOwner {
			d.newOwner()
		}
		d.sendClaim(a.After)
	case WaitForStore:
		d.hold(a.After)
	case Verify:
		d.verify()
		d.tickLater()
	case Renew:
		d.sendRenewal()
		d.tickLater()
	case CountRun:
		d.sendCount(a.After)
	case Isolate:
		d.alone = true
		arrives := !s.faults || s.chance(80)
		replied := !s.faults || s.chance(80)
		if arrives && d.counter != 0 {
			d.settleCount(false, false, d.counter)
		}
		if arrives && replied {
			d.counter = 0
		}
		d.feed(s.upTo(time.Second), Input{Kind: StartRun})
	case Run:
		d.batch.acquired(d)
		d.tickLater()
	case Cancel:
		if d.handler != nil {
			d.handler.cancel(d.p)
		}
		d.tickLater()
	case Complete, Release, DeadLetter, Abandon:
		if a.Kind == Complete && s.bug.endBeforeComplete {
			d.step(Input{Kind: Settled, CompleteResult: store.Completed})
			return
		}
		d.sendEnd(a)
	case WriteBack:
		d.p.writeBack.remember(d, a.After)
	case End:
		d.end()
	default:
		d.tickLater()
	}
	s.bug.after(d, a)
}

// startRun consults the machine once more before its handler runs.
func (d *simDelivery) startRun() (runs bool) {
	d.waiting = false
	a := d.next(Input{Kind: StartRun})
	if a.Kind != Run {
		d.perform(a)
	}
	return a.Kind == Run
}

func (d *simDelivery) tickLater() {
	at := d.machine.Wake()
	now := d.p.clock()
	if at == Never || (now < d.ticks && d.ticks <= at) {
		return
	}
	d.ticks = at
	d.feed(max(0, at-now), Input{Kind: Tick})
}

func (d *simDelivery) end() {
	r := &d.machine.Result
	if r.Err == ErrGrace && d.p.leaving == nil { // it waits in its process, and tries again
		next := New(d.machine.Config)
		next.GraceEnds = d.machine.GraceEnds
		d.machine = next
		d.newOwner()
		d.feed(d.p.s.upTo(500*time.Millisecond), Input{Kind: Start})
		return
	}
	d.p.s.note("process %d, key %d, token %d ends: %v %v", d.p.id, d.key.id, d.token, r.Outcome, r.Err)
	d.p.s.tally[r.Outcome.String()]++
	d.unhold()
	d.gone()
	d.batch.ended()
}

// hold waits for a turn, which comes to one held delivery at a time while the
// store fails.
func (d *simDelivery) hold(limit time.Duration) {
	s := d.p.s
	if !d.counted {
		d.counted = true
		d.p.held++
		d.p.failing = true
		s.tally["waits for the store"]++
	}
	wait := s.upTo(500*time.Millisecond) * time.Duration(d.p.held)
	if !s.bug.neverResumed {
		d.feed(min(wait, limit), Input{Kind: Resumed, Turn: wait < limit})
	}
}

// unhold removes d from the count of held deliveries.
func (d *simDelivery) unhold() {
	if d.counted {
		d.counted = false
		d.p.held--
		d.p.failing = d.p.failing && d.p.held > 0
	}
}

// verify checks whether the effect happened. The result can be inconclusive.
func (d *simDelivery) verify() {
	s := d.p.s
	d.p.soon(s.upTo(2*time.Second), func() {
		in := Input{Kind: Verified, Verdict: store.NotHappened}
		switch {
		case s.faults && s.chance(10):
			in.Verdict = store.VerdictUnknown
		case s.faults && s.chance(10):
			in.Err = errHandler
		case d.key.effects > 0:
			in.Verdict = store.Happened
		}
		d.step(in)
	})
}

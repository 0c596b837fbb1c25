package dedup

import (
	"context"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// attempt is one delivery: the machine and what the calls around it need. It
// lives on the stack until its claim is granted.
type attempt struct {
	key         store.Key
	token       store.Owner
	message     uint64
	redelivered bool
	fallback    bool
	machine     protocol.Machine
	act         protocol.Action // what the machine wants next
	verifier    Verifier
	properties  Properties
	observed    context.Context // from a RunObserver, or nil

	waitTime, claimTime, holdTime, runTime, settleTime time.Duration

	started time.Duration // when what is measured by runTime began
}

// run is an attempt that the scheduler knows, or that belongs to a batch.
type run struct {
	attempt
	index  int           // in its batch
	tx     *transaction  // nil for a claim that is kept
	mu     sync.Mutex    // guards machine while the run is scheduled
	ctx    runContext    // of what runs under the claim
	self   [1]*run       // the runs of ctx
	slot   int           // in the schedule's queue, -1 outside; guarded by schedule.mu
	wakeAt time.Duration // guarded by schedule.mu
	since  time.Duration // when it was scheduled; guarded by schedule.mu
	fence  fence

	counter store.Owner // of the claim that counts the run for its message

	orphaned bool     // counted as such; guarded by schedule.mu
	renewal  *renewal // on its way, or nil; guarded by schedule.mu
}

// entered reports whether r is held.
func (r *run) entered() bool { return r.ctx.parent != nil }

func (r *run) step(in protocol.Input) (act protocol.Action, wake time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.machine.Step(in), r.machine.Wake()
}

// granted reports whether a has a claim, or runs without one.
func (a *attempt) granted() bool { return a.act.Kind == protocol.Run || a.act.Kind == protocol.Verify }

// of makes a an attempt of d.
func (a *attempt) of(d *Delivery) {
	a.key, a.redelivered, a.fallback, a.properties = d.Key, d.Redelivered, d.Fallback, d.Properties
	a.message, a.waitTime = d.Message, d.waited
}

// prepare fills a in and has its machine say whether to claim it at all. outer is what
// is around ctx.
func (g *Guard) prepare(ctx context.Context, outer *runContext, d *Delivery, a *attempt, transacts bool) {
	a.of(d)
	p := d.Policy.WithDefaults()
	a.machine, a.verifier = protocol.New(p.terms(&g.options, transacts)), p.Verifier
	if !transacts && p.Mode != Shadow {
		a.machine.Terms.Grace, a.machine.GraceEnds = g.grace(), d.graceEnds
	}
	if t := &a.machine.Terms; d.MaxWait > 0 {
		t.Hold = min(t.Hold, max(limits.MinDuration, d.MaxWait-d.since(g.now())))
	}
	if err := admit(ctx, outer, &a.key, &p); err != nil {
		a.act = a.machine.Step(protocol.Input{Kind: protocol.Aborted, Err: err})
		return
	}
	g.newToken(a)
	a.act = a.machine.Step(protocol.Input{Kind: protocol.Start, Now: g.now()})
}

// newToken gives a the token of a new claim.
func (g *Guard) newToken(a *attempt) { a.token = g.node.Plus(g.tokens.Add(1)).For(a.message) }

// admit refuses what no store should see.
func admit(ctx context.Context, outer *runContext, k *store.Key, p *Policy) error {
	if err := k.Validate(); err != nil {
		return err
	}
	if !p.sound() {
		return p.Validate()
	}
	if outer.inside(k) {
		return ErrNested
	}
	return ctx.Err()
}

// claimAgain claims as long as the machine wants to.
func (g *Guard) claimAgain(ctx context.Context, a *attempt) {
	for a.act.Kind == protocol.Claim {
		if pause(ctx, a.act.After); !g.barred(ctx, a) {
			g.claim(ctx, []*attempt{a})
		}
	}
}

// hold puts r under the schedule with a context of its own, and asks the Verifier
// if the machine wants to.
func (g *Guard) hold(ctx context.Context, r *run) {
	g.enter(ctx, r)
	g.schedule.add(r)
	g.verify(ctx, r)
}

// enter gives r a context, out of its caller's, and fences to draw.
func (g *Guard) enter(ctx context.Context, r *run) {
	r.self[0] = r
	r.ctx.parent, r.ctx.runs = ctx, r.self[:]
	r.started = r.machine.Granted
	if r.tx == nil && !r.machine.Result.Unprotected {
		r.fence.guard = g
	}
}

// verify asks the Verifier if the machine wants to.
func (g *Guard) verify(ctx context.Context, r *run) {
	if r.act.Kind != protocol.Verify {
		return
	}
	r.started = g.now()
	var finding Finding
	err := call(&r.ctx, func(ctx context.Context) (err error) {
		finding, err = r.verifier(ctx, r.key)
		return err
	})
	now := g.now()
	r.runTime, r.started = now-r.started, now
	r.act, _ = r.step(protocol.Input{Kind: protocol.Verified, Now: now, Finding: finding, Err: err, Aborted: ctx.Err()})
}

// returned tells the machine how the callback has ended, and counts a failure that was not
// counted before.
func (g *Guard) returned(r *run, err error, ending protocol.Ending) {
	now := g.now()
	r.runTime += now - r.started
	r.act, _ = r.step(protocol.Input{
		Kind: protocol.Returned, Now: now, Err: err, Ending: ending, Aborted: r.ctx.parent.Err(),
	})
	if r.act.Kind == protocol.Mark {
		g.count(context.WithoutCancel(r.ctx.parent), r, false)
	}
}

// conclude takes r from the schedule and records its end.
func (g *Guard) conclude(ctx context.Context, r *run) {
	if r.entered() {
		g.schedule.remove(r)
		r.ctx.cancel(nil)
	}
	g.settleAgain(ctx, r)
	g.suspects.leave(r)
	if r.act.Kind == protocol.Journal {
		g.redeem(r)
	}
}

// settleAgain drives r to its end, or to the journal. It is detached from the caller's
// context: what happened must be recorded although the caller is shutting down.
func (g *Guard) settleAgain(ctx context.Context, r *run) {
	if r.act.Kind == protocol.End || r.act.Kind == protocol.Journal {
		return
	}
	began := g.now()
	ctx = context.WithoutCancel(ctx)
	for r.act.Kind != protocol.End && r.act.Kind != protocol.Journal {
		pause(ctx, r.act.After)
		g.settle(ctx, []*run{r})
	}
	r.settleTime += g.now() - began
}

package dedup

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// claim sends one claim for each of as, in one call, and tells their machines the answers.
// Those that then want to take a lapsed claim over go in a second call. It overwrites as. Ask barred before.
func (g *Guard) claim(ctx context.Context, as []*attempt) {
	claims := g.claims.Take(len(as))
	defer g.claims.Give(claims)
	for i, a := range as {
		(*claims)[i] = a.request()
	}
	if delay := g.options.Linger; len(as) == 1 && delay > 0 && g.schedule.running() {
		c := &(*claims)[0] // which must not look slow
		c.Linger = min(delay, c.Lease/20, g.options.CallTimeout/20)
	}
	call, done := g.deadline(ctx)
	defer done()
	sent := g.now()
	g.store.Claim(call, *claims)
	now := g.now()
	takeOvers := 0
	for i, a := range as {
		c := &(*claims)[i]
		in := protocol.Input{
			Kind: protocol.Claimed, Now: now, Sent: sent, Verdict: c.Result, Err: c.Err, Jitter: jitter(c.Err),
			Aborted: ctx.Err(), Down: c.Err != nil && g.circuit.isDown(), Doubted: g.doubted(&a.machine.Terms),
		}
		if !g.instant {
			in.StoreReturned = g.reach.noteClaim(in, c.Lease)
		}
		a.claimTime, a.act = now-a.machine.Began, a.machine.Step(in)
		if c.NoTakeOver && !a.machine.NoTakeOver() {
			as[takeOvers] = as[i]
			takeOvers++
		}
	}
	if takeOvers > 0 {
		g.claim(ctx, as[:takeOvers])
	}
}

// Errors of calls that are not sent. The outage policy decides about them as about an error of the store.
var (
	errFull    = notSent(errBacklogFull)
	errPending = notSent(errUnrecorded)
	errDown    = notSent(errors.New("the store is down"))
)

func notSent(why error) error {
	return &store.Error{Driver: "dedup", Op: "call", Class: store.NotApplied, Err: why}
}

// barred answers a claim that must not be sent, and reports whether it did: the caller has gone, the
// journal has the key or is full, or shadow mode would wait for a store that is down.
func (g *Guard) barred(ctx context.Context, a *attempt) bool {
	in, terms := protocol.Input{Kind: protocol.Claimed}, &a.machine.Terms
	unrecorded := !terms.Shadow && g.journal.has(&a.key)
	switch {
	case ctx.Err() != nil:
		in.Kind, in.Err = protocol.Aborted, ctx.Err()
	case terms.Shadow && g.reach.isDown():
		in.Err = errDown
	case unrecorded && terms.Bare: // an error would let the duplicate run
		in.Verdict.State = store.Done
	case unrecorded:
		in.Err = errPending
	case g.journal.full() && !terms.Bare: // RunUnprotected promises no record
		in.Err = errFull
	default:
		return false
	}
	in.Now, in.Jitter = g.now(), jitter(in.Err)
	a.act = a.machine.Step(in)
	return true
}

func (a *attempt) request() store.Claim {
	t := &a.machine.Terms
	return store.Claim{
		Key: a.key, Owner: a.token, Lease: t.Lease, AttemptRetention: t.AttemptRetention, NoTakeOver: a.machine.NoTakeOver(),
		Err: protocol.ErrNoVerdict,
	}
}

// ends are what settling actions ask of the store.
var ends = [...]store.End{
	protocol.Complete: store.Complete, protocol.Release: store.Release,
	protocol.Abandon: store.Release, protocol.DeadLetter: store.DeadLetter,
}

// settle makes one try to end each of rs as its machine wants, in one call, and tells the
// machines the answers.
func (g *Guard) settle(ctx context.Context, rs []*run) {
	if rs = g.skipShadow(rs); len(rs) == 0 {
		return
	}
	settlements := g.settlements.Take(len(rs))
	defer g.settlements.Give(settlements)
	for i, r := range rs {
		s := store.Settlement{
			Key: r.key, Owner: r.token, End: ends[r.act.Kind], Retention: r.machine.Terms.Retention, Ran: r.machine.HasRun,
			Err: protocol.ErrNoVerdict, // unless the store answers
		}
		(*settlements)[i] = s
		if r.machine.Counted && s.End != store.Complete {
			s.Key, s.Owner, s.Ran = r.key.OfMessage(r.message), r.counter, r.machine.Blames()
			*settlements = append(*settlements, s)
		}
	}
	call, done := g.deadline(ctx)
	defer done()
	g.store.Settle(call, *settlements)
	now, counts := g.now(), (*settlements)[len(rs):]
	for i, r := range rs {
		s := &(*settlements)[i]
		if s.Err != nil {
			g.reach.note(now, r.machine.Terms.Lease, s.Err)
		}
		if r.machine.Counted && s.End != store.Complete {
			if s.Err == nil && !r.machine.Blames() && !errors.Is(counts[0].Err, store.ErrNotOwner) {
				s.Err = counts[0].Err // or what is to be given back would count
			}
			counts = counts[1:]
		}
		r.act, _ = r.step(protocol.Input{
			Kind: protocol.Settled, Now: now, Completion: s.Result, Err: s.Err, Jitter: jitter(s.Err),
			Down: s.Err != nil && g.journal.fails(),
		})
	}
}

// skipShadow keeps runs in shadow mode from waiting for a store that is down, and returns the others. Their
// successes go to the journal, whose calls find out when the store is back.
func (g *Guard) skipShadow(rs []*run) (others []*run) {
	if !slices.ContainsFunc(rs, func(r *run) bool { return r.machine.Terms.Shadow }) || !g.reach.isDown() {
		return rs
	}
	for _, r := range rs {
		if r.machine.Terms.Shadow {
			r.act, _ = r.step(protocol.Input{Kind: protocol.Settled, Now: g.now(), Err: errDown})
		} else {
			others = append(others, r)
		}
	}
	return others
}

// pause waits for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// jitter draws only where it is used: after a failure.
func jitter(err error) float64 {
	if err == nil {
		return 0
	}
	return rand.Float64()
}

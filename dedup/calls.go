package dedup

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Errors for store calls that the guard does not send. Policy.OnStoreDown treats them like errors of the store.
var (
	errBacklogFull = notSent("too many results are waiting to be recorded: check the store")
	errUnrecorded  = notSent("this process already handled the key, but has not recorded the result yet")
	errDown        = notSent("the store is down")
)

func notSent(reason string) error {
	return &store.Error{Driver: "dedup", Op: "call", Class: store.NotApplied, Err: errors.New(reason)}
}

// claimWithRetries claims the attempt's key, and retries after store errors as long as the state machine allows.
func (g *Guard) claimWithRetries(ctx context.Context, a *attempt) {
	for a.action.Kind == protocol.Claim {
		sleep.For(ctx, a.action.After)
		if !g.decideLocally(ctx, a) {
			g.claim(ctx, []*attempt{a})
		}
	}
}

// claimRuns sends the claims of the runs that need one in one store call, without retries.
func (g *Guard) claimRuns(ctx context.Context, runs []*run) {
	attempts := make([]*attempt, 0, len(runs))
	for _, r := range runs {
		if r.action.Kind == protocol.Claim && !g.decideLocally(ctx, &r.attempt) {
			attempts = append(attempts, &r.attempt)
		}
	}
	if len(attempts) > 0 {
		g.claim(ctx, attempts)
	}
}

// decideLocally decides a claim without calling the store, and reports whether it did: when ctx has ended, when the
// write-back queue holds the key or is full, or in shadow mode while the store is down.
func (g *Guard) decideLocally(ctx context.Context, a *attempt) bool {
	in := protocol.Input{Kind: protocol.Claimed}
	config := &a.machine.Config
	success, full := g.writeBack.Status(&a.key)
	queued := success != nil && !config.Shadow
	switch {
	case ctx.Err() != nil:
		in.Kind = protocol.Aborted
		in.Err = ctx.Err()
	case config.Shadow && g.reachability.IsDown():
		in.Err = errDown
	case queued && config.RunUnprotected: // with an error, RunUnprotected would run this duplicate
		in.ClaimResult = store.ClaimResult{State: store.Done, Fingerprint: success.Fingerprint}
	case queued:
		in.Err = errUnrecorded
	case full && !config.RunUnprotected: // RunUnprotected does not promise to record successes
		in.Err = errBacklogFull
	default:
		return false
	}
	in.Now = g.now()
	in.Jitter = rand.Float64()
	a.action = a.machine.Step(in)
	return true
}

// claim claims the attempts' keys in one store call and passes the results to their state machines. Taking over
// another owner's expired lease, or another message's record, may need more calls. claim overwrites the slice.
func (g *Guard) claim(ctx context.Context, attempts []*attempt) {
	claims := g.claims.Take(len(attempts))
	defer g.claims.Give(claims)
	for i, a := range attempts {
		config := &a.machine.Config
		(*claims)[i] = store.Claim{
			Key: a.key, Owner: a.owner, Lease: config.Lease, AttemptRetention: config.AttemptRetention,
			NoTakeOver: a.machine.NoTakeOver(), SameMessageOnly: a.machine.SameMessageOnly(),
			Err: protocol.ErrNoResult,
		}
	}
	call, done := g.deadlines.Limit(ctx)
	defer done()
	sent := g.now()
	g.store.Claim(call, *claims)
	for i, a := range attempts {
		g.completeClaimResult(call, a, (*claims)[i:i+1])
	}
	now := g.now()
	takeOvers := 0
	for i, a := range attempts {
		takesOver := g.applyClaim(ctx, a, &(*claims)[i], sent, now)
		if takesOver {
			attempts[takeOvers] = attempts[i] // With append, the attempts would escape to the heap.
			takeOvers++
		}
	}
	if takeOvers > 0 {
		g.claim(ctx, attempts[:takeOvers])
	}
}

// completeClaimResult runs any follow-up store calls that a claim's result needs, and writes their results into the
// claim. It gets the claim as a slice of one, so that sending it again allocates nothing.
func (g *Guard) completeClaimResult(ctx context.Context, a *attempt, one []store.Claim) {
	c := &one[0]
	config := &a.machine.Config
	if c.Err == nil && c.Result.State == store.Busy && g.earlyClaims.retryRelease(ctx, &c.Key) {
		c.Result = store.ClaimResult{}
		c.Err = protocol.ErrNoResult
		g.store.Claim(ctx, one)
	}
	if c.Err == nil && c.Result.OtherMessage {
		g.conflicts.readOtherRecord(ctx, a, c)
	}
	if a.ordered && grantedAgain(c) {
		g.deadLetters.revoke(ctx, a, c)
	}
	if config.Fingerprint != 0 && !config.Shadow && grantedAgain(c) {
		g.conflicts.addStepsFingerprint(ctx, c)
	}
}

// applyClaim passes a claim's result to the attempt's state machine. It reports whether the machine now wants to
// take over an expired lease or another message's record, which needs a second claim.
func (g *Guard) applyClaim(ctx context.Context, a *attempt, c *store.Claim, sent, now time.Duration) (takesOver bool) {
	in := protocol.Input{
		Kind: protocol.Claimed, Now: now, Sent: sent, ClaimResult: c.Result, Err: c.Err, Aborted: ctx.Err(),
		LossSuspected: a.verifier != nil && g.mayHaveLost(&a.machine.Config),
	}
	if c.Err != nil {
		in.Jitter = rand.Float64()
		in.StoreDown = g.breaker.IsOpen()
	}
	if g.grace > 0 {
		g.reachability.ObserveClaim(&in, c.Lease)
	}
	a.claimTime = now - a.machine.Started
	a.action = a.machine.Step(in)
	replacesOther := c.SameMessageOnly && !a.machine.SameMessageOnly()
	replacesExpired := c.NoTakeOver && !a.machine.NoTakeOver()
	return replacesOther || replacesExpired
}

// grantedAgain reports whether a claim was granted on a key that has had an earlier attempt.
func grantedAgain(c *store.Claim) bool {
	return c.Err == nil && c.Result.State == store.Claimed && c.Result.Attempt > 1
}

// settleWithRetries writes a run's result to the store, and retries until that works, time is up, or the write-back
// queue must take over. It ignores the cancellation of ctx, so results are saved during shutdown too.
func (g *Guard) settleWithRetries(ctx context.Context, r *run) {
	if r.action.Kind == protocol.End || r.action.Kind == protocol.WriteBack {
		return
	}
	start := g.now()
	ctx = context.WithoutCancel(ctx)
	for r.action.Kind != protocol.End && r.action.Kind != protocol.WriteBack {
		sleep.For(ctx, r.action.After)
		g.settle(ctx, []*run{r})
	}
	r.settleTime += g.now() - start
}

// storeEnds maps the protocol's actions that end a claim to the store operations that perform them.
var storeEnds = [...]store.End{
	protocol.Complete: store.Complete, protocol.Release: store.Release,
	protocol.Abandon: store.Release, protocol.DeadLetter: store.DeadLetter,
}

// settle marks the runs' keys as done, released or dead in one store call, and updates their state machines. For a run
// that did not succeed, the same call updates the record that counts the message's attempts.
func (g *Guard) settle(ctx context.Context, runs []*run) {
	if slices.ContainsFunc(runs, func(r *run) bool { return r.machine.Config.Shadow }) && g.reachability.IsDown() {
		runs = g.skipShadow(runs)
	}
	if len(runs) == 0 {
		return
	}
	settlements := g.settlements.Take(len(runs))
	defer g.settlements.Give(settlements)
	for i, r := range runs {
		s := store.Settlement{
			Key: r.key, Owner: r.owner, End: storeEnds[r.action.Kind], Retention: r.machine.Config.Retention,
			Ran: r.machine.HasRun, Fingerprint: r.machine.Config.Fingerprint, Err: protocol.ErrNoResult,
		}
		(*settlements)[i] = s
		if r.machine.Counted && s.End != store.Complete {
			s.Key = r.key.OfMessage(r.message)
			s.Owner = r.counter
			s.Ran = r.machine.CountsAsAttempt()
			*settlements = append(*settlements, s)
		}
	}
	g.keepSteps(ctx, runs, *settlements)
	call, done := g.deadlines.Limit(ctx)
	defer done()
	g.store.Settle(call, *settlements)
	now := g.now()
	counts := (*settlements)[len(runs):]
	for i, r := range runs {
		s := &(*settlements)[i]
		if s.Err != nil {
			g.reachability.Observe(now, r.machine.Config.Lease, s.Err)
		}
		if r.machine.Counted && s.End != store.Complete {
			if s.Err == nil && !r.machine.CountsAsAttempt() && !errors.Is(counts[0].Err, store.ErrNotOwner) {
				s.Err = counts[0].Err // retry until the count is undone, or the run would use up an attempt
			}
			counts = counts[1:]
		}
		in := protocol.Input{Kind: protocol.Settled, Now: now, CompleteResult: s.Result, Err: s.Err}
		if s.Err != nil {
			in.Jitter = rand.Float64()
			in.StoreDown = g.writeBack.Failing()
		}
		r.action = r.step(in)
		if s.Err == nil && r.replaced != nil && r.machine.Result.Conflict {
			g.conflicts.restoreOtherRecord(ctx, &r.attempt)
		}
	}
}

// skipShadow fails the result writes of shadow-mode runs immediately, so that they never wait for a store that is down,
// and returns the other runs. The write-back queue saves the successes later.
func (g *Guard) skipShadow(runs []*run) (others []*run) {
	for _, r := range runs {
		if r.machine.Config.Shadow {
			r.action = r.step(protocol.Input{Kind: protocol.Settled, Now: g.now(), Err: errDown})
		} else {
			others = append(others, r)
		}
	}
	return others
}

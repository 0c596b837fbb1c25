package dedup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// attempt is one try to claim a message's key and run its handler. It holds the state machine that decides each
// step, and the data for store calls and events.
type attempt struct {
	key         store.Key
	owner       store.Owner
	message     uint64
	redelivered bool
	fallback    bool
	rejected    bool // the delivery has an Err, such as a missing key
	ordered     bool // the message may have a dead-letter record of its own
	uncommitted bool // the handler succeeded, but its transaction was rolled back
	properties  properties
	verifier    Verifier
	maxDelay    time.Duration // the cap for RetryAfter
	lease       time.Duration // the policy's lease; a transaction's state machine uses a different one
	machine     protocol.Machine
	action      protocol.Action // the next step, as the state machine last returned it
	observerCtx context.Context // the context that a RunObserver returned for the handler, or nil
	replaced    *store.Record   // the unfinished record of another message that was read before the claim, or nil

	waitTime, claimTime, storeWaitTime, runTime, settleTime time.Duration

	started time.Duration // when the handler or the Verifier was called
}

// run is an attempt plus what a running handler needs, such as its context and lease timer. It is a separate type so
// that skipping a single duplicate allocates none of that.
type run struct {
	attempt
	mu       sync.Mutex   // guards the state machine while the lease scheduler can also step it
	guard    *Guard       // set when the handler or the Verifier is about to be called
	steps    *stepState   // nil until the handler calls a step; guarded by mu
	index    int          // the position of the delivery in its batch
	tx       *transaction // nil unless the handler runs in a transaction
	ctx      runContext   // the context of the handler and the Verifier
	self     [1]*run      // the backing array of ctx.runs, which saves an allocation
	fencing  fencing
	counter  store.Owner // the owner ID under which this run is counted in the message's attempt record
	hasClaim bool        // the run started with a claim, and is not in a transaction
	isolated bool        // the run has waited for its turn to run apart from other crash suspects

	// scheduler.mu guards the fields below.
	orphaned  bool          // the run is counted in Stats.Orphaned
	heapIndex int           // the position in the scheduler's heap; -1 after removal
	wakeAt    time.Duration // when the scheduler must tick the state machine next
	since     time.Duration // when the claim was granted
	renewal   *renewalCall  // the store call that is renewing this run's lease, or nil
}

func (r *run) step(in protocol.Input) protocol.Action {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.machine.Step(in)
}

// number returns the attempt number shown to users. It is 0 in a transaction, where a rollback undoes the count.
func (a *attempt) number() int {
	if a.machine.Config.InTx {
		return 0
	}
	return a.machine.Result.Attempt
}

// describe copies the fields that identify the message from a delivery into the attempt.
func (a *attempt) describe(d *Delivery) {
	a.key = d.Key
	a.redelivered = d.Redelivered
	a.fallback = d.Fallback
	a.rejected = d.Err != nil
	a.properties = d.Properties
	a.message = d.Message
	a.ordered = d.Ordered
	a.waitTime = d.wait.total
}

// prepare starts the state machine of a new attempt, or ends the attempt as "retry later" if the delivery is invalid
// or canceled. outer is the context of the calling handler if deliveries are nested, else nil.
func (g *Guard) prepare(ctx context.Context, outer *runContext, d *Delivery, a *attempt) {
	a.describe(d)
	p := d.Policy.WithDefaults()
	a.machine = protocol.New(p.config(&g.options, d.Tx != nil))
	a.verifier = p.Verifier
	a.lease = p.Lease
	a.maxDelay = min(cmp.Or(d.MaxRetryAfter, settings.MaxRetryAfter), p.AttemptRetention-p.Lease)
	config := &a.machine.Config
	config.Fingerprint = d.Fingerprint
	if d.Tx == nil && p.Mode != Shadow {
		config.Grace = g.grace
		a.machine.GraceEnds = d.wait.graceEnds
	}
	if d.MaxWait > 0 {
		config.StoreWait = min(config.StoreWait, max(settings.MinDuration, d.MaxWait-d.wait.elapsed(g.now())))
	}
	if err := g.check(ctx, outer, d, &p); err != nil {
		a.action = a.machine.Step(protocol.Input{Kind: protocol.Aborted, Err: err})
		a.machine.Result.RetryAfter = a.cappedDelay(d.Err)
		return
	}
	a.owner = g.nextOwner(a)
	a.action = a.machine.Step(protocol.Input{Kind: protocol.Start, Now: g.now()})
}

// nextOwner returns a new owner ID for an attempt.
func (g *Guard) nextOwner(a *attempt) store.Owner {
	if a.machine.Config.InTx {
		return g.owners.next(a.message).AsTx()
	}
	return g.owners.next(a.message)
}

// cappedDelay returns the delay that err requests with [RetryAfter], up to the cap. A permanent error has none.
func (a *attempt) cappedDelay(err error) time.Duration {
	if IsPermanent(err) {
		return 0
	}
	return min(retry.RequestedDelay(err), max(a.maxDelay, settings.MinDuration))
}

// check returns an error if a delivery is invalid, canceled, or made from inside the handler of the same key.
func (g *Guard) check(ctx context.Context, outer *runContext, d *Delivery, p *Policy) error {
	switch {
	case d.Err != nil:
		return d.Err
	case d.Tx != nil && g.transactor == nil:
		return ErrTxUnsupported
	case d.Tx != nil && p.Mode == Shadow:
		return errShadowTx
	case d.Fingerprint != 0 && g.withJava:
		return errJavaFingerprint
	case !p.valid():
		return cmp.Or(d.Key.Validate(), p.Validate())
	case outer != nil && outer.contains(func(r *run) bool { return r.key == d.Key }):
		return ErrNested
	}
	if err := d.Key.Validate(); err != nil {
		return err
	}
	return ctx.Err()
}

// verify asks the Verifier whether an earlier attempt already did the work.
func (g *Guard) verify(ctx context.Context, r *run) {
	r.started = g.now()
	var verdict Verdict
	err := call(context.WithValue(&r.ctx, insideStep{r}, ""), func(ctx context.Context) (err error) {
		verdict, err = r.verifier(ctx, r.key)
		return err
	})
	now := g.now()
	r.runTime = now - r.started
	r.started = now
	r.action = r.step(protocol.Input{
		Kind: protocol.Verified, Now: now, Verdict: verdict, Err: err, Aborted: ctx.Err(),
	})
}

// handlerReturned passes the handler's result to the state machine. A failure counts toward MaxAttempts, unless the
// run was counted at its start. shared says that one handler call covered several messages.
func (g *Guard) handlerReturned(r *run, err error, shared bool) {
	if err == nil || IsAlreadyDone(err) {
		err = cmp.Or(r.checkNoStepSkipped(), err)
	}
	in := protocol.Input{Kind: protocol.Returned, Now: g.now(), Err: err}
	if err != nil {
		in.ErrorKind = errorKind(err, shared || contract.IsProbe(r.ctx.parent, r.key))
		in.Aborted = r.interruption(in.Now)
	}
	if errors.Is(in.Aborted, retry.ErrLateStart) {
		in.Err = fmt.Errorf("%w: %w", retry.ErrLateStart, err)
	}
	// The lease is not renewed from here on, so goroutines that the handler has left behind must stop. A transaction has
	// no lease, and its AfterTx functions may still use the context.
	if r.tx == nil {
		r.ctx.cancel(nil)
	}
	in.ErrorKind = r.stepsReturned(in.ErrorKind, err == nil)
	r.runTime += in.Now - r.started
	r.action = r.step(in)
	if r.action.Kind == protocol.CountRun {
		g.limiter.countRun(context.WithoutCancel(r.ctx.parent), r, false)
	}
}

// interruption returns an error if a handler's failure must not count as an attempt. That is the case if the caller's
// context was canceled, as in a shutdown, or if it timed out and more than half of its time was spent waiting. Other
// timeouts count, or a handler that is always too slow would be retried forever.
func (r *run) interruption(now time.Duration) error {
	if err := r.ctx.parent.Err(); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	deadline, _ := r.ctx.parent.Deadline()
	waited := r.waitTime + r.started - r.machine.Started
	allowed := now - r.started - time.Since(deadline)
	if waited > allowed {
		return retry.ErrLateStart
	}
	return nil
}

// conclude stops renewing the lease of a run and records its result in the store.
func (g *Guard) conclude(ctx context.Context, r *run) {
	g.scheduler.remove(r)
	r.ctx.cancel(nil)
	g.settleWithRetries(ctx, r)
	if r.isolated {
		g.limiter.isolation.leave(r)
	}
	if r.action.Kind == protocol.WriteBack {
		g.awaitWriteBack(r)
	}
}

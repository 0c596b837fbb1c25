package dedup

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/breaker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/deadline"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/keywait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/lossdetector"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/writeback"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Guard runs handlers once per key. It is safe for concurrent use. Its only background work between deliveries is to
// retry unrecorded successes (until [Guard.Flush]) and to release unused early claims.
type Guard struct {
	clock
	store      store.Store
	transactor store.Transactor // nil if the store has no transactions
	withJava   bool             // the store shares its records with the Java library
	options    Options
	grace      time.Duration // how long other owners get after an outage before their keys are taken over
	owners     *ownerIDs

	deadlines    *deadline.Limiter
	scheduler    *scheduler
	breaker      *breaker.Breaker
	writeBack    *writeback.Queue
	waiters      *keywait.Waiters
	logger       *logger
	reachability protocol.Reachability
	losses       lossdetector.Detector
	reporter     *reporter
	deadLetters  deadLetters
	limiter      *attemptLimiter
	conflicts    *conflictChecker
	earlyClaims  earlyClaims
	lockedKey    lockedKey

	stopWaiting func()          // ends draining; it may be called more than once
	draining    context.Context // ends when StopWaiting is called
	quickBatch  atomic.Bool     // the handlers of the latest batch took less than quickBatchTime in total

	claims      pool.Slices[store.Claim]
	settlements pool.Slices[store.Settlement]
	indices     pool.Slices[int]
	keyIndexes  sync.Pool // empty maps from key to index, used to find the duplicates in a batch
}

// New returns a guard backed by s. It reports all invalid options together and does not contact the store.
func New(s store.Store, o Options) (*Guard, error) {
	if err := contract.Validate(s); err != nil {
		return nil, fmt.Errorf("dedup: %w", err)
	}
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o = o.withDefaults()
	if own, ok := store.As[store.Gauger](s); ok {
		o.Gaugers = append(slices.Clip(o.Gaugers), own)
	}
	drainingCtx, stopWaiting := context.WithCancel(context.Background())
	draining := drainingCtx.Done()
	g := &Guard{
		store: s, options: o, clock: clock{time.Now()}, owners: &ownerIDs{node: store.NewOwner()},
		logger: &logger{out: o.Logger}, deadLetters: deadLetters{s},
		deadlines: deadline.New(o.CallTimeout), breaker: breaker.New(draining), waiters: keywait.New(draining),
		draining: drainingCtx, stopWaiting: stopWaiting,
		earlyClaims: earlyClaims{draining: draining, byKey: map[store.Key]*earlyClaim{}},
	}
	// After an outage an owner needs the rest of a call that times out, a delay, and a second call. Two more
	// seconds let its client reconnect.
	g.grace = 2*o.CallTimeout + protocol.MaxRenewDelay + 2*time.Second
	if contract.IsInstant(s) { // such a store never blocks and is never down
		g.deadlines = deadline.New(0)
		g.grace = 0
	}
	g.withJava = s.Traits().SharesWithJava
	g.transactor, _ = s.(store.Transactor)
	g.reporter = newReporter(o.Observer, g.logger, g.waiters)
	g.limiter = &attemptLimiter{
		clock: g.clock, store: s, deadlines: g.deadlines, countTimeout: o.claimTimeout,
		owners: g.owners, deadLetters: g.deadLetters, draining: draining,
	}
	g.conflicts = &conflictChecker{
		store: s, deadlines: g.deadlines, owners: g.owners, deadLetters: g.deadLetters, logger: g.logger,
	}
	g.scheduler = &scheduler{guard: g, firesAt: protocol.Never}
	g.writeBack = newWriteBack(g)
	return g, nil
}

// Key identifies one piece of work. It consists of four strings: Application (normally the consumer group), Topic, an
// optional Tag, and the business key as ID.
type Key = store.Key

// Delivery describes a message to be processed by a guard.
type Delivery struct {
	Key         Key
	Policy      Policy
	Redelivered bool // the broker has delivered this message before; also passed on to the [Event]
	Fallback    bool // the message has no business key, so Key is a default key; passed on to the [Event]

	// Ordered is for consumers that process messages in order. After [ListenerGuard.MarkDead], the message gets
	// [ErrDeadLettered], so it cannot run after later messages if the offset is rewound. Other messages with its key still
	// run. Setting Ordered costs an extra store call for each attempt after the key's first. Leave it false in shadow
	// mode. An unordered consumer can set it to recognize dead letters with [ListenerGuard.IsDeadLetter].
	Ordered bool

	// Properties is optional. It provides the message's properties or headers to [Event.Property].
	Properties interface{ GetProperty(name string) string }

	// Message identifies a message across redeliveries, for example by a hash of its ID. MaxAttempts is counted per
	// message. A dead-lettered message is not processed again, but a new message with the same key is. If Message
	// is 0, all messages with the key are treated as one.
	Message uint64

	// MessageID is optional. [ListenerGuard.MarkDead] logs it and passes it to the [Tracker].
	MessageID string

	// Fingerprint is optional; create it with [FingerprintOf]. It is stored in the record, and a later message with the
	// same key but a different fingerprint is a conflict; see [Policy].OnConflict. A zero fingerprint, on the message or
	// the record, never conflicts. A key that is not done accepts any fingerprint, unless another Message has saved steps.
	// A fingerprint costs an extra store call for each attempt after the key's first. It must be 0 if the store shares its
	// records with Java.
	Fingerprint Fingerprint

	// MaxWait is how long the delivery waits for a busy key, an undecided Verifier or the store, instead of being
	// deferred. Set it when the message has no retries left. When MaxWait expires, the error wraps [ErrExhausted]. The
	// exception is a wait to take over an expired claim: in that case, redeliver the message after [Result].RetryAfter. A
	// longer [Policy].BusyWait still applies.
	MaxWait time.Duration

	// MaxRetryAfter is the longest delay that the handler can request with [RetryAfter]. The default is 2 hours.
	MaxRetryAfter time.Duration

	// Tx, if set, is the handler of this message. It runs in a transaction, as [Guard.DoTx] describes,
	// and the handler passed to Deliver or DeliverBatch is not called.
	Tx func(context.Context, *sql.Tx) error

	// Err, if set, is the reason the message cannot be processed, such as a missing key. The store is not called, and the
	// delivery is Deferred with this error, or Dead if the error is [Permanent]. Err may be wrapped with [RetryAfter].
	Err error

	// Pending lets the caller decide whether a message becomes a dead letter. If Pending is set and the delivery is
	// unsuccessful, the guard stores the event there, and the caller must call [PendingEvent.Report].
	Pending *PendingEvent

	wait keyWait
}

// Do runs fn unless k is done or another consumer is running it. It returns when fn has returned and its
// result is recorded (see [Result].Unrecorded for exceptions). Acknowledge the message only if
// [Outcome.Finished] is true, or after you have stored a [Dead] message as a dead letter. The error is [Result].Err.
//
// If the claim ends early, fn's context is canceled with cause [ErrLeaseLost] or [ErrMaxConsumeTime], and Do still
// waits for fn to return. fn runs in its own goroutine; a panic or runtime.Goexit is converted to an error. fn is not
// called if ctx is already done. A new or idle guard waits five seconds before taking over a crashed consumer's key, so
// any deadline on ctx must allow for that. A guard is never idle while [Guard.Watch] is running.
//
// If fn fails because ctx was canceled, for example during shutdown, the failure does not count toward
// Policy.MaxAttempts. An expired deadline does count, provided that fn had at least half of the available time.
func (g *Guard) Do(ctx context.Context, k Key, p Policy, fn func(context.Context) error) (Outcome, error) {
	r := g.Deliver(ctx, Delivery{Key: k, Policy: p}, fn)
	return r.Outcome, r.Err
}

// Deliver is [Guard.Do] with a [Delivery] and a detailed [Result]. fn may be nil if d has a Tx or an Err.
func (g *Guard) Deliver(ctx context.Context, d Delivery, fn func(context.Context) error) Result {
	return g.deliver(ctx, d, fn, nil)
}

// deliver is Deliver with an optional semaphore, which limits how many handlers run concurrently.
func (g *Guard) deliver(ctx context.Context, d Delivery, fn func(context.Context) error, slots chan struct{}) Result {
	for {
		a := new(attempt) // stays on the stack, so that a duplicate of a done key allocates nothing
		g.prepare(ctx, enclosing(ctx), &d, a)
		if d.Tx != nil {
			g.earlyClaims.release(ctx, &a.key) // A transaction cannot use the claim, and would find its key busy.
			a = g.tryTx(ctx, a, d.Tx)
			g.limiter.limitTxAttempts(ctx, a, d.Policy.MaxAttempts)
		} else {
			g.earlyClaims.use(ctx, a)
			a = g.try(ctx, a, fn, slots)
		}
		if a.machine.Result.Outcome != protocol.Deferred || !g.waitForKey(ctx, &d, &a.machine) {
			a.waitTime = d.wait.total
			return g.reporter.report(ctx, a, d.Pending)
		}
	}
}

// try claims the attempt's key, runs the handler if the claim is granted, and records the result. Read the outcome
// from the returned attempt, which may be a copy of a.
func (g *Guard) try(ctx context.Context, a *attempt, fn func(context.Context) error, slots chan struct{}) *attempt {
	g.claimWithRetries(ctx, a)
	if a.action.Kind == protocol.End {
		return a
	}
	r := &run{attempt: *a}
	if r.action.Kind == protocol.WaitForStore {
		g.waitForStore(ctx, []*run{r}, g.claimRuns, func([]*run) {})
	}
	g.scheduler.add(ctx, r)
	if r.action.Kind == protocol.Verify {
		g.verify(ctx, r)
	}
	if r.action.Kind == protocol.Run {
		g.runHandler(ctx, r, fn, slots)
	}
	g.conclude(ctx, r)
	return &r.attempt
}

// runHandler calls the handler of a claimed key, unless the claim has ended while the run waited for its start.
func (g *Guard) runHandler(ctx context.Context, r *run, handler func(context.Context) error, slots chan struct{}) {
	if slots != nil {
		slots <- struct{}{}
		defer func() { <-slots }()
	}
	if slots != nil || r.machine.CountsBeforeRun() {
		g.limiter.start(ctx, r)
		g.limiter.isolate(ctx, r)
	}
	if r.action.Kind == protocol.Run {
		g.handlerReturned(r, call(g.reporter.observeRun(r), handler), false)
	}
}

// StopWaiting interrupts all waits for the store, connections and busy keys. Call it when your consumer starts shutting
// down. From then on, messages that would have to wait are deferred with [ErrDraining]. So are messages whose success
// is not recorded yet; the guard retries those writes until [Guard.Flush] returns. Running handlers continue.
func (g ListenerGuard) StopWaiting() { g.stopWaiting() }

// Cancel cancels the context of the handler or Verifier that this guard is running for a key and a [Delivery].Message,
// and reports whether there is one. The claim is still renewed, and a success is still recorded.
func (g ListenerGuard) Cancel(k Key, message uint64, cause error) bool {
	return g.scheduler.cancel(k, message, cause)
}

// clock is a monotonic clock. All parts of a guard have the same epoch.
type clock struct{ epoch time.Time }

func (c clock) now() time.Duration { return time.Since(c.epoch) }

// ownerIDs issues the owner IDs of one guard.
type ownerIDs struct {
	node   store.Owner // identifies the guard; all its owner IDs are derived from it
	issued atomic.Uint64
}

// next returns an unused owner ID that identifies both the guard and the message.
func (o *ownerIDs) next(message uint64) store.Owner { return o.node.Plus(o.issued.Add(1)).For(message) }

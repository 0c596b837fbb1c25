package dedup

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/report"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options are the settings of a [Guard] that do not depend on the topic. Zero
// fields take the Default constants.
type Options struct {
	Observer Observer     // optional: gets every delivery, and losses if it is a LossObserver
	Logger   *slog.Logger // nil means slog.Default()
	Gaugers  []Gauger     // optional: your sweeper and reconciler, to show their numbers in metrics and tools

	CallTimeout   time.Duration // longest time of one call to the store
	ClaimTimeout  time.Duration // how long to retry a claim before Policy.OnStoreDown decides
	SettleTimeout time.Duration // how long to retry recording a failure, and with RunUnprotected a success

	// Linger is how long a claim may wait for others to be sent with it, while callbacks
	// run. It saves calls at a few thousand messages a second. 0 and -1: not at all.
	Linger time.Duration

	// MaxPendingWrites is how many successes may wait to be recorded. At that number no more
	// callbacks start; those that are already running may still add theirs.
	MaxPendingWrites int
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.CallTimeout == 0 {
		o.CallTimeout = settings.CallTimeout
	}
	if o.ClaimTimeout == 0 {
		o.ClaimTimeout = settings.ClaimTimeout
	}
	if o.SettleTimeout == 0 {
		o.SettleTimeout = settings.SettleTimeout
	}
	o.Linger = max(o.Linger, 0)
	if o.MaxPendingWrites == 0 {
		o.MaxPendingWrites = settings.MaxPendingWrites
	}
	return o
}

// Validate fills in the defaults, then reports every field that is out of bounds and what is allowed.
func (o Options) Validate() error {
	o = o.withDefaults()
	var errs []error
	bad := func(field string, value any, format string, args ...any) {
		errs = append(errs, fmt.Errorf("dedup: Options.%w", settings.Invalid(field, value, format, args...)))
	}
	for _, f := range []struct {
		name string
		got  time.Duration
	}{
		{"CallTimeout", o.CallTimeout}, {"ClaimTimeout", o.ClaimTimeout}, {"SettleTimeout", o.SettleTimeout},
	} {
		if f.got < time.Millisecond || f.got > store.MaxDuration {
			bad(f.name, f.got, "want 1ms to %v (0 takes the default)", store.MaxDuration)
		}
	}
	if slices.Contains(o.Gaugers, nil) {
		errs = append(errs, errors.New("dedup: Options.Gaugers has a nil element: leave it out"))
	}
	if o.Linger > settings.MaxLinger {
		bad("Linger", o.Linger, "want up to %v", settings.MaxLinger)
	}
	if o.MaxPendingWrites < 1 || o.MaxPendingWrites > settings.MaxPendingWritesLimit {
		bad("MaxPendingWrites", o.MaxPendingWrites, "want 1 to %d (0 takes the default)", settings.MaxPendingWritesLimit)
	}
	return errors.Join(errs...)
}

// Guard runs callbacks once per key. It is safe for concurrent use. Between deliveries it
// has no goroutine and no timer, with one exception: successes that the store did not take are
// recorded in the background, until [Guard.Flush] ends that.
type Guard struct {
	store      store.Store
	transactor store.Transactor // nil when the store has none
	instant    bool
	options    Options
	epoch      time.Time
	node       store.Owner   // all tokens follow this one
	tokens     atomic.Uint64 // drawn so far

	runObserver RunObserver                   // nil if the observer is none
	reports     atomic.Pointer[report.Writer] // nil before Watch
	watching    atomic.Bool

	claims      pool.Slices[store.Claim]
	settlements pool.Slices[store.Settlement]
	indices     pool.Slices[int]
	keyIndexes  sync.Pool // of empty map[store.Key]int, to find the duplicates in a batch

	deadlines  deadlines
	schedule   *schedule
	circuit    *circuit
	journal    *journal
	reach      reachability
	waiters    waiters
	suspects   suspects
	duplicates atomic.Int64
	draining   chan struct{} // closed by StopWaiting
	drain      sync.Once     // closes draining
	quick      atomic.Bool   // the callbacks of the latest batch took less than patience
	repeats    repeats
	losses     losses
}

// New returns a guard on s. It reports every bad option at once and does not
// contact the store.
func New(s store.Store, o Options) (*Guard, error) {
	if v := reflect.ValueOf(s); s == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return nil, errors.New("dedup: the store is nil: check the error of its constructor")
	}
	o = o.withDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	g := &Guard{store: s, options: o, epoch: time.Now(), node: store.NewOwner(), draining: make(chan struct{})}
	g.runObserver, _ = o.Observer.(RunObserver)
	if own, ok := store.As[Gauger](s); ok {
		g.options.Gaugers = append(slices.Clip(o.Gaugers), own)
	}
	g.transactor, _ = s.(store.Transactor)
	if _, g.instant = s.(interface{ Instant() }); g.instant {
		g.options.Linger = 0 // there is nothing to save
	}
	g.schedule, g.circuit = newSchedule(g), newCircuit(g.draining)
	g.journal, g.deadlines.latest = newJournal(g), map[<-chan struct{}]*deadline{}
	return g, nil
}

// Delivery is one message as the guard sees it.
type Delivery struct {
	Key         store.Key
	Policy      Policy
	Redelivered bool       // the message was sent back before; also passed on to the [Event]
	Fallback    bool       // passed on to the [Event]
	Properties  Properties // optional, for [Event.Property]

	// Message is the same number for all deliveries of one sent message, such as a hash of
	// its id. MaxAttempts counts the runs of each message. After a dead letter a new message
	// with the same key runs, and the old one does not. With 0 all messages with that key are one.
	Message uint64

	// MaxWait is how long this delivery waits where others are deferred: for its key, for a
	// Verifier that cannot tell, for the store. Set it when the message has no retry left. If
	// it ends in vain, the error wraps [ErrExhausted].
	MaxWait time.Duration

	// Tx, if set, is the handler of this message. It runs in a transaction, as [Guard.DoTx] describes,
	// and the handler passed to Deliver or DeliverBatch is not called.
	Tx func(context.Context, *sql.Tx) error

	// Err, if set, says why the message cannot run, for example because it has no key. The delivery is
	// deferred with this error, counted and logged; the store is not called.
	Err error

	began  time.Duration // its first attempt
	waited time.Duration // so far, in that many pauses
	tries  int

	graceEnds time.Duration // when it takes a lapsed claim over at the latest; 0: it waits for none
}

// Do runs fn unless k is done or another consumer is running it. It returns when fn has
// returned and its end is recorded; [Result].Unrecorded has the exceptions. Acknowledge the
// message only if [Outcome.Finished] is true. The error is [Result].Err.
//
// The context of fn is cancelled with cause [ErrLeaseLost] or [ErrMaxConsumeTime] when the claim
// ends early. Do then still waits for fn, because only fn knows what it has done. fn runs in
// its own goroutine, so that its panics and runtime.Goexit become errors. It does not start
// if ctx has ended.
func (g *Guard) Do(ctx context.Context, k store.Key, p Policy, fn func(context.Context) error) (Outcome, error) {
	r := g.Deliver(ctx, Delivery{Key: k, Policy: p}, fn)
	return r.Outcome, r.Err
}

// Deliver is [Guard.Do] with a [Delivery] and a detailed [Result]. fn may be nil if d has a Tx or an Err.
func (g *Guard) Deliver(ctx context.Context, d Delivery, fn func(context.Context) error) Result {
	switch {
	case d.Err != nil:
		return g.reportUnclaimed(ctx, &d, Result{Outcome: Deferred, Err: d.Err})
	case d.Tx != nil:
		return g.deliverTx(ctx, &d)
	}
	for {
		if r, again := g.try(ctx, &d, fn); !again {
			return r
		}
	}
}

// try makes one attempt of d. again tells that d has waited since, and may be tried again.
func (g *Guard) try(ctx context.Context, d *Delivery, fn func(context.Context) error) (_ Result, again bool) {
	var a attempt
	g.prepare(ctx, around(ctx), d, &a, false)
	if g.claimAgain(ctx, &a); a.act.Kind == protocol.End {
		return g.ended(ctx, d, &a)
	}
	r := &run{attempt: a}
	if r.act.Kind == protocol.Hold {
		g.waitOut(ctx, []*run{r}, g.claimRuns, func([]*run) {})
	}
	if r.granted() {
		if g.hold(ctx, r); r.machine.Suspect() {
			g.begin(ctx, r)
			g.queue(ctx, r)
		}
		if r.act.Kind == protocol.Run {
			err := call(g.announce(r), fn)
			g.returned(r, err, endingOf(err))
		}
	}
	g.conclude(ctx, r)
	return g.ended(ctx, d, &r.attempt)
}

// reportUnclaimed reports a delivery whose result was decided without a call to the store.
func (g *Guard) reportUnclaimed(ctx context.Context, d *Delivery, r Result) Result {
	var a attempt
	a.of(d)
	a.machine.Result = protocol.Result(r)
	return g.report(ctx, &a)
}

// Stats are gauges of a guard, and one count.
type Stats struct {
	Running         int // callbacks and Verifiers that hold a claim or run unprotected
	Orphaned        int // of those, the ones that ignored their cancelled context for a whole lease
	WaitingForStore int // messages that wait for the store, see WaitForStore
	PendingWrites   int // successes that are not recorded yet
	Waiting         int // messages that wait for their key, see BusyWait

	// Duplicates counts the duplicates prevented since the guard was made; see [Event].Prevented.
	Duplicates int64
}

// Stats returns the gauges of this moment.
func (g *Guard) Stats() Stats {
	s := g.schedule.stats()
	s.WaitingForStore, s.PendingWrites = g.circuit.count(), int(g.journal.size.Load())
	s.Waiting, s.Duplicates = int(g.waiters.size.Load()), g.duplicates.Load()
	return s
}

// grace is how long owners get after an outage before their keys are taken over. An owner needs the rest of
// one call that times out, a pause, and a second call. Two more seconds let its client connect again.
func (g *Guard) grace() time.Duration {
	if g.instant {
		return 0
	}
	return 2*g.options.CallTimeout + protocol.MaxRenewPause + 2*time.Second
}

func (g *Guard) now() time.Duration { return time.Since(g.epoch) }

// Gauger is a part of a consumer that has gauges: a guard, a layered store, a filter, a sweeper or a reconciler.
type Gauger interface {
	// Gauges returns the current numbers, always with the same names. It does no I/O and is safe for concurrent use.
	Gauges() []store.Gauge
}

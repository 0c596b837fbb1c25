package dedup

import (
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// report tells the observer and the log, and returns the result.
func (g *Guard) report(ctx context.Context, a *attempt) Result {
	e := Event{
		Key: a.key, Redelivered: a.redelivered, Fallback: a.fallback, Result: Result(a.machine.Result),
		WaitTime: a.waitTime, ClaimTime: a.claimTime, StoreWaitTime: a.holdTime, RunTime: a.runTime, SettleTime: a.settleTime,
		properties: a.properties,
	}
	e.Prevented = e.Duplicate()
	if e.Prevented {
		g.duplicates.Add(1)
	}
	if w := g.reports.Load(); w != nil {
		tally(w, &e, a.machine.Terms.Retention)
	}
	if g.options.Observer != nil {
		observed := ctx
		if a.observed != nil {
			observed = context.WithoutCancel(a.observed)
		}
		g.tell(ctx, func() { g.options.Observer.Observe(observed, e) })
	}
	g.waiters.tell(&a.key)
	if kind, ok := e.outage(); ok {
		g.logSometimes(ctx, e.level(), kind, e.line)
		return e.Result
	}
	g.log(ctx, e.level(), e.line)
	return e.Result
}

// announce tells a RunObserver that the callback of r begins, and returns the context for that.
func (g *Guard) announce(r *run) context.Context {
	var ctx context.Context = &r.ctx
	if g.runObserver == nil {
		return ctx
	}
	g.tell(ctx, func() {
		e := Event{Key: r.key, Redelivered: r.redelivered, Fallback: r.fallback, properties: r.properties}
		if derived := g.runObserver.ObserveRun(ctx, e); derived != nil && derived != ctx {
			ctx, r.observed = derived, derived
		}
	})
	return ctx
}

// tell keeps a panic of the observer from the delivery, whose end is settled.
func (g *Guard) tell(ctx context.Context, observe func()) {
	defer func() {
		if v := recover(); v != nil {
			g.log(ctx, slog.LevelError, func() (string, []slog.Attr) {
				return "dedup: observer panicked", []slog.Attr{
					slog.Any("panic", v), slog.String("stack", string(debug.Stack())),
				}
			})
		}
	}()
	observe()
}

// log keeps a panic of the log handler from the delivery too: nobody is left who
// could be told of it.
func (g *Guard) log(ctx context.Context, level slog.Level, line func() (string, []slog.Attr)) {
	defer func() { _ = recover() }()
	if g.options.Logger.Enabled(ctx, level) {
		text, attrs := line()
		g.options.Logger.LogAttrs(ctx, level, text, attrs...)
	}
}

// level is how loud an event is: an error needs somebody's eyes, a warning cost
// a retry for a reason outside the message, the rest is everyday.
func (e *Event) level() slog.Level {
	switch {
	case e.Outcome == Deferred && e.Err != nil && store.ErrorClassOf(e.Err) == store.NotRetryable:
		return slog.LevelError
	case e.Shadow && e.Duplicate():
		return slog.LevelInfo
	case e.Shadow && e.Outcome == Ran && !e.Unrecorded:
		return slog.LevelDebug
	case e.Unrecorded && !e.Unprotected, e.ExpiryRestored, errors.Is(e.Err, ErrCorrupt), errors.Is(e.Err, ErrExhausted):
		return slog.LevelError
	case e.Outcome == Failed, e.Unprotected, e.Cancelled,
		e.Outcome == Deferred && !errors.Is(e.Err, ErrBusy):
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

// line is an event as text and attributes.
func (e *Event) line() (string, []slog.Attr) {
	attrs := []slog.Attr{
		slog.String("key", e.Key.String()),
		slog.String("outcome", e.Outcome.String()),
		slog.Duration("claim_time", e.ClaimTime),
	}
	add := func(when bool, attr slog.Attr) {
		if when {
			attrs = append(attrs, attr)
		}
	}
	add(e.Attempt > 0, slog.Int("attempt", e.Attempt))
	add(e.WaitTime > 0, slog.Duration("wait_time", e.WaitTime))
	add(e.StoreWaitTime > 0, slog.Duration("hold_time", e.StoreWaitTime))
	add(e.RunTime > 0, slog.Duration("run_time", e.RunTime))
	add(e.SettleTime > 0, slog.Duration("settle_time", e.SettleTime))
	add(e.RetryAfter > 0, slog.Duration("left", e.RetryAfter))
	add(e.CompleteResult != 0, slog.String("completion", e.CompleteResult.String()))
	add(e.Redelivered, slog.Bool("redelivered", true))
	add(e.Fallback, slog.Bool("fallback_key", true))
	add(e.Unprotected, slog.Bool("unprotected", true))
	add(e.Shadow, slog.Bool("shadow", true))
	add(e.Shadow && e.Duplicate(), slog.Bool("duplicate", true))
	add(e.Unrecorded, slog.Bool("unrecorded", true))
	add(e.Cancelled, slog.Bool("cancelled", true))
	add(e.ExpiryRestored, slog.Bool("rearmed", true))
	add(e.Err != nil, slog.Any("error", e.Err))
	if dead := errors.Is(e.Err, ErrCorrupt) || errors.Is(e.Err, ErrDeadLettered) || IsPermanent(e.Err); dead && e.Key.ID != "" {
		attrs = append(attrs, slog.String("remedy", "to run it again: dedupctl replay "+e.Key.String()))
	}
	var p *PanicError
	if errors.As(e.Err, &p) {
		attrs = append(attrs, slog.String("stack", string(p.Stack)))
	}
	return "dedup: delivery " + e.Outcome.String(), attrs
}

// repeatEvery is how often the log tells of one kind of outage. During an outage
// every delivery ends in the same line.
const repeatEvery = 10 * time.Second

// outage is a kind of line: what a store that does not answer makes of
// deliveries. The class is 0 for those that ran unprotected. The outcome is 0 for
// what a watch says.
type outage struct {
	outcome Outcome
	class   store.ErrorClass
	held    bool // of a whole guard that holds messages, and no more when outcome is Ran
}

// outage reports whether e tells of nothing but the store. An effect of a claim
// that is not recorded, a callback that failed and a message on its way to the
// dead-letter queue are about their own key, and have a line each.
func (e *Event) outage() (kind outage, ok bool) {
	switch {
	case e.Outcome == Ran && e.Unprotected && !e.Cancelled && (!e.Shadow || e.Unrecorded):
		return outage{outcome: Ran}, true
	case e.Outcome != Deferred || e.Unrecorded || errors.Is(e.Err, ErrExhausted):
		return outage{}, false
	case errors.Is(e.Err, protocol.ErrTooLate):
		return outage{outcome: Deferred, class: store.MaybeApplied}, true
	}
	failed, ok := errors.AsType[*store.Error](e.Err)
	if !ok {
		return outage{}, false
	}
	return outage{outcome: Deferred, class: failed.Class}, true
}

// logHolding tells that messages are held because of err, or no more.
func (g *Guard) logHolding(ctx context.Context, err error) {
	kind := outage{held: true}
	if err == nil {
		kind.outcome = Ran
	}
	suppressed, ok := g.repeats.show(kind, g.now())
	if !ok {
		return
	}
	g.log(ctx, slog.LevelWarn, func() (string, []slog.Attr) {
		attrs := []slog.Attr{slog.Int("suppressed", suppressed)}
		if err == nil {
			return "dedup: no message waits for the store any more", attrs
		}
		return "dedup: the store does not answer: messages wait for it", append(attrs, slog.Any("error", err))
	})
}

// logSometimes logs a line of kind unless one was logged a moment ago.
func (g *Guard) logSometimes(
	ctx context.Context, level slog.Level, kind outage, line func() (string, []slog.Attr),
) {
	suppressed, ok := g.repeats.show(kind, g.now())
	if !ok {
		return
	}
	g.log(ctx, level, func() (string, []slog.Attr) {
		text, attrs := line()
		if suppressed > 0 {
			attrs = append(attrs, slog.Int("suppressed", suppressed))
		}
		return text, attrs
	})
}

// repeats limits the lines about outages. The zero repeats has logged nothing.
type repeats struct {
	mu    sync.Mutex
	kinds map[outage]*repeat // guarded by mu
}

type repeat struct {
	shown      time.Duration
	suppressed int // since then
}

// show reports whether a line of kind is to be logged now, and how many were not
// since the last one.
func (r *repeats) show(kind outage, now time.Duration) (suppressed int, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.kinds[kind]
	switch {
	case k == nil:
		if r.kinds == nil {
			r.kinds = map[outage]*repeat{}
		}
		r.kinds[kind] = &repeat{shown: now}
		return 0, true
	case now-k.shown < repeatEvery:
		k.suppressed++
		return 0, false
	}
	suppressed = k.suppressed
	k.shown, k.suppressed = now, 0
	return suppressed, true
}

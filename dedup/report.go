package dedup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/keywait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// reporter passes events to the tracker, the observer and the log.
type reporter struct {
	observer    Observer    // may be nil
	runObserver RunObserver // nil unless observer implements RunObserver
	logger      *logger
	waiters     *keywait.Waiters
	duplicates  atomic.Int64
	tracker     Tracker
}

func newReporter(o Observer, l *logger, waiters *keywait.Waiters) *reporter {
	runObserver, _ := o.(RunObserver)
	return &reporter{observer: o, runObserver: runObserver, logger: l, waiters: waiters, tracker: noTracker{}}
}

// PendingEvent is for a [ListenerGuard]. It holds the event of a delivery until a listener knows whether the message is
// a dead letter; see [Delivery].Pending. The zero value is empty. It is not safe for concurrent use.
type PendingEvent struct {
	reporter  *reporter       // nil while it is empty
	ctx       context.Context // for the observer and the log
	event     Event           // Its outcome is never Dead.
	retention time.Duration
}

// Report passes the event to the tracker, the observer and the log, and empties p. The outcome is Dead if dead is set,
// and otherwise Failed or Deferred. A new dead letter is not logged here, but by [ListenerGuard.MarkDead] or
// [ListenerGuard.RecordDead]. Report does nothing if p is empty.
func (p *PendingEvent) Report(dead bool) {
	r := &p.event.Result
	deadBefore := !r.HandlerFailed && r.Attempt == 0 && errors.Is(r.Err, ErrDeadLettered)
	p.report(dead, !dead || deadBefore)
}

func (p *PendingEvent) report(dead, log bool) {
	rp := p.reporter
	if rp == nil {
		return
	}
	p.reporter = nil
	e := &p.event
	if dead {
		e.Outcome = Dead
		e.RetryAfter = 0
	}
	rp.tracker.TrackDelivery(*e, p.retention)
	if rp.observer != nil {
		rp.callObserver(p.ctx, func() { rp.observer.Observe(p.ctx, *e) })
	}
	if log {
		rp.logEvent(p.ctx, e)
	}
}

// report reports the event of an ended attempt, wakes the deliveries that wait for its key, and returns its result. If
// the message is not finished and pending is not nil, it leaves the event there.
func (rp *reporter) report(ctx context.Context, a *attempt, pending *PendingEvent) Result {
	p := PendingEvent{reporter: rp, ctx: ctx, event: a.event(), retention: a.machine.Config.Retention}
	e := &p.event
	if a.observerCtx != nil {
		p.ctx = context.WithoutCancel(a.observerCtx)
	}
	if e.Prevented {
		rp.duplicates.Add(1)
	}
	isDroppedRetry := e.Redelivered && contract.IsDropped(e.Err)
	if !e.Outcome.Finished() || e.Conflict || isDroppedRetry {
		c := &a.machine.Config
		rp.tracker.TrackFailure(ctx, Failure{
			Key: e.Key, Message: a.message, Fingerprint: c.Fingerprint, Retention: c.Retention, Result: e.Result,
			AttemptRetention: c.AttemptRetention, Final: e.isFinal(), Properties: a.properties,
		})
	}
	result := e.Result
	if result.isFinal() {
		result.Outcome = Dead
	}
	e.Attempt = a.number()
	if pending == nil || e.Outcome.Finished() {
		p.report(result.Outcome == Dead, true)
	} else {
		*pending = p
	}
	rp.waiters.Notify(&a.key)
	return result
}

// event describes an attempt that has ended.
func (a *attempt) event() Event {
	e := Event{
		Key: a.key, Redelivered: a.redelivered, Fallback: a.fallback, Result: publicResult(&a.machine.Result),
		WaitTime: a.waitTime, ClaimTime: a.claimTime, StoreWaitTime: a.storeWaitTime, RunTime: a.runTime,
		SettleTime: a.settleTime, rejected: a.rejected, properties: a.properties,
	}
	e.HandlerFailed = e.Outcome == Failed
	if e.HandlerFailed && !e.isFinal() {
		e.RetryAfter = a.cappedDelay(e.Err)
	}
	if e.Outcome == Deferred && e.Attempt > 0 && hasMark[notStarted](e.Err) {
		e.Err = NotStarted(e.Err) // The guard may have joined the handler's error with a reason such as ErrLeaseLost.
	}
	e.Prevented = e.Duplicate()
	return e
}

// reportUnclaimed logs and counts a delivery that ends without a new claim, such as a duplicate within a batch.
func (rp *reporter) reportUnclaimed(ctx context.Context, d *Delivery, r Result) Result {
	var a attempt
	a.describe(d)
	a.machine.Config.Fingerprint = d.Fingerprint
	a.machine.Result = protocolResult(&r)
	return rp.report(ctx, &a, d.Pending)
}

// observeRun notifies a RunObserver that the run's handler is about to start, and returns the handler's context.
func (rp *reporter) observeRun(r *run) context.Context {
	var ctx context.Context = &r.ctx
	if rp.runObserver == nil {
		return ctx
	}
	rp.callObserver(ctx, func() {
		e := Event{Key: r.key, Redelivered: r.redelivered, Fallback: r.fallback, properties: r.properties}
		if derived := rp.runObserver.ObserveRun(ctx, e); derived != nil && derived != ctx {
			ctx = derived
			r.observerCtx = derived
		}
	})
	return ctx
}

// observeStep notifies a StepObserver that a step starts. It returns the step's context and its end function.
func (rp *reporter) observeStep(ctx context.Context, name string) (context.Context, func(ran bool, err error)) {
	stepCtx := ctx
	end := func(bool, error) {}
	if o, ok := rp.observer.(StepObserver); ok {
		rp.callObserver(ctx, func() { stepCtx, end = o.ObserveStep(ctx, name) })
	}
	return cmp.Or(stepCtx, ctx), func(ran bool, err error) { rp.callObserver(ctx, func() { end(ran, err) }) }
}

// callObserver calls the user's observer. A panic is logged and does not affect the delivery.
func (rp *reporter) callObserver(ctx context.Context, observe func()) {
	defer func() {
		if v := recover(); v != nil {
			rp.logger.log(ctx, slog.LevelError, "dedup: observer panicked",
				slog.String("panic", errortext.Of(v)), slog.String("stack", string(debug.Stack())))
		}
	}()
	observe()
}

// reportDead passes a dead letter to the log and the tracker.
func (rp *reporter) reportDead(ctx context.Context, d *Delivery, r *Result, record deadRecord) {
	attrs := []slog.Attr{slog.String("key", d.Key.String()), slog.String("msgId", d.MessageID)}
	attrs = rp.withRemedy(d.Key, append(attrs, r.causeAttrs(d.Key)...)...)
	rp.logger.log(ctx, slog.LevelError, "dedup: moving a message to the dead-letter queue", attrs...)
	rp.tracker.TrackDeadLetter(ctx, Failure{
		Key: d.Key, Message: d.Message, Fingerprint: d.Fingerprint, Retention: record.retention(d.Policy), Result: *r,
		MessageID: d.MessageID, Rejected: d.Err != nil, HasSteps: record.hasSteps, StepsUnknown: record.unknown,
		Properties: d.Properties,
	})
}

// withRemedy returns the attributes of a log line, followed by the tracker's remedy for k if it has one.
func (rp *reporter) withRemedy(k Key, attrs ...slog.Attr) []slog.Attr {
	if remedy := rp.tracker.Remedy(k); remedy != "" {
		return append(attrs, slog.String("remedy", remedy))
	}
	return attrs
}

// logEvent logs an ended delivery. Lines that an outage or a wrong setting would repeat are rate-limited.
func (rp *reporter) logEvent(ctx context.Context, e *Event) {
	defer func() { _ = recover() }() // a panic of the log handler cannot be logged
	level := e.level()
	if !rp.logger.out.Enabled(ctx, level) {
		return
	}
	text := "dedup: delivery " + e.Outcome.String()
	if kind, ok := e.limitedKind(); ok {
		rp.logger.logLimited(ctx, level, kind, text, e.attrs()...)
		return
	}
	attrs := e.attrs()
	if e.Key.ID != "" && (e.Conflict || e.Outcome == Dead || errors.Is(e.Err, ErrCorrupt)) {
		attrs = rp.withRemedy(e.Key, attrs...)
	}
	rp.logger.log(ctx, level, text, attrs...)
}

// level returns the log level of an event: error if an operator must act, warning for other problems, info for a
// duplicate that shadow mode let run, and debug otherwise.
func (e *Event) level() slog.Level {
	notRun := !e.Outcome.Finished() && !e.HandlerFailed
	switch {
	case errors.Is(e.Err, retry.ErrPaused):
		return slog.LevelDebug
	case notRun && e.Err != nil && store.ErrorClassOf(e.Err) == store.NotRetryable:
		return slog.LevelError
	case e.Conflict && e.isFinal():
		return slog.LevelError
	case e.Conflict:
		return slog.LevelWarn
	case e.Shadow && e.Duplicate():
		return slog.LevelInfo
	case e.Shadow && e.Outcome == Ran && !e.Unrecorded:
		return slog.LevelDebug
	case e.Unrecorded && !e.Unprotected, e.ExpiryRestored, errors.Is(e.Err, ErrCorrupt), errors.Is(e.Err, ErrExhausted):
		return slog.LevelError
	case e.Outcome == Failed, e.Outcome == Dead, e.Unprotected, e.Canceled,
		e.Outcome == Deferred && !errors.Is(e.Err, ErrBusy):
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

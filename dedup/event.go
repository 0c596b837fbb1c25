package dedup

import (
	"context"
	"time"
)

// Event describes how a delivery ended. It never contains the message body.
type Event struct {
	Key         Key
	Redelivered bool // the broker reported that this message was delivered before
	Fallback    bool // the message had no business key, so a default key was used
	Result
	WaitTime      time.Duration // time spent waiting for a busy key; see BusyWait
	ClaimTime     time.Duration // time spent claiming the key, including retries and StoreWaitTime
	StoreWaitTime time.Duration // time spent waiting for an unresponsive store
	RunTime       time.Duration // time spent in the handler and the Verifier
	SettleTime    time.Duration // time spent recording the result, including retries

	// Prevented is true if the delivery was skipped because its key was done. In shadow mode it is true if the delivery
	// would have been skipped. The "duplicates prevented" counters count these events, whatever caused the duplicate. A
	// deferred duplicate counts only when it is finally skipped.
	Prevented bool

	rejected   bool // see attempt.rejected
	properties properties
}

// properties gives access to the properties or headers of a message.
type properties = interface{ GetProperty(name string) string }

// Property returns a property or header of the message, such as "traceparent", or "" if it is not set. It must not be
// called after the observer returns.
func (e *Event) Property(name string) string {
	if e.properties == nil {
		return ""
	}
	return e.properties.GetProperty(name)
}

// An Observer is notified once at the end of each delivery, before the caller gets the result. Observe blocks the
// delivery, so it must be fast. It must also be safe for concurrent use. A panic in Observe is logged and does not
// affect the outcome.
//
// For an unsuccessful delivery, a listener calls Observe once it knows whether the outcome is [Dead]. That may be after
// the rest of the batch has finished, or after the dead letter is stored.
type Observer interface {
	Observe(ctx context.Context, e Event)
}

// RunObserver is an [Observer] that is also notified when a handler starts, which is useful for tracing.
type RunObserver interface {
	Observer
	// ObserveRun is called before a single-message handler runs, with an event that has no result yet. The returned
	// context must be ctx or derived from ctx, and is passed to both the handler and Observe.
	ObserveRun(ctx context.Context, e Event) context.Context
}

// StepObserver is an [Observer] that is also called for each [Step], [StepOnce] and [StepTx]. A tracer can use it to
// create a span for each step.
type StepObserver interface {
	Observer
	// ObserveStep is called when a step starts. It returns the context for the step's function, which must be ctx or
	// derived from it. The returned end function is called when the step finishes; ran is false if the step was rejected
	// or its saved result was used.
	ObserveStep(ctx context.Context, name string) (_ context.Context, end func(ran bool, err error))
}

// ObserverFunc adapts an ordinary function to the [Observer] interface.
type ObserverFunc func(ctx context.Context, e Event)

// Observe calls f.
func (f ObserverFunc) Observe(ctx context.Context, e Event) { f(ctx, e) }

// Observers returns an observer that calls each of the given observers in order. Nil observers are ignored.
func Observers(all ...Observer) Observer {
	var list observers
	for _, o := range all {
		if o != nil {
			list = append(list, o)
		}
	}
	return list
}

type observers []Observer

func (l observers) Observe(ctx context.Context, e Event) {
	for _, o := range l {
		o.Observe(ctx, e)
	}
}

func (l observers) ObserveRun(ctx context.Context, e Event) context.Context {
	for _, o := range l {
		if o, ok := o.(RunObserver); ok {
			ctx = o.ObserveRun(ctx, e)
		}
	}
	return ctx
}

func (l observers) ObserveStep(ctx context.Context, name string) (context.Context, func(bool, error)) {
	var ends []func(bool, error)
	for _, o := range l {
		if o, ok := o.(StepObserver); ok {
			derived, end := o.ObserveStep(ctx, name)
			ctx = derived
			ends = append(ends, end)
		}
	}
	return ctx, func(ran bool, err error) {
		for _, end := range ends {
			end(ran, err)
		}
	}
}

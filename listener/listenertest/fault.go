package listenertest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Fault is a failure that [TestCrashes] injects into a run.
type Fault uint8

// The available faults. Each is injected at one point in a run: at an effect marked with [Run.Effect], at a granted
// claim, at a completion (the write that records a handler's success), or at the acknowledgment.
//
// Every fault that can happen when a handler's success is recorded can also happen when a step writes to the store:
// when it saves its result, when a [dedup.StepOnce] starts, and when a [dedup.StepTx] commits. For a step, Rejected
// simulates a store that is down for longer than the step waits. For a StepTx, a lost lease is simulated only
// before its transaction begins.
const (
	// CrashBefore crashes the process before the effect or completion.
	CrashBefore Fault = iota + 1
	// CrashAfter crashes the process after the effect, claim or completion.
	CrashAfter
	// PanicBefore makes the handler panic before the effect; the process keeps running.
	PanicBefore
	// PanicAfter makes the handler panic after the effect.
	PanicAfter
	// Rejected makes an effect return ErrRejected instead of running. A rejected completion never reaches the store, and a
	// duplicate of the message is delivered.
	Rejected
	// ReplyLost lets an effect, claim or completion succeed, but makes it return ErrReplyLost.
	ReplyLost
	// LeaseLost lets another process take over and finish the message before the effect or
	// completion. The first process has not noticed yet.
	LeaseLost
	// Canceled is like LeaseLost, but the effect starts only after the handler's context is canceled. That does not
	// apply to a wrapped callback.
	Canceled
	// DuplicateAfterAck delivers the message to another process after it was acknowledged, as a rebalance does.
	DuplicateAfterAck
)

// Errors returned by an effect when a fault is injected.
var (
	ErrRejected  = errors.New("listenertest: the call was rejected and had no effect")
	ErrReplyLost = errors.New("listenertest: the reply was lost")
)

var faultNames = [...]string{
	"no fault", "crash before", "crash after", "panic before", "panic after",
	"rejection of", "lost reply of", "lost lease before", "cancellation before",
	"duplicate after",
}

// String returns the words that describe the fault in a report, such as "crash after".
func (f Fault) String() string {
	if int(f) < len(faultNames) {
		return faultNames[f]
	}
	return fmt.Sprintf("Fault(%d)", uint8(f))
}

// faultPoint is a point where a crash test can inject a fault: the nth call of Run.Effect with a given name, or the
// nth claim, write of a step, write of a done record, or acknowledgement.
type faultPoint struct {
	step   string // one of the constants below; "" for an effect
	effect string // the name of the effect, or of the handler's step
	inTx   bool   // the effect is inside a StepTx
	nth    int    // from 1
}

// The steps of a delivery at which faults happen.
const (
	claim           = "claim" // only a claim that the store grants
	start           = "start of step"
	save            = "save of step"
	transaction     = "transaction of a step"
	commit          = "commit of step"
	complete        = "complete"
	acknowledgement = "acknowledgement"
)

// String returns the name of the fault point in reports. The names of effects are quoted.
func (p faultPoint) String() string {
	s := p.step
	if s == "" || p.effect != "" {
		s = strings.TrimSpace(s + " " + strconv.Quote(p.effect))
	}
	if p.nth > 1 {
		s += fmt.Sprintf(" #%d", p.nth)
	}
	return s
}

// appliesAt reports whether this kind of fault can happen at a fault point.
func (f Fault) appliesAt(p faultPoint) bool {
	switch p.step {
	case claim:
		return slices.Contains([]Fault{CrashAfter, ReplyLost}, f)
	case transaction:
		return f == LeaseLost
	case commit:
		return slices.Contains([]Fault{CrashBefore, CrashAfter, Rejected, ReplyLost}, f)
	case start, save, complete:
		return slices.Contains([]Fault{CrashBefore, CrashAfter, Rejected, ReplyLost, LeaseLost}, f)
	case acknowledgement:
		return f == DuplicateAfterAck
	}
	return (f >= CrashBefore && f <= ReplyLost) || (!p.inTx && (f == LeaseLost || f == Canceled))
}

package listenertest

import (
	"errors"
	"fmt"
	"strings"
)

// TestCrashes runs body once without faults to find every point where a fault can occur, and then once for each fault
// at each point. If no faults are given, TestCrashes tries all except [Canceled], because that fault waits for a third
// of the lease.
//
// In body, first create everything that survives a crash, such as the test's database. Then
// start a process with [Run.Start], deliver messages with [Run.Deliver], and return an error
// if the effects are wrong. TestCrashes returns the joined errors of all failed runs, or nil if there are none. Each
// error describes the fault and lists the deliveries. If the first run fails, TestCrashes stops.
//
// body must behave the same way in every run. The handlers of a batch run concurrently, so give their effects different
// names. A message for a transaction handler fails the test immediately, because its faults are not simulated.
func TestCrashes(body func(*Run) error, faults ...Fault) error {
	if len(faults) == 0 {
		faults = []Fault{CrashBefore, CrashAfter, PanicBefore, PanicAfter, Rejected, ReplyLost, LeaseLost, DuplicateAfterAck}
	}
	dry := newRun(faultPoint{}, 0)
	if err := dry.try(body); err != nil {
		return err
	}
	var errs []error
	runs := 0
	for _, p := range dry.points {
		for _, f := range faults {
			if f.appliesAt(p) {
				runs++
				errs = append(errs, newRun(p, f).try(body))
			}
		}
	}
	if runs == 0 {
		return errors.New("listenertest: found nowhere to inject these faults: " +
			"mark effects with Run.Effect, and deliver a message with Run.Deliver")
	}
	return errors.Join(errs...)
}

// failure is the error of one failed run of TestCrashes.
type failure struct {
	Point string   // fault and fault point, such as crash after "charge", or no fault
	Trace []string // one line for each delivery of the run
	Err   error
}

// Error returns the fault and the cause on one line, followed by one line for each delivery.
func (f *failure) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "listenertest: %s: %v", f.Point, f.Err)
	for _, line := range f.Trace {
		b.WriteString("\n\t" + line)
	}
	return b.String()
}

func (f *failure) Unwrap() error { return f.Err }

package listenertest

import (
	"errors"
	"fmt"
	"strings"
)

// TestCrashes runs body once without a fault to find every place where one can happen, and
// then once for each fault at each place. Without faults it tries all but [Cancelled], which
// takes a third of the lease.
//
// In body, first create everything that survives a crash, such as the test's database. Then
// start a process with [Run.Start], deliver messages with [Run.Deliver], and return an error
// if the effects are wrong. TestCrashes returns nil if no run failed, otherwise one error for
// each failed run, joined. Each names the fault and lists the deliveries. If the first run fails, it stops there.
//
// body must do the same in every run. Handlers of one batch run at the same time: give their
// effects different names.
func TestCrashes(body func(*Run) error, faults ...Fault) error {
	if len(faults) == 0 {
		faults = []Fault{CrashBefore, CrashAfter, PanicBefore, PanicAfter, Refused, ReplyLost, LeaseLost, DuplicateAfterAck}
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
		return errors.New("listenertest: no place for these faults: " +
			"mark effects with Run.Effect, and deliver a message with Run.Deliver")
	}
	return errors.Join(errs...)
}

// failure is the error of one failed run of TestCrashes.
type failure struct {
	Point string   // fault and place, such as crash after "charge", or no fault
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

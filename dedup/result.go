package dedup

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Outcome is what became of one delivery. Acknowledge the message only if its method
// Finished returns true. The zero Outcome is invalid and must be treated like Deferred.
type Outcome = protocol.Outcome

// The outcomes of a delivery.
const (
	Ran      = protocol.Ran      // the callback ran and succeeded: acknowledge
	Skipped  = protocol.Skipped  // the work was done before: acknowledge
	Deferred = protocol.Deferred // nothing ran, or nothing is recorded: try again later, do not acknowledge
	Failed   = protocol.Failed   // the callback ran and failed: do not acknowledge
)

// Result describes how one delivery ended.
type Result struct {
	Outcome        Outcome
	Err            error                // why it was deferred or failed; with Ran, why it could not be recorded
	RetryAfter     time.Duration        // Deferred: how long another consumer may keep the key; 0: unknown
	Attempt        int                  // number of this attempt, from 1; 0: the key was not claimed
	CompleteResult store.CompleteResult // what Complete found; zero if nothing was recorded

	Unprotected bool // ran without a claim, because of RunUnprotected or shadow mode
	Shadow      bool // in shadow mode, which skips nothing
	// Unrecorded says that the work is done but the store did not record it within [Policy].StoreWait.
	// Shadow mode and unprotected runs do not wait that long. This process goes on recording it,
	// and does not run its duplicates. Acknowledge the message if the Outcome says so: it is
	// Deferred with a Verifier and after [Guard.StopWaiting]. If the message comes again, let that
	// be after Left.
	Unrecorded     bool
	Cancelled      bool // the callback's context was cancelled because its claim had ended
	ExpiryRestored bool // the record had lost its expiry and was given a new one
}

// Duplicate reports whether the work was done before: the delivery was skipped, or would
// have been without shadow mode.
func (r *Result) Duplicate() bool {
	return r.Outcome == Skipped || r.Shadow && r.Outcome == Ran && r.CompleteResult == store.CompletedByOther
}

// Dead reports whether no retry can help, so that the message belongs in the dead-letter queue.
func (r *Result) Dead() bool { return IsPermanent(r.Err) || errors.Is(r.Err, ErrDeadLettered) }

// Causes with which the context of a running callback is cancelled.
var (
	// ErrLeaseLost says that another consumer may run the key now. If the callback then fails,
	// [Result].Err wraps it, too: the failure is not the message's fault.
	ErrLeaseLost = protocol.ErrLeaseLost
	// ErrMaxConsumeTime says that the callback took longer than [Policy].MaxConsumeTime.
	ErrMaxConsumeTime = protocol.ErrMaxConsumeTime
)

// Reasons for which a delivery is deferred or failed, in [Result].Err.
var (
	// ErrBusy is wrapped when another consumer is running the key.
	ErrBusy = protocol.ErrBusy
	// ErrDeadLettered says that the message went to the dead-letter queue and does not run again.
	ErrDeadLettered = protocol.ErrDeadLettered
	// ErrCorrupt says that the record of the key is damaged.
	ErrCorrupt = protocol.ErrCorrupt
	// ErrDraining is wrapped when a delivery would have to wait after [Guard.StopWaiting].
	ErrDraining = errors.New("dedup: draining")
	// ErrNested says that a callback delivered its own key again.
	ErrNested = errors.New("dedup: key is already claimed by the surrounding callback")
	// ErrExhausted is wrapped when a message has used up its retries without failing and
	// goes to the dead-letter queue.
	ErrExhausted = errors.New("dedup: no retries left: the message goes to the dead-letter queue")
	// ErrGoexit says that the callback ended its goroutine instead of returning.
	ErrGoexit = errors.New("dedup: callback called runtime.Goexit")
)

// PanicError is the error of a callback that panicked.
type PanicError struct {
	Value any    // what the callback panicked with
	Stack []byte // where
}

// Error shows the value, cut after 200 bytes, without the stack.
func (e *PanicError) Error() string {
	s := fmt.Sprint(e.Value)
	if len(s) > 200 {
		s = s[:200] + "…"
	}
	return "dedup: callback panicked: " + s
}

// Unwrap returns the value if it is an error.
func (e *PanicError) Unwrap() error {
	err, _ := e.Value.(error)
	return err
}

type permanentError struct{ err error }

// Permanent marks the error of a callback if a retry cannot help. The message goes to the
// dead-letter queue at once. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

// IsPermanent reports whether err, or an error it wraps, came from [Permanent].
func IsPermanent(err error) bool {
	var p *permanentError
	return errors.As(err, &p)
}

type notStartedError struct{ err error }

// NotStarted marks the error of a callback that has not begun its work. The message comes
// again, and the attempt does not count. NotStarted(nil) is nil.
func NotStarted(err error) error {
	if err == nil {
		return nil
	}
	return &notStartedError{err}
}

func (e *notStartedError) Error() string { return e.err.Error() }
func (e *notStartedError) Unwrap() error { return e.err }

// IsNotStarted reports whether err, or an error it wraps, came from [NotStarted].
func IsNotStarted(err error) bool {
	var n *notStartedError
	return errors.As(err, &n)
}

type alreadyDoneError struct{ err error }

// AlreadyDone marks the error of a callback that found its work done, such as the
// duplicate-key error of a unique index in your own table. The key is recorded as done and
// the message does not come again. AlreadyDone(nil) is nil.
func AlreadyDone(err error) error {
	if err == nil {
		return nil
	}
	return &alreadyDoneError{err}
}

func (e *alreadyDoneError) Error() string { return e.err.Error() }
func (e *alreadyDoneError) Unwrap() error { return e.err }

// IsAlreadyDone reports whether err, or an error it wraps, came from
// [AlreadyDone].
func IsAlreadyDone(err error) bool {
	var a *alreadyDoneError
	return errors.As(err, &a)
}

// endingOf tells the protocol what the error of a callback is marked with.
func endingOf(err error) protocol.Ending {
	switch {
	case err == nil:
		return 0
	case IsAlreadyDone(err):
		return protocol.FoundDone
	case IsNotStarted(err):
		return protocol.NeverBegan
	case IsPermanent(err):
		return protocol.Hopeless
	}
	return 0
}

package dedup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/usercode"
)

type classedError struct {
	error
	class string
}

func (e *classedError) Unwrap() error { return e.error }

// HasDedupClass lets a tracker distinguish an explicit class from one derived by [ClassOf].
func (e *classedError) HasDedupClass() {}

// WithClass attaches a class, such as "currency is empty", to a handler's error. dedupctl and the web UI group failed
// keys by class. The class is always saved in the store, so use a fixed string that contains no message data. It is
// truncated to 80 characters. If err is nil, WithClass returns nil.
func WithClass(class string, err error) error {
	if err == nil {
		return nil
	}
	return &classedError{err, usercode.Printable(fmt.Sprintf("%.80s", class))}
}

// ClassOf returns the class set by [WithClass]. If there is none, it returns the first of these that applies:
// "panic", "outcome unknown" for [ErrStepUnknown], "result lost" for [ErrStepResultLost], "conflict", "timeout",
// "cancelled", the Go type of err's cause, or "error". The class never contains the text of err.
// ClassOf(nil) is "".
func ClassOf(err error) string {
	if classed, ok := errors.AsType[*classedError](err); ok {
		return classed.class
	}
	switch _, panicked := errors.AsType[*PanicError](err); {
	case err == nil:
		return ""
	case panicked:
		return "panic"
	case errors.Is(err, ErrStepUnknown):
		return "outcome unknown"
	case errors.Is(err, ErrStepResultLost):
		return "result lost"
	case errors.Is(err, ErrConflict):
		return "conflict"
	case errors.Is(err, ErrMaxConsumeTime), errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case errors.Is(err, ErrLeaseLost), errors.Is(err, context.Canceled):
		return "cancelled"
	}
	for ; err != nil; err = errors.Unwrap(err) {
		name := strings.TrimPrefix(fmt.Sprintf("%T", err), "*")
		switch from, _, _ := strings.Cut(name, "."); from {
		case "errors", "fmt", "dedup", "listener": // the error types of these packages say nothing about the cause
		default:
			if name != "retry.DelayedError" {
				return name
			}
		}
	}
	return "error"
}

package contract

import (
	"context"
	"errors"
)

// ErrDropped is returned instead of nil when an interceptor withheld a message from the handler. The engine releases
// its key and skips it without a done record, so a later message with the same key still runs. The error has this
// effect only if it is not wrapped.
var ErrDropped = errors.New("dedup: an interceptor dropped the message")

// IsDropped reports whether err is [ErrDropped].
func IsDropped(err error) bool {
	return err == ErrDropped //nolint:errorlint // A wrapped one counts as a failure.
}

// BatchError lets a batch handler return a separate result for each of its messages, in their order. The error has this
// effect only if it is not wrapped, and not in a transaction.
type BatchError struct{ Results []error }

func (*BatchError) Error() string {
	return "dedup: an interceptor dropped or failed messages of a batch"
}

// SplitBatch returns an error that gives the result ifPassed to each message that was passed to the handler, and the
// result otherwise to the rest. For a single message, it returns that result itself.
func SplitBatch(passed []bool, ifPassed, otherwise error) error {
	results := make([]error, len(passed))
	for i := range results {
		results[i] = otherwise
		if passed[i] {
			results[i] = ifPassed
		}
	}
	if len(results) == 1 {
		return results[0]
	}
	return &BatchError{results}
}

// FailedRunsKey is the context key for the result of [FailedRuns].
type FailedRunsKey struct{}

// FailedRuns returns how many earlier runs have failed for the key of the handler that ctx was passed to. A run that
// ended in a crash does not count. The number is known only if the handler has a single message, and holds its claim.
func FailedRuns(ctx context.Context) (n int, known bool) {
	n, known = ctx.Value(FailedRunsKey{}).(int)
	return n, known
}

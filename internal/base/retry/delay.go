package retry

import "time"

// DelayedError is the error that dedup.RetryAfter returns.
type DelayedError struct {
	Err   error
	Delay time.Duration
}

func (e *DelayedError) Error() string { return e.Err.Error() }
func (e *DelayedError) Unwrap() error { return e.Err }

// RequestedDelay returns the longest delay of all DelayedErrors that err wraps or joins, or 0 if there is none.
func RequestedDelay(err error) (longest time.Duration) {
	switch err := err.(type) { //nolint:errorlint // This function unwraps the error itself.
	case *DelayedError:
		return max(err.Delay, RequestedDelay(err.Err))
	case interface{ Unwrap() error }:
		return RequestedDelay(err.Unwrap())
	case interface{ Unwrap() []error }:
		for _, one := range err.Unwrap() {
			longest = max(longest, RequestedDelay(one))
		}
	}
	return longest
}

// Package retry provides the backoff formula and other retry rules shared by the engine, listeners and stores.
package retry

import "time"

// FailureDelay is the minimum delay before rerunning a handler or Verifier whose failure did not use up a retry.
const FailureDelay = time.Second

// Backoff returns the delay after a failed try: first * 2^try, but at most limit. It returns 0 unless first and limit
// are positive. try must not be negative.
func Backoff(try int, first, limit time.Duration) time.Duration {
	switch {
	case first <= 0 || limit <= 0:
		return 0
	case first > limit>>try: // Unlike first<<try, this cannot overflow.
		return limit
	}
	return first << try
}

// JitterBelow shortens a delay by up to half, so that callers do not retry in lockstep. random must be in [0,1).
func JitterBelow(delay time.Duration, random float64) time.Duration {
	return delay/2 + time.Duration(random*float64(delay/2))
}

package contract

import "context"

type lingerKey struct{}

// AllowLinger returns a context whose store calls may wait a moment to share their round trip with later calls.
// That saves CPU time. It would slow down a consumer whose goroutines are all busy, or that keeps order, and only the
// listener knows that.
func AllowLinger(ctx context.Context) context.Context {
	return context.WithValue(ctx, lingerKey{}, true)
}

// MayLinger reports whether ctx is derived from a result of [AllowLinger].
func MayLinger(ctx context.Context) bool { return ctx.Value(lingerKey{}) != nil }

// Package connect makes the clients that a configuration describes, and explains their errors. Package config/open
// builds consumers on it, and dedupctl its commands, so both reach a server in the same way.
package connect

import (
	"context"
	"time"
)

// StartTimeout limits the first requests to a server if the caller's context has no deadline.
const StartTimeout = 10 * time.Second

// WithStartTimeout limits ctx to [StartTimeout], unless it has a deadline.
func WithStartTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, has := ctx.Deadline(); has {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, StartTimeout)
}

package settings

import (
	"context"
	"time"
)

// AuditRecheck is how long an audit waits before it reports a message as unaccounted.
const AuditRecheck = time.Minute

type auditRecheckKey struct{}

// WithAuditRecheck replaces [AuditRecheck] for the audits that get the returned context. It serves dedupctl's flag
// --recheck. A service has no such option, because a shorter wait is safe only while all consumers are stopped.
func WithAuditRecheck(ctx context.Context, wait time.Duration) context.Context {
	return context.WithValue(ctx, auditRecheckKey{}, wait)
}

// AuditRecheckOf returns the wait that [WithAuditRecheck] has set, or else [AuditRecheck].
func AuditRecheckOf(ctx context.Context) time.Duration {
	if wait, ok := ctx.Value(auditRecheckKey{}).(time.Duration); ok {
		return wait
	}
	return AuditRecheck
}

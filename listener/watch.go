package listener

import "context"

// Watch checks every second whether the store has lost records, and saves the counts for dedupctl; see
// [dedup.Guard.Watch]. Run it once, beside the consumer. It returns nil when ctx ends, and an error at
// once if the store cannot be watched.
func (l *DedupConcurrentListener) Watch(ctx context.Context) error {
	return l.guard.Watch(ctx, l.options.Application)
}

// Healthy returns the [dedup.Loss] that Watch saw within the last minute, or nil. Use it in
// the readiness check of your process. It returns nil while the store is down.
func (l *DedupConcurrentListener) Healthy() error { return l.guard.Healthy() }

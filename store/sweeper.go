package store

import "context"

// Sweeper is a Store that keeps expired records until they are removed. Skipping
// this only costs space: expired records count as absent.
type Sweeper interface {
	// Sweep removes up to limit expired records, the oldest of each database first,
	// and returns how many it removed. Fewer than limit means that there are no more
	// for now, or that another node is sweeping. A limit below 1 is ErrInvalid.
	Sweep(ctx context.Context, limit int) (int, error)
}

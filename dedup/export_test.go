package dedup

import "context"

// Report lets tests log and observe a result that they made up.
func (g *Guard) Report(ctx context.Context, d Delivery, r Result) Result {
	return g.reportUnclaimed(ctx, &d, r)
}

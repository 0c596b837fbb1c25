package dedup

import (
	"context"
	"sync/atomic"
	"unsafe"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Errors that only tests need to tell apart.
var (
	ErrBacklogFull    = errBacklogFull
	ErrNoFencingToken = errNoFencingToken
	ErrNotInTx        = errNotInTx
	ErrUnrecorded     = errUnrecorded
	ErrUnverified     = protocol.ErrUnverified
)

// RunSize is the size in bytes of what each run allocates.
const RunSize = unsafe.Sizeof(run{})

// Report lets tests log and observe a result that they made up.
func (g *Guard) Report(ctx context.Context, d Delivery, r Result) Result {
	return g.reporter.reportUnclaimed(ctx, &d, r)
}

// Completion returns what the store found when it recorded the success.
func (r *Result) Completion() store.CompleteResult { return r.completion }

// WithCompletion returns a copy of r with the given result from the store.
func (r Result) WithCompletion(c store.CompleteResult) Result {
	r.completion = c
	return r
}

// WithMaxPendingWrites returns options with which the write-back queue is full at n entries.
func (o Options) WithMaxPendingWrites(n int) Options {
	o.maxPendingWrites = n
	return o
}

// Overtaken reports whether the handler succeeded after another run had completed its key.
var Overtaken = (*Result).overtaken

// StepSkipped returns the flag that fails the run of a handler's context, so that the simulation can plant bugs.
func StepSkipped(ctx context.Context) *atomic.Bool { return &currentRun(ctx).stepState().skipped }

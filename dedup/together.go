package dedup

import (
	"context"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
)

// deliverTogether calls the batch handler once for all messages whose keys it can claim. Messages suspected of
// crashing the process follow one by one, and then those whose keys were busy.
func (b *batch) deliverTogether(ctx context.Context, indices []int) {
	start := b.guard.now()
	b.runTogether(ctx, b.claim(ctx, indices))
	b.deliverWaiting(ctx, start, indices, len(indices))
}

func (b *batch) runTogether(ctx context.Context, runs []*run) {
	g := b.guard
	if waiting := withAction(runs, protocol.WaitForStore); len(waiting) > 0 {
		g.waitForStore(ctx, waiting, g.claimRuns, func(resumed []*run) { g.scheduler.add(ctx, resumed...) })
		b.verify(ctx, waiting)
	}
	var granted, isolated, ended []*run
	for _, r := range runs {
		g.limiter.start(ctx, r)
		switch r.action.Kind {
		case protocol.Run:
			granted = append(granted, r)
		case protocol.Isolate:
			isolated = append(isolated, r)
		default:
			ended = append(ended, r)
		}
	}
	var finishing sync.WaitGroup
	defer finishing.Wait() // even if the store panics, the caller may reuse its deliveries afterwards
	finishing.Go(func() { b.finish(ctx, ended) })
	if len(granted) > 0 {
		b.callBatchHandler(ctx, granted)
		finishing.Go(func() { b.finish(ctx, granted) })
	}
	for _, r := range isolated {
		finishing.Wait()
		g.limiter.isolate(ctx, r)
		if r.action.Kind == protocol.Run {
			b.callBatchHandler(ctx, []*run{r})
		}
		finishing.Go(func() { b.finish(ctx, []*run{r}) })
	}
}

// callBatchHandler calls the batch handler for the runs, and passes its result to each of them.
func (b *batch) callBatchHandler(ctx context.Context, runs []*run) {
	batchCtx, indices := joinRuns(ctx, runs)
	defer batchCtx.cancel(nil)
	err := call(batchCtx, func(ctx context.Context) error { return b.BatchHandler(ctx, indices) })
	for n, r := range runs {
		b.guard.handlerReturned(r, errorAt(n, err), len(runs) > 1)
	}
}

// errorAt returns what the error of a batch handler means for the message at the given position of the call.
func errorAt(position int, err error) error {
	//nolint:errorlint // A wrapped one counts as a failure.
	if each, ok := err.(*contract.BatchError); ok {
		return each.Results[position]
	}
	return err
}

// joinRuns returns the arguments of a handler for several runs: a context that is canceled with any of theirs, and
// their positions in the batch.
func joinRuns(ctx context.Context, runs []*run) (*runContext, []int) {
	batchCtx := &runContext{parent: ctx, runs: runs}
	indices := make([]int, len(runs))
	for n, r := range runs {
		indices[n] = r.index
		r.ctx.propagateTo(batchCtx)
	}
	return batchCtx, indices
}

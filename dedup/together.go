package dedup

import (
	"context"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
)

// deliverTogether calls the batch handler once for all messages whose keys it can claim.
func (b *batch) deliverTogether(ctx context.Context, indices []int) {
	began := b.guard.now()
	b.runTogether(ctx, b.acquire(ctx, indices))
	b.deliverWaiting(ctx, began, indices, len(indices))
}

func (b *batch) runTogether(ctx context.Context, runs []*run) {
	g, fn := b.guard, b.BatchHandler
	held := wanting(runs, protocol.Hold)
	if len(held) > 0 {
		g.waitOut(ctx, held, g.claimRuns, func(answered []*run) { g.schedule.addAll(ctx, answered) })
		g.verifyAll(ctx, held)
	}
	var acquired, ended, alone []*run
	for _, r := range runs {
		switch g.begin(ctx, r); r.act.Kind {
		case protocol.Run:
			acquired = append(acquired, r)
		case protocol.Queue:
			alone = append(alone, r)
		default:
			ended = append(ended, r)
		}
	}
	var ending sync.WaitGroup
	defer ending.Wait() // also if the store panics: the caller may use ds again
	ending.Go(func() { b.finish(ctx, ended) })
	if len(acquired) > 0 {
		g.together(ctx, acquired, fn)
		ending.Go(func() { b.finish(ctx, acquired) })
	}
	for _, r := range alone {
		ending.Wait()
		if g.queue(ctx, r); r.act.Kind == protocol.Run {
			g.together(ctx, []*run{r}, fn)
		}
		ending.Go(func() { b.finish(ctx, []*run{r}) })
	}
}

// together calls fn in a context that ends with the first claim that is lost.
func (g *Guard) together(ctx context.Context, acquired []*run, fn func(context.Context, []int) error) {
	all := runContext{parent: ctx, runs: acquired}
	indices := make([]int, len(acquired))
	for n, r := range acquired {
		indices[n] = r.index
	}
	defer all.cancel(nil)
	for _, r := range acquired {
		r.ctx.widen(&all)
	}
	err := call(&all, func(ctx context.Context) error { return fn(ctx, indices) })
	ending := endingOf(err)
	if ending == 0 && len(acquired) > 1 {
		ending = protocol.Shared
	}
	for _, r := range acquired {
		g.returned(r, err, ending)
	}
}

// acquire claims a batch in one call and holds what is granted. Those that the first call
// does not decide go on alone. It returns with every run to begin, settle, report or hold.
func (b *batch) acquire(ctx context.Context, indices []int) []*run {
	g, outer := b.guard, around(ctx)
	all, runs := make([]run, len(indices)), make([]*run, len(indices))
	for n, i := range indices {
		runs[n] = &all[n]
		runs[n].index = i
		g.prepare(ctx, outer, &b.deliveries[i], &runs[n].attempt, false)
	}
	claiming := wanting(runs, protocol.Claim)
	g.claimRuns(ctx, claiming)
	g.schedule.addAll(ctx, claiming)
	inParallel(wanting(claiming, protocol.Claim, protocol.Verify), maxParallel, func(r *run) {
		if g.claimAgain(ctx, &r.attempt); r.granted() && !r.entered() {
			g.enter(ctx, r)
			g.schedule.add(r)
		}
		g.verify(ctx, r)
	})
	return runs
}

// claimRuns is claim for what lives in runs already.
func (g *Guard) claimRuns(ctx context.Context, runs []*run) {
	attempts := make([]*attempt, 0, len(runs))
	for _, r := range runs {
		if !g.barred(ctx, &r.attempt) {
			attempts = append(attempts, &r.attempt)
		}
	}
	if len(attempts) > 0 {
		g.claim(ctx, attempts)
	}
}

// verifyAll asks the Verifiers of those runs whose machines want to.
func (g *Guard) verifyAll(ctx context.Context, runs []*run) {
	inParallel(wanting(runs, protocol.Verify), maxParallel, func(r *run) { g.verify(ctx, r) })
}

// finish records the ends of runs in one call, goes on alone with those that it does not
// end, and reports all into results, but for those that follow.
func (b *batch) finish(ctx context.Context, runs []*run) {
	g := b.guard
	g.schedule.removeAll(runs)
	for _, r := range runs {
		r.ctx.cancel(nil)
	}
	ends := []protocol.ActionKind{protocol.Complete, protocol.Release, protocol.DeadLetter}
	began, settling := g.now(), wanting(runs, ends...)
	g.settle(context.WithoutCancel(ctx), settling)
	for took := g.now() - began; len(settling) > 0; settling = settling[1:] {
		settling[0].settleTime += took
	}
	inParallel(wanting(runs, ends...), maxParallel, func(r *run) { g.settleAgain(ctx, r) })
	for _, r := range runs {
		g.suspects.leave(r)
	}
	g.redeem(runs...)
	for _, r := range runs {
		result := Result(r.machine.Result)
		if result.Outcome == Deferred && b.deliveries[r.index].patience(result.Err) > 0 {
			result.Outcome = 0
		}
		b.results[r.index] = result // before any observer runs: it may end this goroutine
	}
	for _, r := range runs {
		if b.results[r.index].Outcome != 0 {
			b.setResult(r.index, g.report(ctx, &r.attempt))
		}
	}
}

// wanting are the runs whose machines want one of kinds next.
func wanting(runs []*run, kinds ...protocol.ActionKind) (found []*run) {
	for i, r := range runs {
		if !slices.Contains(kinds, r.act.Kind) {
			continue
		}
		if found == nil {
			found = make([]*run, 0, len(runs)-i)
		}
		found = append(found, r)
	}
	return found
}

// maxParallel bounds the calls to the store that one batch has on its way.
const maxParallel = 32

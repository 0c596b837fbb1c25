package dedup

import (
	"context"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
)

// DeliverTogether runs fn once for all deliveries of a batch whose keys are free, and
// records its answer for each of them. acquired has their indices in ds, in order; fn is not
// called if there are none. The context is cancelled as soon as one claim is lost. The
// results are in the order of ds. Pass each key once: of two equal ones, one is busy.
//
// fn is called again, maybe at the same time, for messages that waited for their key, and
// with MaxAttempts for each message that may have killed its process before.
//
// A failure of several messages counts for none of them, because nobody knows whose it is.
// Deliver messages that come again one by one, or MaxAttempts never ends.
func (g *Guard) DeliverTogether(
	ctx context.Context, ds []Delivery, fn func(ctx context.Context, acquired []int) error,
) []Result {
	began := g.now()
	results := g.deliverTogether(ctx, ds, fn)
	g.follow(ctx, began, ds, results, func(ctx context.Context, i int) error { return fn(ctx, []int{i}) })
	return results
}

func (g *Guard) deliverTogether(
	ctx context.Context, ds []Delivery, fn func(ctx context.Context, acquired []int) error,
) []Result {
	results := make([]Result, len(ds))
	runs := g.acquire(ctx, ds)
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
	ending.Go(func() { g.finish(ctx, ds, ended, results) })
	if len(acquired) > 0 {
		g.together(ctx, acquired, fn)
		ending.Go(func() { g.finish(ctx, ds, acquired, results) })
	}
	for _, r := range alone {
		ending.Wait()
		if g.queue(ctx, r); r.act.Kind == protocol.Run {
			g.together(ctx, []*run{r}, fn)
		}
		ending.Go(func() { g.finish(ctx, ds, []*run{r}, results) })
	}
	return results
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
func (g *Guard) acquire(ctx context.Context, ds []Delivery) []*run {
	all, runs := make([]run, len(ds)), make([]*run, len(ds))
	outer := around(ctx)
	for i := range all {
		runs[i] = &all[i]
		runs[i].index = i
		g.prepare(ctx, outer, &ds[i], &runs[i].attempt, false)
	}
	claiming := wanting(runs, protocol.Claim)
	g.claimRuns(ctx, claiming)
	g.schedule.addAll(ctx, claiming)
	inParallel(claiming, []protocol.ActionKind{protocol.Claim, protocol.Verify}, func(r *run) {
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
	inParallel(runs, []protocol.ActionKind{protocol.Verify}, func(r *run) { g.verify(ctx, r) })
}

// finish records the ends of runs in one call, goes on alone with those that it does not
// end, and reports all into results, but for those that follow.
func (g *Guard) finish(ctx context.Context, ds []Delivery, runs []*run, results []Result) {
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
	inParallel(runs, ends, func(r *run) { g.settleAgain(ctx, r) })
	for _, r := range runs {
		g.suspects.leave(r)
	}
	g.redeem(runs...)
	for _, r := range runs {
		results[r.index] = Result(r.machine.Result)
		if r.machine.Result.Outcome == Deferred && ds[r.index].patience(r.machine.Result.Err) > 0 {
			results[r.index].Outcome = 0
		}
	}
	for _, r := range runs {
		if results[r.index].Outcome != 0 {
			g.report(ctx, &r.attempt)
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

// inParallel does what is to be done for the runs that want one of kinds, and waits.
func inParallel(runs []*run, kinds []protocol.ActionKind, do func(*run)) {
	waiting := wanting(runs, kinds...)
	if len(waiting) == 0 {
		return
	}
	var wg sync.WaitGroup
	slots := make(chan struct{}, maxParallel)
	for _, r := range waiting {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			do(r)
		})
	}
	wg.Wait()
}

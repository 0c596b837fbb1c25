package dedup

import (
	"context"
	"errors"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/breaker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
)

// waitForStore retries the claims of runs while the store is down, in turns that the circuit breaker grants. A run
// stops waiting when the store answers, its StoreWait is over, ctx ends, or StopWaiting is called. Each turn calls
// claim once for all waiting runs, then passes the runs that have stopped waiting to resume.
func (g *Guard) waitForStore(
	ctx context.Context, runs []*run, claim func(context.Context, []*run), resume func([]*run),
) {
	began := g.now()
	if g.breaker.Enter(len(runs)) {
		g.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: storeWaitBegins},
			"dedup: the store does not answer: messages wait for it", slog.Any("error", runs[0].machine.Result.Err))
	}
	for len(runs) > 0 {
		hasTurn := g.awaitTurn(ctx, runs)
		g.settle(ctx, withAction(runs, protocol.Abandon))
		claiming := withAction(runs, protocol.Claim)
		for _, r := range claiming {
			if r.action.NewOwner {
				r.owner = g.newOwner(r.message)
			}
		}
		claim(ctx, claiming)
		waiting, ended := withAction(runs, protocol.WaitForStore), make([]*run, 0, len(runs))
		for _, r := range runs {
			if r.action.Kind != protocol.WaitForStore {
				r.storeWaitTime = r.claimTime - (began - r.machine.Began)
				ended = append(ended, r)
			}
		}
		if hasTurn {
			g.breaker.Report(len(waiting) == 0)
		}
		if g.breaker.Leave(len(ended)) {
			g.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: storeWaitEnds},
				"dedup: no message waits for the store any more")
		}
		resume(ended)
		runs = waiting
	}
}

// awaitTurn waits for the circuit breaker, at most until the first run's StoreWait is over. It tells the state
// machines how the wait ended, and reports whether the breaker has granted a turn.
func (g *Guard) awaitTurn(ctx context.Context, runs []*run) bool {
	limit := protocol.Never
	for _, r := range runs {
		limit = min(limit, r.action.After)
	}
	err := g.breaker.Await(ctx, limit)
	in := protocol.Input{Kind: protocol.Resumed, Now: g.now(), Turn: err == nil}
	if !errors.Is(err, breaker.ErrTimeout) {
		in.Aborted = err
	}
	for _, r := range runs {
		r.action, r.claimTime = r.machine.Step(in), in.Now-r.machine.Began
	}
	return in.Turn
}

package dedup

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errSlowBatch = errors.New("dedup: the transaction of a batch took longer than Policy.Lease")

// deliverTransactions delivers the messages that have a transaction handler. Those with BatchTx first try to share a
// transaction. A message that is neither committed nor found done there loses no attempt. It then gets its own
// transaction, which handles failures, busy keys and outages.
func (b *batch) deliverTransactions(ctx context.Context, indices []int) {
	if !slices.ContainsFunc(indices, func(i int) bool { return b.deliveries[i].BatchTx }) {
		inParallel(indices, b.Parallel, func(i int) { b.deliverOne(ctx, i) })
		return
	}
	g := b.guard
	var sharing, single []*run
	for _, i := range indices {
		d := &b.deliveries[i]
		r := &run{index: i}
		if d.BatchTx && !d.Redelivered && !g.breaker.IsOpen() {
			r.tx = &transaction{handler: d.Tx}
			g.prepare(ctx, enclosing(ctx), d, &r.attempt)
		}
		if r.action.Kind == protocol.Claim && !g.answerLocally(ctx, &r.attempt) {
			sharing = append(sharing, r)
		} else {
			single = append(single, r)
		}
	}
	for len(sharing) > 1 {
		leftOut, refused := b.shareTransaction(ctx, sharing)
		single = append(single, refused...)
		if len(leftOut) == len(sharing) {
			break
		}
		sharing = leftOut
	}
	inParallel(append(sharing, single...), b.Parallel, func(r *run) {
		d := b.deliveries[r.index]
		d.observerCtx = r.observerCtx
		b.setResult(r.index, g.Deliver(ctx, d, nil))
	})
}

// shareTransaction runs the handlers in one transaction, and sets the results of the messages that are committed or
// were done before. It returns the other runs: leftOut can share another transaction, and single need their own.
func (b *batch) shareTransaction(ctx context.Context, runs []*run) (leftOut, single []*run) {
	g := b.guard
	txCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	x := &batchTx{guard: g, runs: runs, cancel: cancel, lease: store.MaxDuration}
	for _, r := range runs {
		x.lease = min(x.lease, b.deliveries[r.index].Policy.WithDefaults().Lease)
	}
	results, err := x.transact(txCtx)
	x.end(ctx, err)
	if err != nil {
		if len(x.started) > 0 && ctx.Err() == nil {
			x.logFailure(ctx, errors.Join(context.Cause(txCtx), cmp.Or(x.handlerError(err), err)))
		}
		return nil, x.withFailedLast()
	}
	for n, r := range runs {
		switch {
		case r.machine.Result.Attempt > 0: // Its handler or Verifier has run.
			r.action, _ = r.step(protocol.Input{Kind: protocol.Transacted, Now: g.now()})
		case results[n].State == store.Done:
			r.action, _ = r.step(protocol.Input{Kind: protocol.Claimed, Now: g.now(), ClaimResult: results[n]})
		case results[n].State == 0:
			leftOut = append(leftOut, r)
			continue
		default:
			single = append(single, r)
			continue
		}
		r.claimTime = cmp.Or(x.claimed, g.now()) - r.machine.Began
		b.setResult(r.index, g.reporter.report(ctx, &r.attempt))
	}
	return leftOut, single
}

// batchTx is one transaction that several runs share. Their handlers run one after the other.
type batchTx struct {
	guard  *Guard
	runs   []*run
	lease  time.Duration           // the time limit for all handlers together
	cancel context.CancelCauseFunc // rolls the transaction back

	claimed time.Duration // when the store granted the claims
	started []*run        // the runs that the store has called, in that order
	failure error         // the error of the last started run, or nil
}

// transact calls the store. It limits the claims to ClaimTimeout, and the rest of the transaction to the lease.
func (x *batchTx) transact(ctx context.Context) ([]store.ClaimResult, error) {
	g := x.guard
	requests := make([]store.TxRequest, len(x.runs))
	for n, r := range x.runs {
		requests[n] = r.txRequest()
	}
	timer := time.AfterFunc(g.options.ClaimTimeout, func() { x.cancel(nil) })
	defer func() { timer.Stop() }()
	results, err := g.transactor.TransactBatch(ctx, requests, func(ctx context.Context, tx *sql.Tx, n int) error {
		if len(x.started) == 0 {
			timer.Stop()
			timer = time.AfterFunc(x.lease, func() { x.cancel(errSlowBatch) })
			x.claimed = g.now()
		}
		x.started = append(x.started, x.runs[n])
		if err := g.runTx(ctx, x.runs[n], tx, 1); err != nil {
			x.failure = err
			return errRolledBack
		}
		return nil
	})
	if err == nil && (x.failure != nil || len(results) != len(requests)) {
		return nil, protocol.ErrNoResult
	}
	return results, err
}

// end tells the handlers how the transaction has ended, and cancels their contexts. err is the result of transact.
func (x *batchTx) end(ctx context.Context, err error) {
	for _, r := range x.started {
		x.guard.runTxHooks(ctx, r, x.handlerError(err), err)
		r.ctx.cancel(nil)
	}
	x.guard.scheduler.remove(x.started...)
}

// handlerError returns a handler's error if the result of transact says that the store has rolled back because of it.
func (x *batchTx) handlerError(err error) error {
	if errors.Is(err, errRolledBack) {
		return x.failure
	}
	return nil
}

// withFailedLast returns all runs, with the one that was started last at the end. That one has probably failed, and
// should not delay the others if it hangs again.
func (x *batchTx) withFailedLast() []*run {
	if len(x.started) == 0 {
		return x.runs
	}
	failed := x.started[len(x.started)-1]
	others := slices.DeleteFunc(x.runs, func(r *run) bool { return r == failed })
	return append(others, failed)
}

func (x *batchTx) logFailure(ctx context.Context, err error) {
	x.guard.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: batchTxFailed},
		"dedup: the transaction of a batch failed, so its messages run one by one: if this is frequent, turn BatchTx off",
		slog.String("key", x.started[len(x.started)-1].key.String()), slog.Any("error", err))
}

// observedContext is the context of a handler that runs again after the transaction of its batch has failed. It has the
// values, such as a span, that a RunObserver added for the first run, because a delivery is observed only once.
type observedContext struct {
	context.Context
	observed context.Context // made by context.WithoutCancel
}

func (c observedContext) Value(key any) any {
	if v := c.observed.Value(key); v != nil && key != (runKey{}) {
		return v
	}
	return c.Context.Value(key)
}

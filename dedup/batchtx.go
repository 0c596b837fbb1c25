package dedup

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/txcall"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/txend"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errSlowBatch = errors.New("dedup: the transaction of a batch took longer than Policy.Lease")

// deliverTransactions delivers the messages that have a transaction handler. With a TxBatchHandler they first try to
// share a transaction. A message that is neither committed nor found done there loses no attempt. It then gets its own
// transaction, which handles failures, busy keys and outages.
func (b *batch) deliverTransactions(ctx context.Context, indices []int) {
	if b.TxBatchHandler == nil {
		inParallel(indices, b.Parallel, func(i int) { b.deliverOne(ctx, i) })
		return
	}
	g := b.guard
	var sharing, single []*run
	for _, i := range indices {
		d := &b.deliveries[i]
		r := &run{index: i}
		if !d.Redelivered && !g.breaker.IsOpen() {
			r.tx = new(transaction)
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
	inParallel(append(sharing, single...), b.Parallel, func(r *run) { b.deliverOne(ctx, r.index) })
}

// shareTransaction calls the handler in one transaction, and sets the results of the messages that are committed or
// were done before. It returns the other runs: leftOut can share another transaction, and single need their own.
func (b *batch) shareTransaction(ctx context.Context, runs []*run) (leftOut, single []*run) {
	g := b.guard
	txCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	x := &batchTx{guard: g, handler: b.TxBatchHandler, runs: runs, cancel: cancel, lease: store.MaxDuration}
	for _, r := range runs {
		x.lease = min(x.lease, b.deliveries[r.index].Policy.WithDefaults().Lease)
	}
	results, err := x.transact(txCtx)
	x.end(ctx, err)
	if err != nil {
		x.logFailure(ctx, errors.Join(context.Cause(txCtx), err))
		return nil, runs
	}
	for n, r := range runs {
		switch {
		case r.machine.Result.Attempt > 0: // The handler has run for it.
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
		b.setResult(r.index, g.reporter.report(ctx, &r.attempt, b.deliveries[r.index].Pending))
	}
	return leftOut, single
}

// batchTx is one transaction that several runs share.
type batchTx struct {
	guard   *Guard
	handler func(context.Context, *sql.Tx, []int) error
	runs    []*run
	lease   time.Duration           // the time limit for the handler and the commit
	cancel  context.CancelCauseFunc // rolls the transaction back

	claimed time.Duration // when the store granted the claims
	started []*run        // the runs whose keys are new; the first one keeps the functions passed to AfterTx
	failure error         // the result of run
}

// transact calls the store. It limits the claims to claimTimeout, and the rest of the transaction to the lease.
func (x *batchTx) transact(ctx context.Context) ([]store.ClaimResult, error) {
	g := x.guard
	requests := make([]store.TxRequest, len(x.runs))
	for n, r := range x.runs {
		requests[n] = r.txRequest()
	}
	timer := time.AfterFunc(g.options.claimTimeout, func() { x.cancel(nil) })
	defer func() { timer.Stop() }()
	ctx = txcall.With(ctx, txcall.Info{Lease: x.lease})
	results, err := g.transactor.TransactBatch(ctx, requests, func(ctx context.Context, tx *sql.Tx, granted []int) error {
		timer.Stop()
		timer = time.AfterFunc(x.lease, func() { x.cancel(errSlowBatch) })
		x.failure = x.run(ctx, tx, granted)
		return x.failure
	})
	if err == nil && (x.failure != nil || len(results) != len(requests)) {
		return nil, protocol.ErrNoResult
	}
	return results, err
}

// run calls the handler for the runs at the given positions. It returns errRolledBack instead if one of them must not
// start, or needs its Verifier first because the store may have lost records.
func (x *batchTx) run(ctx context.Context, tx *sql.Tx, granted []int) error {
	g := x.guard
	x.claimed = g.now()
	for _, n := range granted {
		r := x.runs[n]
		g.startTx(ctx, r, 1)
		x.started = append(x.started, r)
		if r.action.Kind != protocol.Run {
			return errRolledBack
		}
	}
	batchCtx, indices := joinRuns(ctx, x.started)
	err := call(batchCtx, func(ctx context.Context) error { return x.handler(ctx, tx, indices) })
	took := g.now() - x.claimed
	for _, r := range x.started {
		r.runTime = took
	}
	return err
}

// end calls the functions passed to AfterTx, and cancels the handler's context. It logs each key if the handler has
// ended the transaction itself. err is the result of transact.
func (x *batchTx) end(ctx context.Context, err error) {
	if len(x.started) == 0 {
		return
	}
	x.guard.runTxHooks(ctx, x.started[0], x.failure, err)
	handlerEnd := txend.Find(err, x.failure)
	for _, r := range x.started {
		x.guard.reporter.logEndedTx(ctx, r.key, handlerEnd)
		r.ctx.cancel(nil)
	}
	x.guard.scheduler.remove(x.started...)
}

// logFailure warns if the transaction has failed after the handler was called, or if the store refuses batches. The
// messages' own transactions report outages and locked keys.
func (x *batchTx) logFailure(ctx context.Context, err error) {
	called := len(x.started) > 0 && x.failure != errRolledBack
	refused := store.ErrorClassOf(err) == store.NotRetryable
	if ctx.Err() == nil && (called || refused) {
		x.guard.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: batchTxFailed},
			"dedup: the transaction of a batch failed, so its messages run one by one: "+
				"if this is frequent, use Tx or SubscribeTx",
			slog.String("topic", x.runs[0].key.Topic), slog.Any("error", err))
	}
}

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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errSlowBatch = errors.New("dedup: batch transaction took longer than Policy.Lease")

// batchClaimTries is how many times a batch's claims may fail while the store is responding, before its messages run
// alone. A store may fail all claims because one key is locked, and that key must not hold up the others for long.
const batchClaimTries = 3

// deliverTransactions delivers the messages that have a transaction handler. With a TxBatchHandler they first try to
// share a transaction, and wait together for a connection or for the store. A message that is neither committed nor
// found done there loses no attempt. It then gets its own transaction, which handles failures and busy keys.
func (b *batch) deliverTransactions(ctx context.Context, indices []int) {
	if b.TxBatchHandler != nil {
		indices = (&sharedTransactions{batch: b}).deliver(ctx, indices)
	}
	inParallel(indices, b.Parallel, func(i int) { b.deliverOne(ctx, i) })
}

// sharedTransactions delivers the messages of a batch in as few transactions as the store allows.
type sharedTransactions struct {
	*batch
	alone        []int // the messages that need a transaction of their own
	failedClaims int   // how many times the claims failed while the store was responding
}

// deliver returns the indices of the messages that it has not delivered.
func (s *sharedTransactions) deliver(ctx context.Context, indices []int) (alone []int) {
	g := s.guard
	var runs []*run
	for _, i := range indices {
		d := &s.deliveries[i]
		r := &run{index: i}
		if !d.Redelivered {
			r.tx = new(transaction)
			g.prepare(ctx, enclosing(ctx), d, &r.attempt)
		}
		if r.action.Kind == protocol.Claim && !g.decideLocally(ctx, &r.attempt) {
			runs = append(runs, r)
		} else {
			s.runAlone(r)
		}
	}
	s.claim(ctx, runs)
	if waiting := withAction(runs, protocol.WaitForStore); len(waiting) > 0 {
		g.waitForStore(ctx, waiting, s.claim, func([]*run) {})
	}
	for _, r := range runs {
		if r.action.Kind == protocol.End && s.results[r.index].Outcome == 0 {
			s.endDeferred(ctx, r)
		}
	}
	slices.Sort(s.alone)
	return s.alone
}

// claim runs transactions until each run has ended, must run alone, or must wait for the store.
func (s *sharedTransactions) claim(ctx context.Context, runs []*run) {
	for len(runs) > 1 {
		sleep.For(ctx, runs[0].action.After)
		s.share(ctx, runs)
		runs = withAction(runs, protocol.Claim)
	}
	s.runAlone(runs...)
}

// share calls the handler in one transaction, and sets the results of the messages that are committed or were done
// before. The runs that can share another transaction keep the action Claim.
func (s *sharedTransactions) share(ctx context.Context, runs []*run) {
	g := s.guard
	x := &batchTx{guard: g, handler: s.TxBatchHandler, runs: runs, timer: g.timeClaim(ctx, &runs[0].attempt)}
	defer x.timer.stop()
	results, err := x.transact()
	x.end(ctx, err)
	switch {
	case err == nil && slices.ContainsFunc(results, func(v store.ClaimResult) bool { return v.State != 0 }):
		s.setResults(ctx, x, results)
	case err == nil, len(x.started) > 0, store.ErrorClassOf(err) == store.NotRetryable:
		x.logFailure(ctx, errors.Join(context.Cause(x.timer.ctx), err))
		s.runAlone(runs...)
	case x.timer.drained() || !g.storeResponds(ctx, runs[0].key):
		g.txRejected(ctx, x.timer, store.ClaimResult{}, err, runs...)
	default:
		s.failedClaims++
		if s.failedClaims >= batchClaimTries {
			s.runAlone(runs...)
		}
	}
}

// setResults applies the store's results after a commit.
func (s *sharedTransactions) setResults(ctx context.Context, x *batchTx, results []store.ClaimResult) {
	g := s.guard
	for n, r := range x.runs {
		switch {
		case r.machine.Result.Attempt > 0: // The handler has run for it.
			r.action = r.step(protocol.Input{Kind: protocol.Transacted, Now: g.now()})
		case results[n].State == store.Done:
			r.action = r.step(protocol.Input{Kind: protocol.Claimed, Now: g.now(), ClaimResult: results[n]})
		case results[n].State == 0: // The store skipped it.
			r.action.After = 0
			continue
		default:
			s.runAlone(r)
			continue
		}
		r.claimTime = cmp.Or(x.claimed, g.now()) - r.machine.Started
		s.setResult(r.index, g.reporter.report(ctx, &r.attempt, s.deliveries[r.index].Pending))
	}
}

// endDeferred reports a run that has stopped waiting for the store. If its delivery allows a longer wait, the message
// gets its own transaction instead.
func (s *sharedTransactions) endDeferred(ctx context.Context, r *run) {
	d := &s.deliveries[r.index]
	if d.waitLimit(r.machine.Result.Err) > 0 {
		s.runAlone(r)
		return
	}
	s.setResult(r.index, s.guard.reporter.report(ctx, &r.attempt, d.Pending))
}

// runAlone drops the runs, and leaves their messages to transactions of their own.
func (s *sharedTransactions) runAlone(runs ...*run) {
	for _, r := range runs {
		r.action = protocol.Action{}
		s.alone = append(s.alone, r.index)
	}
}

// storeResponds reports whether the store responds to a read, which never waits for a lock.
func (g *Guard) storeResponds(ctx context.Context, k Key) bool {
	call, done := g.deadlines.Limit(ctx)
	defer done()
	queries := []store.DoneQuery{{Key: k, Err: protocol.ErrNoResult}}
	g.store.LookUp(call, queries)
	return queries[0].Err == nil && ctx.Err() == nil
}

// batchTx is one transaction that several runs share.
type batchTx struct {
	guard   *Guard
	handler func(context.Context, *sql.Tx, []int) error
	runs    []*run
	timer   *txTimer

	claimed time.Duration // when the store granted the claims
	started []*run        // the runs whose keys are new; the first one keeps the functions passed to AfterTx
	failure error         // the result of run
}

// transact calls the store. It limits the handler and the commit to the shortest lease.
func (x *batchTx) transact() ([]store.ClaimResult, error) {
	requests := make([]store.TxRequest, len(x.runs))
	lease := store.MaxDuration
	for n, r := range x.runs {
		requests[n] = r.txRequest()
		lease = min(lease, r.lease)
	}
	stopLimit := func() bool { return false }
	defer func() { stopLimit() }()
	do := func(ctx context.Context, tx *sql.Tx, granted []int) error {
		if !x.timer.startHandler() {
			return context.DeadlineExceeded
		}
		stopLimit = time.AfterFunc(lease, func() { x.timer.cancel(errSlowBatch) }).Stop
		x.failure = x.run(ctx, tx, granted)
		return x.failure
	}
	results, err := x.guard.transactor.TransactBatch(x.timer.ctx, requests, do)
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

// end calls the functions passed to AfterTx, and cancels the handler's context. It logs each key if the handler ended
// the transaction itself. err is the result of transact.
func (x *batchTx) end(ctx context.Context, err error) {
	if len(x.started) == 0 {
		return
	}
	x.guard.runTxHooks(ctx, x.started[0], x.failure, err)
	handlerEnd := contract.FindTxEnd(err, x.failure)
	for _, r := range x.started {
		x.guard.reporter.logEndedTx(ctx, r.key, handlerEnd)
		r.ctx.cancel(nil)
	}
	x.guard.scheduler.remove(x.started...)
}

// logFailure warns if the transaction failed after the handler was called, or if the store rejects batches.
func (x *batchTx) logFailure(ctx context.Context, err error) {
	called := len(x.started) > 0 && !errors.Is(x.failure, errRolledBack)
	rejected := store.ErrorClassOf(err) == store.NotRetryable
	if ctx.Err() == nil && (called || rejected) {
		x.guard.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: batchTxFailed},
			"dedup: batch transaction failed, retrying each message separately; "+
				"if this happens often, use Tx or SubscribeTx",
			slog.String("topic", x.runs[0].key.Topic), slog.Any("error", err))
	}
}

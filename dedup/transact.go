package dedup

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrTxUnsupported means that the store does not implement [store.Transactor].
var ErrTxUnsupported = errors.New("dedup: store does not support transactions: use mysqlstore, pgstore or " +
	"sqlitestore (a store wrapper must implement store.Transactor)")

// errShadowTx rejects transactions in shadow mode. Shadow mode must run duplicates, but the record in the
// transaction would keep them out.
var errShadowTx = errors.New("dedup: shadow mode does not support transactions: use a plain handler or Enforce")

// errRolledBack tells the store to roll back a transaction whose handler was not called.
var errRolledBack = errors.New("dedup: nothing to commit")

// errMayBeDead rolls back the claim of an ordered message whose key was tried before. Its dead-letter record is read
// outside the transaction, because the store may have only one connection.
var errMayBeDead = errors.New("dedup: the message may be a dead letter")

type transaction struct {
	handler func(context.Context, *sql.Tx) error

	mu    sync.Mutex    // guards the fields below
	hooks []func(TxEnd) // the functions that the handler has passed to AfterTx
	ended bool
}

// Transacts reports whether the guard's store implements [store.Transactor], which DoTx and [Delivery].Tx require.
func (g ListenerGuard) Transacts() bool { return g.transactor != nil }

// DoTx runs fn in a transaction, unless the key is done or another consumer is processing it. fn's changes through tx
// are committed together with the record. The outcome Ran means that both were saved. Any other outcome means that this
// call saved neither, with one exception: if the commit response is lost, the outcome is Deferred and the next call
// determines what happened. The store must be a [store.Transactor].
//
// There is no lease: the record's row is locked while fn runs. Duplicates wait for that lock as long as the server
// allows, and are then deferred.
//
// If fn returns an error marked by [AlreadyDone], its changes are rolled back and the key is recorded as done.
// [AfterTx] tells fn how the transaction ended.
//
// A rollback leaves no trace of the attempt, so the Verifier is not called afterward. MaxAttempts counts errors, panics
// and rejected commits, but not crashes. Without MaxAttempts, [Permanent] does not block the key. DoTx treats
// RunUnprotected as RetryLater; listeners reject that setting for transaction handlers. [FencingToken] returns an
// error.
//
// fn must not end the transaction. If it does, the guarantees above may not hold, and an error is logged for the key.
// On MySQL, the guard can miss a transaction that a stored procedure ended, if a second failure masks it.
func (g *Guard) DoTx(
	ctx context.Context, k Key, p Policy, fn func(context.Context, *sql.Tx) error,
) (Outcome, error) {
	r := g.Deliver(ctx, Delivery{Key: k, Policy: p, Tx: fn}, nil)
	return r.Outcome, r.Err
}

// tryTx claims the key, runs the handler and marks the key as done, all in one database transaction.
func (g *Guard) tryTx(ctx context.Context, a *attempt, handler func(context.Context, *sql.Tx) error) *attempt {
	r := &run{attempt: *a, tx: &transaction{handler: handler}}
	for r.action.Kind == protocol.Claim {
		sleep.For(ctx, r.action.After)
		g.transact(ctx, r)
	}
	if r.action.Kind == protocol.WaitForStore {
		g.waitForStore(ctx, []*run{r}, func(ctx context.Context, runs []*run) {
			for _, r := range runs {
				g.transact(ctx, r)
			}
		}, func([]*run) {})
	}
	g.conclude(ctx, r)
	return &r.attempt
}

// transact runs one transaction: it claims the key and, if the claim is granted, runs the handler and commits.
func (g *Guard) transact(ctx context.Context, r *run) {
	if g.decideLocally(ctx, &r.attempt) {
		return
	}
	timer := g.timeClaim(ctx, &r.attempt)
	defer timer.stop()
	granted := false
	failure := error(nil)
	result, err := g.transactor.Transact(timer.ctx, r.txRequest(), func(ctx context.Context, tx *sql.Tx, n int) error {
		if !timer.startHandler() {
			return context.DeadlineExceeded
		}
		if r.ordered && n > 1 {
			return errMayBeDead
		}
		granted = true
		failure = g.runTx(ctx, r, tx, n)
		return failure
	})
	if err == nil || granted {
		g.logIfLocked(ctx, &r.attempt, !granted && result.State == store.Busy)
	}
	if errors.Is(err, errMayBeDead) {
		var dead bool
		dead, err = ListenerGuard{g}.IsDeadLetter(ctx, Delivery{Key: r.key, Message: r.message, Ordered: true})
		if !dead && err == nil {
			r.ordered = false
			r.owner = g.nextOwner(&r.attempt)
			g.transact(ctx, r)
			return
		}
		result = store.ClaimResult{State: store.DeadLettered}
	}
	if granted {
		end := contract.FindTxEnd(err, failure)
		g.reporter.logEndedTx(ctx, r.key, end)
		g.runTxHooks(ctx, r, failure, err)
		if errors.Is(end, contract.ErrCommitted) { // The key is done, so a redelivery would only be skipped.
			err = nil
		}
	}
	rolledBack := err != nil && store.ErrorClassOf(err) != store.MaybeApplied
	switch {
	case granted && failure != nil:
		if r.action.Kind == protocol.Complete { // a done record with the old owner ID would suggest a commit
			r.owner = g.nextOwner(&r.attempt)
		}
		return
	case granted && r.action.Kind == protocol.Run && rolledBack && errors.Is(ctx.Err(), context.DeadlineExceeded):
		r.runTime = 0 // handlerReturned adds it again.
		g.handlerReturned(r, fmt.Errorf("dedup: the handler ran past its context deadline: %w", err), false)
		return
	case granted:
		r.uncommitted = rolledBack && r.action.Kind == protocol.Run && ctx.Err() == nil
		r.action = r.step(protocol.Input{Kind: protocol.Transacted, Now: g.now(), Err: err})
		return
	case err == nil && result.State == store.Claimed:
		err = protocol.ErrNoResult // the store claims success without having called the handler
	}
	g.txRejected(ctx, timer, result, err, r)
}

// txRejected notifies runs that their transaction ended before the handler started.
func (g *Guard) txRejected(ctx context.Context, timer *txTimer, result store.ClaimResult, err error, runs ...*run) {
	in := protocol.Input{
		Kind: protocol.Claimed, Now: g.now(), ClaimResult: result, Err: err, Jitter: rand.Float64(),
		Aborted: ctx.Err(), StoreDown: err != nil && g.breaker.IsOpen(),
	}
	if err != nil && timer.drained() {
		in.Err = ErrDraining
		in.Aborted = ErrDraining
	}
	for _, r := range runs {
		if config := &r.machine.Config; config.StoreWait > 0 { // The wait for a connection does not count toward StoreWait.
			config.StoreWait += timer.queued
		}
		r.claimTime = in.Now - r.machine.Started
		r.action = r.machine.Step(in)
	}
}

func (r *run) txRequest() store.TxRequest {
	return store.TxRequest{
		Key: r.key, Owner: r.owner, Retention: r.machine.Config.Retention, Fingerprint: r.machine.Config.Fingerprint,
	}
}

// startTx notifies a run that a transaction has claimed its key, and starts its time limit.
func (g *Guard) startTx(ctx context.Context, r *run, number int) {
	now := g.now()
	r.action = r.machine.Step(protocol.Input{
		Kind: protocol.Claimed, Now: now, Sent: now, Aborted: ctx.Err(),
		LossSuspected: g.mayHaveLost(&r.machine.Config),
		ClaimResult:   store.ClaimResult{State: store.Claimed, Attempt: number},
	})
	r.claimTime = now - r.machine.Started
	g.scheduler.add(ctx, r)
}

// runTx runs the handler inside the transaction that has just claimed its key. The store commits if runTx returns
// nil, and rolls back otherwise.
func (g *Guard) runTx(ctx context.Context, r *run, tx *sql.Tx, number int) error {
	g.startTx(ctx, r, number)
	if r.action.Kind == protocol.Verify {
		g.verify(ctx, r)
	}
	if r.action.Kind == protocol.Complete { // the Verifier found the work done, so only the record is committed
		return nil
	}
	if r.action.Kind != protocol.Run {
		return errRolledBack
	}
	handler := func(ctx context.Context) error {
		pool.Stack() // The handler calls the database from a new goroutine.
		return r.tx.handler(ctx, tx)
	}
	if err := call(g.reporter.observeRun(r), handler); err != nil {
		g.handlerReturned(r, err, false)
		return err
	}
	r.runTime += g.now() - r.started
	return nil
}

var errNotInTx = errors.New("dedup: the context does not belong to an active transaction")

// TxEnd describes how a handler's transaction ended. The zero value is TxUnknown. If the handler ended the transaction
// itself, both TxCommitted and TxUnknown can mean that only some of its changes were saved.
type TxEnd uint8

// The ways a transaction can end.
const (
	TxUnknown    TxEnd = iota // the commit was not confirmed, so it may or may not have succeeded
	TxCommitted               // the handler's changes and the record are saved
	TxRolledBack              // neither is saved
)

var txEndNames = [...]string{"unknown", "committed", "rolled back"}

// String returns "unknown", "committed" or "rolled back".
func (e TxEnd) String() string {
	if int(e) < len(txEndNames) {
		return txEndNames[e]
	}
	return "invalid"
}

// AfterTx registers f to be called once, after the current handler's transaction ends. The delivery waits for f to
// return. A panic in f is logged and otherwise ignored. Functions are called in the order they were registered. If the
// process crashes, f is not called.
//
// AfterTx fails outside a transaction handler, or if the transaction has ended.
func AfterTx(ctx context.Context, f func(TxEnd)) error {
	c := enclosing(ctx)
	if c == nil || c.runs[0].tx == nil {
		return errNotInTx
	}
	r := c.runs[0]
	r.tx.mu.Lock()
	defer r.tx.mu.Unlock()
	if r.tx.ended {
		return errNotInTx
	}
	r.tx.hooks = append(r.tx.hooks, f)
	return nil
}

// runTxHooks calls the functions passed to AfterTx with the transaction's result.
func (g *Guard) runTxHooks(ctx context.Context, r *run, handlerErr, storeErr error) {
	end := TxUnknown
	switch own := contract.FindTxEnd(storeErr, handlerErr); {
	case errors.Is(own, contract.ErrCommitted):
		end = TxCommitted
	case errors.Is(own, contract.ErrUnknown):
		end = TxUnknown
	case handlerErr != nil:
		end = TxRolledBack
	case storeErr == nil:
		end = TxCommitted
	case store.ErrorClassOf(storeErr) == store.NotApplied:
		end = TxRolledBack
	}
	r.tx.mu.Lock()
	r.tx.ended = true
	r.tx.mu.Unlock()
	for _, hook := range r.tx.hooks {
		if err := call(ctx, func(context.Context) error { hook(end); return nil }); err != nil {
			g.logger.log(ctx, slog.LevelError, "dedup: a function passed to AfterTx panicked",
				slog.Any("error", err), slog.String("key", r.key.String()), slog.String("end", end.String()))
		}
	}
}

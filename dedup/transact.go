package dedup

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ErrTxUnsupported says that the store is no [store.Transactor].
var ErrTxUnsupported = errors.New("dedup: the store has no transactions: use mysqlstore or sqlitestore")

// errShadowTx refuses to run a transaction twice: the record, which is part of it,
// keeps copies out by itself.
var errShadowTx = errors.New("dedup: shadow mode has no transactions: use a callback without one, or Enforce")

// errRolledBack is what a transaction is rolled back with whose callback must not
// run, or has not run.
var errRolledBack = errors.New("dedup: nothing to commit")

// transaction is what a delivery runs whose record is committed with its effect.
type transaction struct {
	run *run // the attempt is part of it
	fn  func(context.Context, *sql.Tx) error

	mu    sync.Mutex    // guards what follows
	ends  []func(TxEnd) // who wants to know the end
	ended bool
}

// Transacts reports whether the store of g is a [store.Transactor], which DoTx
// and [Delivery].Tx need.
func (g *Guard) Transacts() bool { return g.transactor != nil }

// DoTx runs fn in a transaction, unless the key is done or another consumer is running
// it. The changes that fn makes through tx and the record are committed together. After the
// outcome Ran both are there, after Failed or Deferred neither is, even if the process or
// the database crashes. The store must be a [store.Transactor].
//
// Of the policy, only Retention, MaxConsumeTime, StoreWait, OnStoreDown and Verifier count. There is no
// lease: the record's row is locked while fn runs. Duplicates wait for the lock as long as
// the server allows, then they are deferred. A rollback leaves no attempt behind, so
// MaxAttempts is never reached and [Permanent] does not block the key. RunUnprotected works like
// RetryLater, and [FencingToken] returns an error.
//
// If fn returns an error marked by [AlreadyDone], its changes are rolled back and the key is
// recorded as done. [AfterTx] tells fn how the transaction ended.
func (g *Guard) DoTx(
	ctx context.Context, k store.Key, p Policy, fn func(context.Context, *sql.Tx) error,
) (Outcome, error) {
	r := g.deliverTx(ctx, &Delivery{Key: k, Policy: p, Tx: fn})
	return r.Outcome, r.Err
}

func (g *Guard) deliverTx(ctx context.Context, d *Delivery) Result {
	if g.transactor == nil {
		return g.reportUnclaimed(ctx, d, Result{Outcome: Deferred, Err: ErrTxUnsupported})
	}
	if d.Policy.Mode == Shadow {
		return g.reportUnclaimed(ctx, d, Result{Outcome: Deferred, Err: errShadowTx})
	}
	for {
		if r, again := g.tryTx(ctx, d); !again {
			return r
		}
	}
}

// tryTx is try for a delivery with a transaction.
func (g *Guard) tryTx(ctx context.Context, d *Delivery) (_ Result, again bool) {
	r := &run{tx: &transaction{fn: d.Tx}}
	r.tx.run = r
	g.prepare(ctx, around(ctx), d, &r.attempt, true)
	for r.act.Kind == protocol.Claim {
		pause(ctx, r.act.After)
		g.transact(ctx, r)
	}
	if r.act.Kind == protocol.Hold {
		g.waitOut(ctx, []*run{r}, func(ctx context.Context, runs []*run) {
			for _, r := range runs {
				g.transact(ctx, r)
			}
		}, func([]*run) {})
	}
	g.conclude(ctx, r)
	return g.ended(ctx, d, &r.attempt)
}

// transact makes one try of a delivery with a transaction: its claim, and if that
// is granted its callback and its end. Until the callback begins it takes no
// longer than ClaimTimeout: the claim may wait for a row.
func (g *Guard) transact(ctx context.Context, r *run) {
	if g.barred(ctx, &r.attempt) {
		return
	}
	patient, cancel := context.WithCancel(ctx)
	defer cancel()
	patience := time.AfterFunc(g.options.ClaimTimeout, cancel)
	defer patience.Stop()
	begun, failure := false, error(nil)
	request := store.TxRequest{Key: r.key, Owner: r.token, Retention: r.machine.Terms.Retention}
	verdict, err := g.transactor.Transact(patient, request,
		func(ctx context.Context, tx *sql.Tx, number int) error {
			if !patience.Stop() {
				return context.DeadlineExceeded
			}
			begun = true
			failure = g.runTx(ctx, r, tx, number)
			return failure
		})
	if begun {
		g.tellEnd(ctx, r.tx, failure, err)
	}
	switch {
	case begun && failure != nil:
		if r.act.Kind == protocol.Complete { // what is recorded then is not this transaction
			g.newToken(&r.attempt)
		}
		return
	case begun:
		r.act, _ = r.step(protocol.Input{Kind: protocol.Transacted, Now: g.now(), Err: err})
		return
	case err == nil && verdict.State == store.Claimed:
		err = protocol.ErrNoVerdict // what did not run cannot be committed
	}
	now := g.now()
	r.claimTime = now - r.machine.Began
	r.act = r.machine.Step(protocol.Input{
		Kind: protocol.Claimed, Now: now, Verdict: verdict, Err: err, Jitter: jitter(err),
		Aborted: ctx.Err(), Down: err != nil && g.circuit.isDown(),
	})
}

// runTx runs the callback of a claim that has just been granted. An error rolls the
// transaction back, and the machine of r says what to do then. Without one the
// transaction decides.
func (g *Guard) runTx(ctx context.Context, r *run, tx *sql.Tx, number int) error {
	now := g.now()
	r.act = r.machine.Step(protocol.Input{
		Kind: protocol.Claimed, Now: now, Sent: now, Verdict: store.ClaimResult{State: store.Claimed, Attempt: number},
		Aborted: ctx.Err(), Doubted: g.doubted(&r.machine.Terms),
	})
	r.claimTime = now - r.machine.Began
	if r.granted() {
		g.hold(ctx, r)
	}
	switch r.act.Kind {
	case protocol.Complete: // the Verifier has found the effect: the record alone is committed
		return nil
	case protocol.Run:
	default:
		return errRolledBack
	}
	if err := call(g.announce(r), func(ctx context.Context) error { return r.tx.fn(ctx, tx) }); err != nil {
		g.returned(r, err, endingOf(err))
		return err
	}
	r.runTime += g.now() - r.started
	return nil
}

// errNotInTx says that a context does not belong to a callback in a transaction, or
// that the transaction has ended.
var errNotInTx = errors.New("dedup: the context belongs to no running transaction")

// TxEnd is how the transaction of a callback ended. The zero TxEnd is TxUnknown.
type TxEnd uint8

// The ends of a transaction.
const (
	TxUnknown    TxEnd = iota // cannot tell yet: look at the record when the store answers again
	TxCommitted               // the callback's changes and the record are saved
	TxRolledBack              // neither is saved
)

var txEndNames = [...]string{"unknown", "committed", "rolled back"}

// String is the end in words.
func (e TxEnd) String() string {
	if int(e) < len(txEndNames) {
		return txEndNames[e]
	}
	return "invalid"
}

// AfterTx calls f once when the transaction of the current callback has ended. The delivery
// waits for f; a panic of f is logged and changes nothing. Several functions are called in
// the order of the calls of AfterTx. If the process dies, f is not called.
//
// Use the returned token to find out later how the transaction ended: it is committed if
// the record is done by this token, and only then. A key that [AlreadyDone] completes has
// another token. Outside a callback of [Guard.DoTx] the error is [errNotInTx].
func AfterTx(ctx context.Context, f func(TxEnd)) (store.Owner, error) {
	r := only(ctx)
	if r == nil || r.tx == nil || !r.tx.after(f) {
		return store.Owner{}, errNotInTx
	}
	return r.token, nil
}

// after adds f, unless the transaction has ended.
func (t *transaction) after(f func(TxEnd)) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ended {
		return false
	}
	t.ends = append(t.ends, f)
	return true
}

func (t *transaction) end() []func(TxEnd) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	return t.ends
}

// tellEnd tells those who wait for it how the transaction ended. failure is the
// error of the callback, err what the store made of the transaction.
func (g *Guard) tellEnd(ctx context.Context, t *transaction, failure, err error) {
	end := TxUnknown
	switch {
	case failure != nil:
		end = TxRolledBack
	case err == nil:
		end = TxCommitted
	case store.ErrorClassOf(err) == store.NotApplied:
		end = TxRolledBack
	}
	for _, f := range t.end() {
		if err := call(ctx, func(context.Context) error { f(end); return nil }); err != nil {
			g.log(ctx, slog.LevelError, func() (string, []slog.Attr) {
				return "dedup: a function passed to AfterTx panicked", []slog.Attr{
					slog.Any("error", err), slog.String("key", t.run.key.String()), slog.String("end", end.String()),
				}
			})
		}
	}
}

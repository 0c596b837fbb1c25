package listenertest

import (
	"context"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// errDown is what a process that has died gets from its store, and a complete that
// is refused. The listener repeats nothing that fails like this, so nothing waits.
var errDown = fmt.Errorf("listenertest: %w: nothing reaches the store", store.ErrInvalid)

// records are a store as one process sees it: faults happen here, a dead process
// does not get through, and what it has claimed is known.
type records struct {
	store.Store
	process *process
}

// Unwrap lets the listener find out what else the store can do.
func (y records) Unwrap() store.Store { return y.Store }

// Instant has the listener record every success before it acknowledges the message, so that
// a run is the same each time.
func (records) Instant() {}

func (y records) Claim(ctx context.Context, claims []store.Claim) {
	if fault := y.claim(ctx, claims); fault != nil {
		for i := range claims {
			claims[i].Result, claims[i].Err = store.ClaimResult{}, fault
		}
	}
}

// claim is a place of faults if it grants something.
func (y records) claim(ctx context.Context, claims []store.Claim) error {
	if y.process.crashed() {
		return errDown
	}
	y.Store.Claim(ctx, claims)
	if !y.granted(claims) {
		return nil
	}
	return y.afterwards(ctx, claim, y.process.run.reach(place{step: claim}))
}

func (y records) Settle(ctx context.Context, settlements []store.Settlement) {
	if fault := y.settle(ctx, settlements); fault != nil {
		for i := range settlements {
			settlements[i].Result, settlements[i].Err = 0, fault
		}
	}
}

// settle is a place of faults if it completes something.
func (y records) settle(ctx context.Context, settlements []store.Settlement) error {
	if y.process.crashed() {
		return errDown
	}
	if !slices.ContainsFunc(settlements, func(s store.Settlement) bool { return s.End == store.Complete }) {
		y.Store.Settle(ctx, settlements)
		return nil
	}
	r := y.process.run
	t, fault := r.turnOf(ctx), r.reach(place{step: complete})
	switch fault {
	case CrashBefore:
		t.die()
		return errDown
	case Refused:
		t.note("complete refused")
		r.unrecorded = true
		return errDown
	case LeaseLost:
		r.overtake(ctx, t, false)
	}
	y.Store.Settle(ctx, settlements)
	return y.afterwards(ctx, complete, fault)
}

func (y records) Renew(ctx context.Context, renewals []store.Renewal) {
	if !y.process.crashed() {
		y.Store.Renew(ctx, renewals)
		return
	}
	for i := range renewals {
		renewals[i].Err = errDown
	}
}

func (y records) FencingToken(ctx context.Context, k store.Key, t store.Owner) (int64, error) {
	if y.process.crashed() {
		return 0, errDown
	}
	return y.Store.FencingToken(ctx, k, t)
}

// afterwards is what becomes of the reply of a call that has been applied.
func (y records) afterwards(ctx context.Context, op string, fault Fault) error {
	t := y.process.run.turnOf(ctx)
	switch fault {
	case CrashAfter:
		t.die()
		return errDown
	case ReplyLost:
		t.note("reply lost")
		return &store.Error{Driver: "listenertest", Op: op, Class: store.MaybeApplied, Err: ErrReplyLost}
	}
	return nil
}

// granted notes the claims that were granted, and reports whether there are any.
func (y records) granted(claims []store.Claim) (granted bool) {
	y.process.run.mu.Lock()
	defer y.process.run.mu.Unlock()
	for _, c := range claims {
		if c.Err == nil && c.Result.State == store.Claimed {
			y.process.claims = append(y.process.claims, c)
			granted = true
		}
	}
	return granted
}

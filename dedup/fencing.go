package dedup

import (
	"context"
	"errors"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errNoFencingToken = errors.New("dedup: FencingToken requires a single-message handler that holds a claim")

// fencing caches the fencing token of a run.
type fencing struct {
	mu    sync.Mutex // held while the token is fetched from the store
	token int64      // 0 until it is fetched
}

// FencingToken returns a number that increases each time a handler runs for the key. Send it with your writes and have
// your database reject lower tokens, which come from an earlier run that was paused or disconnected. All calls in one
// run return the same number. It is safe for concurrent use.
//
// If the claim is lost, FencingToken fails with [store.ErrNotOwner]. It also fails outside a single-key handler, in a
// transaction, and in a run without a claim.
func FencingToken(ctx context.Context) (int64, error) {
	r := currentRun(ctx)
	if r == nil || !r.hasClaim {
		return 0, errNoFencingToken
	}
	f := &r.fencing
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.token != 0 {
		return f.token, nil
	}
	call, done := r.guard.deadlines.Limit(ctx)
	defer done()
	token, err := r.guard.store.FencingToken(call, r.key, r.owner)
	if err != nil {
		return 0, err
	}
	if errors.Is(context.Cause(&r.ctx), ErrLeaseLost) {
		return 0, store.ErrNotOwner // The store can disagree, if a delayed copy of the claim has been granted again.
	}
	f.token = token
	return token, nil
}

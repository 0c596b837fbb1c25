package dedup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The shortest and the longest pause before a delivery that waits tries again. After each
// one in vain the pause for a busy key is doubled.
const (
	firstPause = 10 * time.Millisecond
	lastPause  = 5 * time.Second
)

// waiters are the deliveries that wait for their keys. Between two tries they hold nothing.
// One for each key asks the store; the others try again when that one has ended.
type waiters struct {
	size atomic.Int32

	mu   sync.Mutex
	keys map[store.Key]*waited // guarded by mu
}

// waited is a key that some wait for.
type waited struct {
	ended chan struct{} // closed when the key ends in this process
	by    int           // how many wait
	asked bool          // one of them asks the store
}

// enter returns what k is waited for by, and whether the caller is the one who asks.
func (w *waiters) enter(k *store.Key) (on *waited, asks bool) {
	w.size.Add(1)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.keys == nil {
		w.keys = map[store.Key]*waited{}
	}
	if on = w.keys[*k]; on == nil {
		on = &waited{ended: make(chan struct{})}
		w.keys[*k] = on
	}
	on.by++
	asks, on.asked = !on.asked, true
	return on, asks
}

// leave ends what enter began.
func (w *waiters) leave(k *store.Key, on *waited, asks bool) {
	w.size.Add(-1)
	w.mu.Lock()
	defer w.mu.Unlock()
	on.asked = on.asked && !asks
	if on.by--; on.by == 0 && w.keys[*k] == on {
		delete(w.keys, *k)
	}
}

// tell wakes those who wait for k.
func (w *waiters) tell(k *store.Key) {
	if w.size.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if on := w.keys[*k]; on != nil {
		close(on.ended)
		delete(w.keys, *k)
	}
}

// ended reports an attempt of d, unless d waits for its key: then again says to try once
// more, after a pause.
func (g *Guard) ended(ctx context.Context, d *Delivery, a *attempt) (r Result, again bool) {
	if a.machine.Result.Outcome == Deferred {
		if d.tries == 0 && d.began == 0 {
			d.began = cmp.Or(a.machine.Began, g.now())
		}
		d.graceEnds = 0
		if a.machine.Result.Err == protocol.ErrGrace {
			d.graceEnds = a.machine.GraceEnds
		}
		if g.await(ctx, d, &a.machine.Result) {
			return Result{}, true
		}
	}
	a.waitTime = d.waited
	return g.report(ctx, a), false
}

// await waits for the next try of a delivery that was deferred. It returns false if that
// must not wait, or not any longer.
func (g *Guard) await(ctx context.Context, d *Delivery, r *protocol.Result) bool {
	limit := d.patience(r.Err)
	if limit == 0 || ctx.Err() != nil {
		return false
	}
	left := limit - d.since(g.now())
	if left <= 0 {
		if d.MaxWait > 0 {
			r.Err = fmt.Errorf("%w: %w", ErrExhausted, r.Err)
		}
		return false
	}
	on, asks := g.waiters.enter(&d.Key)
	defer g.waiters.leave(&d.Key, on, asks)
	wait := lastPause
	if asks && errors.Is(r.Err, ErrBusy) {
		wait = min(firstPause<<min(d.tries, 9), max(r.RetryAfter, firstPause), lastPause)
	}
	if r.Err == protocol.ErrGrace {
		wait = min(wait, probePause)
	}
	began := g.now()
	next := time.NewTimer(min(wait, left))
	defer next.Stop()
	var over error
	select {
	case <-next.C:
	case <-on.ended:
	case <-ctx.Done():
		over = ctx.Err()
	case <-g.draining:
		over = ErrDraining
	}
	d.tries++
	d.waited += g.now() - began
	if over != nil {
		r.Err = fmt.Errorf("%w: %w", over, r.Err)
	}
	return over == nil
}

// since is how long ago the first attempt began, 0 if there was none.
func (d *Delivery) since(now time.Duration) time.Duration {
	if d.began == 0 && d.tries == 0 {
		return 0
	}
	return now - d.began
}

// patience is how long d may wait when it was deferred because of err; 0: not at all.
func (d *Delivery) patience(err error) time.Duration {
	for _, lasting := range []error{ErrDeadLettered, ErrCorrupt, ErrNested, ErrDraining, store.ErrInvalid} {
		if errors.Is(err, lasting) {
			return 0
		}
	}
	if err == protocol.ErrGrace { // the machine ends this wait
		return protocol.Never
	}
	if errors.Is(err, ErrBusy) {
		return max(d.MaxWait, d.Policy.BusyWait)
	}
	return d.MaxWait
}

// deliverWaiting delivers the messages of a batch that wait for their keys, each by itself and with up to
// limit handlers at once. The rest of the batch has ended by now, so no claim is held during the wait.
func (b *batch) deliverWaiting(ctx context.Context, began time.Duration, indices []int, limit int) {
	if !slices.ContainsFunc(indices, func(i int) bool { return b.results[i].Outcome == 0 }) {
		return
	}
	var waiting sync.WaitGroup
	slots := make(chan struct{}, limit)
	for _, i := range indices {
		if b.results[i].Outcome != 0 {
			continue
		}
		waiting.Go(func() {
			d, r := b.deliveries[i], protocol.Result(b.results[i])
			d.began, r.Outcome = began, Deferred
			if !b.guard.await(ctx, &d, &r) {
				b.setResult(i, b.guard.reportUnclaimed(ctx, &d, Result(r)))
				return
			}
			b.setResult(i, b.guard.Deliver(ctx, d, func(ctx context.Context) error {
				slots <- struct{}{}
				defer func() { <-slots }()
				return b.handle(ctx, i)
			}))
		})
	}
	waiting.Wait()
}

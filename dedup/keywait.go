package dedup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/breaker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A delivery that waits for a busy key polls the store after minPoll. The pause doubles each time, up to maxPoll.
const (
	minPoll = 10 * time.Millisecond
	maxPoll = 5 * time.Second
)

// keyWait is the state that a delivery keeps between its attempts while it waits for its key.
type keyWait struct {
	began     time.Duration // when the first attempt began
	total     time.Duration // the time spent in pauses so far
	pauses    int
	graceEnds time.Duration // the latest time to take over an expired claim; 0 if the delivery waits for none
}

// elapsed returns the time since the delivery's first attempt began, or 0 if no attempt was deferred yet.
func (w *keyWait) elapsed(now time.Duration) time.Duration {
	if w.began == 0 && w.pauses == 0 {
		return 0
	}
	return now - w.began
}

// waitForKey pauses a deferred delivery, and reports whether it should be attempted again. If the delivery has
// waited in vain, the reason is added to the error in the state machine's result.
func (g *Guard) waitForKey(ctx context.Context, d *Delivery, m *protocol.Machine) (retry bool) {
	wait, r := &d.wait, &m.Result
	limit := d.waitLimit(r.Err)
	if limit == 0 || ctx.Err() != nil {
		return false
	}
	now := g.now()
	if wait.began == 0 && wait.pauses == 0 {
		wait.began = cmp.Or(m.Began, now)
	}
	left := min(maxPoll, limit-wait.elapsed(now))
	if left <= 0 {
		if d.MaxWait > 0 {
			r.Err = fmt.Errorf("%w: %w", ErrExhausted, r.Err)
		}
		return false
	}
	poll := maxPoll
	if errors.Is(r.Err, ErrBusy) {
		poll = min(minPoll<<min(wait.pauses, 9), max(r.RetryAfter, minPoll))
	}
	wait.graceEnds = 0
	if r.Err == protocol.ErrGrace {
		wait.graceEnds, left = m.GraceEnds, min(left, breaker.MaxPause)
	}
	err := g.waiters.Wait(ctx, &d.Key, poll, left)
	wait.pauses++
	wait.total += g.now() - now
	if err != nil {
		r.Err = fmt.Errorf("%w: %w", err, r.Err)
	}
	return err == nil
}

// permanentRefusals are the reasons for deferring a delivery that no amount of waiting removes.
var permanentRefusals = []error{
	ErrDeadLettered, ErrCorrupt, ErrNested, ErrDraining, ErrTxUnsupported, errShadowTx, store.ErrInvalid,
}

// waitLimit returns how long the delivery may wait in total after it was deferred with err; 0 means not at all.
func (d *Delivery) waitLimit(err error) time.Duration {
	permanent := slices.ContainsFunc(permanentRefusals, func(reason error) bool { return errors.Is(err, reason) })
	switch {
	case d.Err != nil, permanent:
		return 0
	case err == protocol.ErrGrace: // the state machine takes the key over when the grace period ends
		return protocol.Never
	case errors.Is(err, ErrBusy):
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
			d, m := b.deliveries[i], protocol.Machine{Result: protocol.Result(b.results[i]), Began: began}
			m.Result.Outcome = Deferred
			if !b.guard.waitForKey(ctx, &d, &m) {
				b.setResult(i, b.guard.reportUnclaimed(ctx, &d, Result(m.Result)))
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

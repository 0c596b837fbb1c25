package dedup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/breaker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// A delivery that waits for a busy key polls the store after minPoll. The delay doubles each time, up to maxPoll.
const (
	minPoll = 10 * time.Millisecond
	maxPoll = 5 * time.Second
)

// keyWait tracks how long and how often a delivery has waited for its key to become free.
type keyWait struct {
	start     time.Duration // when the first attempt started
	total     time.Duration // the time spent in delays so far
	delays    int
	graceEnds time.Duration // the latest time to take over an expired claim; 0 if the delivery waits for none
}

// elapsed returns the time since the delivery's first attempt started, or 0 if it has not had to wait yet.
func (w *keyWait) elapsed(now time.Duration) time.Duration {
	if w.start == 0 && w.delays == 0 {
		return 0
	}
	return now - w.start
}

// waitForKey delays a delivery that could not run, usually because its key is busy, and reports whether to try
// again. If the wait times out or is interrupted, it adds the reason to the error in m.Result.
func (g *Guard) waitForKey(ctx context.Context, d *Delivery, m *protocol.Machine) (runAgain bool) {
	wait := &d.wait
	r := &m.Result
	limit := d.waitLimit(r.Err)
	if limit == 0 || ctx.Err() != nil {
		return false
	}
	now := g.now()
	if wait.start == 0 && wait.delays == 0 {
		wait.start = cmp.Or(m.Started, now)
	}
	left := min(maxPoll, limit-wait.elapsed(now))
	if left <= 0 {
		r.Err = d.waitTimedOut(r.Err)
		return false
	}
	poll := maxPoll
	if errors.Is(r.Err, ErrBusy) {
		poll = min(retry.Backoff(wait.delays, minPoll, maxPoll), max(r.RetryAfter, minPoll))
	}
	wait.graceEnds = 0
	if inGracePeriod(r.Err) {
		wait.graceEnds = m.GraceEnds
		left = min(left, breaker.MaxDelay)
	}
	err := g.waiters.Wait(ctx, &d.Key, poll, left)
	var minDelay time.Duration
	if r.Attempt > 0 { // The handler or the Verifier may have been called.
		minDelay = retry.FailureDelay
	}
	for end := now + min(minDelay, left); err == nil && g.now() < end; {
		err = g.waiters.Wait(ctx, &d.Key, poll, end-g.now())
	}
	wait.delays++
	wait.total += g.now() - now
	switch {
	case err != nil:
		r.Err = fmt.Errorf("%w: %w", err, r.Err)
	case left < minDelay:
		r.Err = d.waitTimedOut(r.Err)
	default:
		return true
	}
	return false
}

// inGracePeriod reports whether err says that the delivery is waiting to take over an expired claim.
func inGracePeriod(err error) bool {
	return err == protocol.ErrGrace //nolint:errorlint // A wrapped error comes from a delivery inside the handler.
}

// waitTimedOut returns the error of a delivery that has no time left to wait after err.
func (d *Delivery) waitTimedOut(err error) error {
	if d.MaxWait > 0 && !inGracePeriod(err) {
		return fmt.Errorf("%w: %w", ErrExhausted, err)
	}
	return err
}

// permanentErrors are the errors that keep a delivery from running however long it waits.
var permanentErrors = []error{
	ErrDeadLettered, ErrConflict, ErrCorrupt, ErrNested, ErrDraining, ErrTxUnsupported, errShadowTx, store.ErrInvalid,
}

// waitLimit returns how long in total the delivery may wait and retry after err kept it from running; 0: no wait.
func (d *Delivery) waitLimit(err error) time.Duration {
	permanent := slices.ContainsFunc(permanentErrors, func(reason error) bool { return errors.Is(err, reason) })
	switch {
	case d.Err != nil, permanent, hasMark[notStarted](err):
		return 0
	case d.MaxWait == 0 && inGracePeriod(err): // The state machine ends this wait with a takeover.
		return protocol.Never
	case errors.Is(err, ErrBusy):
		return max(d.MaxWait, d.Policy.BusyWait)
	}
	return d.MaxWait
}

// deliverWaiting waits for the busy keys of a batch and delivers each of those messages separately, with up to limit
// concurrent handlers. It runs after the rest of the batch, so no claim is held during the wait.
func (b *batch) deliverWaiting(ctx context.Context, start time.Duration, indices []int, limit int) {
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
			d := b.deliveries[i]
			m := protocol.Machine{Result: protocolResult(&b.results[i]), Started: start}
			m.Result.Outcome = protocol.Deferred
			if !b.guard.waitForKey(ctx, &d, &m) {
				b.setResult(i, b.guard.reporter.reportUnclaimed(ctx, &d, publicResult(&m.Result)))
				return
			}
			handler := func(ctx context.Context) error { return b.handle(ctx, i) }
			b.setResult(i, b.guard.deliver(ctx, d, handler, slots))
		})
	}
	waiting.Wait()
}

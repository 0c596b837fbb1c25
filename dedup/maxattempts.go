package dedup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/deadline"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/protocol"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// isolation runs the handlers of messages that are suspected of crashing their process one at a time. The next
// one starts when the result of the previous one is recorded, so a crash is blamed on the right message.
type isolation struct {
	mu      sync.Mutex    // guards the fields below
	running *run          // the run whose turn it is, or nil
	free    chan struct{} // closed when the current turn ends
}

// enter waits until no other isolated handler runs. An error means that the run's handler must not start.
func (s *isolation) enter(ctx context.Context, r *run, draining <-chan struct{}) error {
	for {
		s.mu.Lock()
		if s.running == nil {
			s.running = r
			s.free = make(chan struct{})
			s.mu.Unlock()
			return nil
		}
		other := s.running
		free := s.free
		s.mu.Unlock()
		if enclosing(ctx).contains(func(outer *run) bool { return outer == other }) {
			return nil // the isolated handler itself made this delivery, so waiting for it would deadlock
		}
		select {
		case <-free:
		case <-draining:
			return ErrDraining
		case <-r.ctx.Done():
			return context.Cause(&r.ctx)
		}
	}
}

// leave ends the turn of a handler that is suspected of crashing the process. Such handlers run one at a time.
func (s *isolation) leave(r *run) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == r {
		s.running = nil
		close(s.free)
	}
}

// attemptLimiter enforces Policy.MaxAttempts. It counts the runs of each message in the store, and isolates the
// messages that are suspected of crashing their process.
type attemptLimiter struct {
	clock
	store        store.Store
	deadlines    *deadline.Limiter
	countTimeout time.Duration // for counting a failed transaction
	owners       *ownerIDs
	deadLetters  deadLetters
	draining     <-chan struct{}
	isolation    isolation
}

// start checks that the claim still holds just before the handler starts, and counts the run toward MaxAttempts if
// needed. A crash suspect that must wait is not counted yet: another handler may crash the process first.
func (l *attemptLimiter) start(ctx context.Context, r *run) {
	if r.action.Kind != protocol.Run {
		return
	}
	l.checkAndCount(ctx, r, nil, false)
	if r.action.Kind == protocol.Isolate && !r.counter.IsZero() && l.uncountRun(ctx, r) {
		r.counter = store.Owner{}
	}
}

// isolate makes a message suspected of crashing the process wait until no other suspect runs, then rechecks its
// claim and counts the run toward MaxAttempts. It does nothing for other messages.
func (l *attemptLimiter) isolate(ctx context.Context, r *run) {
	if r.action.Kind != protocol.Isolate {
		return
	}
	r.isolated = true
	err := l.isolation.enter(ctx, r, l.draining)
	l.checkAndCount(ctx, r, err, err == nil)
}

// checkAndCount asks the state machine whether the handler may start, and counts the run toward MaxAttempts if
// needed. aborted is a reason not to start, or nil. hasTurn says that no other crash suspect is running.
func (l *attemptLimiter) checkAndCount(ctx context.Context, r *run, aborted error, hasTurn bool) {
	r.started = l.now()
	r.action = r.step(protocol.Input{
		Kind: protocol.StartRun, Now: r.started, Turn: hasTurn, Aborted: cmp.Or(aborted, ctx.Err()),
	})
	for r.action.Kind == protocol.CountRun {
		sleep.For(&r.ctx, r.action.After)
		l.countRun(ctx, r, hasTurn)
	}
}

// countRun counts a run toward MaxAttempts. The counter is an extra store record per message, and claiming it adds
// one. Retries reuse the owner ID, so the store counts them only once.
func (l *attemptLimiter) countRun(ctx context.Context, r *run, hasTurn bool) {
	if r.counter.IsZero() {
		r.counter = store.NewOwner()
	}
	call, done := l.deadlines.Limit(ctx)
	defer done()
	result, err := contract.Single(l.store).Claim(call, store.Claim{
		Key: r.key.OfMessage(r.message), Owner: r.counter, Lease: settings.MinDuration,
		AttemptRetention: r.machine.Config.AttemptRetention, Err: protocol.ErrNoResult,
	})
	if errors.Is(err, store.ErrNotOwner) { // an earlier undo was applied although it failed, so this owner ID is spent
		r.counter = store.Owner{}
	}
	r.started = l.now()
	r.action = r.step(protocol.Input{
		Kind: protocol.RunCounted, Now: r.started, Turn: hasTurn, ClaimResult: result, Err: err,
		Jitter: rand.Float64(), Aborted: ctx.Err(),
	})
}

// uncountRun removes a run from the message's attempt count, and reports whether the store has confirmed that.
func (l *attemptLimiter) uncountRun(ctx context.Context, r *run) bool {
	call, done := l.deadlines.Limit(context.WithoutCancel(ctx))
	defer done()
	release := []store.Settlement{{
		Key: r.key.OfMessage(r.message), Owner: r.counter, End: store.Release, Err: protocol.ErrNoResult,
	}}
	l.store.Settle(call, release)
	return release[0].Err == nil
}

// limitTxAttempts counts the failure of a transaction handler after its rollback. If the message has no attempt left,
// it makes the error permanent and blocks the message.
func (l *attemptLimiter) limitTxAttempts(ctx context.Context, a *attempt, maxAttempts int) {
	result := &a.machine.Result
	uncommitted := a.uncommitted && !contract.IsProbe(ctx, a.key)
	counts := uncommitted || (result.Outcome == protocol.Failed && a.machine.CountsAsAttempt())
	if maxAttempts == 0 || !counts {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.countTimeout)
	defer cancel()
	// If the store does not respond, the count is 0, because the outage has then probably caused the failure.
	count, _ := contract.Single(l.store).Increment(ctx, a.key.OfMessage(a.message), a.machine.Config.AttemptRetention)
	if count >= maxAttempts && !IsPermanent(result.Err) {
		result.Outcome = protocol.Failed
		result.Err = Permanent(fmt.Errorf("%w: %w", retry.ErrMaxAttempts, result.Err))
	}
	if IsPermanent(result.Err) {
		// If this fails, the permanent error still makes the message a dead letter.
		_ = l.deadLetters.markKey(ctx, a.key, l.owners.next(a.message).AsTx().AsDead(), a.machine.Config.Retention, true)
	}
}

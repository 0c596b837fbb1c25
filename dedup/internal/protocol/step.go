package protocol

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func (m *Machine) claimed(in Input) Action {
	if in.Err != nil {
		return m.claimFailed(in)
	}
	m.Result.ExpiryRestored = m.Result.ExpiryRestored || in.ClaimResult.ExpiryRestored
	if in.ClaimResult.State == store.Done {
		return m.foundDone(in.Now, in.ClaimResult.Fingerprint)
	}
	if m.ignoredInShadow(in.ClaimResult) {
		return m.runUnprotected(in.Now)
	}
	switch in.ClaimResult.State {
	case store.Claimed:
		return m.grant(in)
	case store.Busy:
		if in.ClaimResult.OtherMessage {
			return m.foundOtherMessage(in.ClaimResult)
		}
		if in.ClaimResult.LeaseLeft == 0 && m.NoTakeOver() && in.Aborted == nil {
			return m.leaseExpired(in)
		}
		m.Result.RetryAfter = in.ClaimResult.LeaseLeft
		return m.end(Deferred, ErrBusy)
	case store.DeadLettered:
		return m.end(Deferred, ErrDeadLettered)
	case store.Corrupt:
		return m.end(Deferred, ErrCorrupt)
	}
	in.Err = ErrNoResult
	return m.claimFailed(in)
}

// claimedEarly handles the result of a claim sent before the message's turn. It accepts only a recent result saying
// that the key is new or done. Otherwise the claim is repeated with the same owner ID, which adds no attempt, restarts
// the lease, and runs the dead-letter and fingerprint checks that an early claim skips.
func (m *Machine) claimedEarly(in Input) Action {
	v := in.ClaimResult
	newOrDone := v.State == store.Done || (v.State == store.Claimed && v.Attempt == 1)
	if in.Err == nil && newOrDone && in.Now-in.Sent <= m.Config.Lease/10 {
		return m.claimed(in)
	}
	m.maybeClaimed = in.MayHaveClaimed()
	return Action{Kind: Claim}
}

// claimFailed retries a failed claim with the same owner ID, which is safe even if the earlier call was applied.
// After ClaimTimeout the delivery waits for the store, runs without a claim, or is left for redelivery.
func (m *Machine) claimFailed(in Input) Action {
	class := store.ErrorClassOf(in.Err)
	m.mayTakeOver = false
	m.mayReplaceOther = false
	m.maybeClaimed = m.maybeClaimed || (class == store.MaybeApplied && !m.Config.InTx)
	if in.Aborted != nil {
		return m.deferUnclaimed(in.Err)
	}
	if class != store.NotRetryable && !errors.Is(in.Err, store.ErrNotOwner) {
		wait := m.backoff(in.Jitter)
		if in.Now+wait < m.retryUntil && !(in.StoreDown && m.mayWaitForStore(in.Now)) {
			return Action{Kind: Claim, After: wait}
		}
		if m.mayWaitForStore(in.Now) {
			return m.waitForStore(in.Now, in.Err)
		}
	}
	if m.Config.RunUnprotected && !errors.Is(in.Err, store.ErrInvalid) {
		return m.runUnprotected(in.Now)
	}
	return m.deferUnclaimed(in.Err)
}

// grant handles a granted claim. If the reply took so long that less than a third of the lease is left, the
// handler does not start and the claim is sent again.
func (m *Machine) grant(in Input) Action {
	m.leaseStart = in.Sent
	m.Granted = in.Now
	m.renewAt = in.Sent + m.Config.Lease/3
	m.Result.Attempt = in.ClaimResult.Attempt
	m.FailedRuns = in.ClaimResult.Runs
	m.maybeClaimed = !m.enoughLeaseLeft(in.Now)
	if m.maybeClaimed {
		if in.Now < m.retryUntil {
			return Action{Kind: Claim}
		}
		if in.Aborted == nil && m.mayWaitForStore(in.Now) {
			return m.waitForStore(in.Now, ErrTooLate)
		}
		return m.releaseUnused(in.Now, ErrTooLate)
	}
	if m.Config.Fingerprint.ConflictsWith(in.ClaimResult.Fingerprint) {
		return m.rejectConflict(in.Now)
	}
	if in.Aborted == nil && (in.ClaimResult.Attempt > 1 || in.LossSuspected) && m.Config.HasVerifier {
		m.phase = verifying
		return Action{Kind: Verify}
	}
	return m.startRun(in)
}

func (m *Machine) enoughLeaseLeft(now time.Duration) bool {
	return now-m.leaseStart <= m.Config.Lease*2/3
}

func (m *Machine) verified(in Input) Action {
	switch {
	case errors.Is(in.Err, ErrConflict):
		return m.rejectConflict(in.Now)
	case in.Err != nil:
		return m.releaseUnused(in.Now, fmt.Errorf("%w: %w", ErrUnverified, in.Err))
	case in.Verdict == store.Happened:
		m.Result.Outcome = Skipped
		return m.complete(in.Now)
	case in.Verdict != store.NotHappened:
		return m.releaseUnused(in.Now, ErrUnverified)
	}
	return m.startRun(in)
}

// startRun checks that the claim is still valid just before the handler starts. The check is repeated after every
// delay, such as a call of the Verifier or the wait for the other claims of a batch.
func (m *Machine) startRun(in Input) Action {
	switch {
	case in.Aborted != nil:
		return m.releaseUnused(in.Now, in.Aborted)
	case m.cancelCause != nil:
		return m.releaseUnused(in.Now, m.cancelCause)
	case !m.Result.Unprotected && !m.enoughLeaseLeft(in.Now):
		return m.releaseUnused(in.Now, ErrTooLate)
	}
	m.phase = running
	m.handlerStart = in.Now
	if in.Kind == StartRun && m.CountsBeforeRun() && !m.Counted {
		// A known suspect is counted only in its turn. A delayed request for an earlier count could add two more.
		if m.needsIsolation() && !in.Turn {
			return Action{Kind: Isolate}
		}
		m.retries = 0
		m.retryUntil = in.Now + m.Config.ClaimTimeout
		return Action{Kind: CountRun}
	}
	return Action{Kind: Run}
}

// limitsAttempts reports whether MaxAttempts applies: it is set, and the handler does not run without a claim.
func (m *Machine) limitsAttempts() bool { return m.Config.MaxAttempts > 0 && !m.Result.Unprotected }

// CountsBeforeRun reports whether this run must be counted before the handler starts. That is so once an
// earlier attempt at the key has not succeeded: the run then counts even if it crashes the process.
func (m *Machine) CountsBeforeRun() bool { return m.limitsAttempts() && m.Result.Attempt > 1 }

// needsIsolation reports whether the message is suspected of crashing the process; suspects run one at a time.
// Unless MaxAttempts is 1, that takes two crashes, because the first also hits many innocent messages.
func (m *Machine) needsIsolation() bool {
	earlierCrash := m.Result.Attempt-1 > m.FailedRuns // An earlier attempt at the key never reported a result.
	return m.crashes > 0 || (earlierCrash && m.Config.MaxAttempts == 1)
}

// exhausted reports whether the message has used up MaxAttempts. A message whose runs all ended in a crash
// gets one extra run, because another message may have caused one of the crashes.
func (m *Machine) exhausted(v store.ClaimResult) bool {
	most := m.Config.MaxAttempts
	if v.Runs == 0 {
		most++
	}
	return v.Attempt > most
}

// runCounted handles the store's updated count of the message's attempts. It dead-letters the message if MaxAttempts
// is used up; otherwise the handler starts or, if it has failed already, the claim is released.
func (m *Machine) runCounted(in Input) Action {
	v := in.ClaimResult
	counted := in.Err == nil && v.State == store.Claimed
	maybeCounted := in.Err != nil && store.ErrorClassOf(in.Err) == store.MaybeApplied
	m.Counted = m.Counted || counted || maybeCounted
	switch {
	case m.phase == counting:
		return m.settleFailure(in.Now)
	case counted && m.exhausted(v), in.Err == nil && v.State == store.DeadLettered:
		m.Result.Outcome = Deferred
		m.Result.Err = ErrDeadLettered
		return m.settle(deadLettering, DeadLetter, in.Now+m.Config.SettleTimeout)
	case counted:
		m.crashes = v.Attempt - 1 - v.Runs
		if m.needsIsolation() && !in.Turn {
			m.Counted = false
			return Action{Kind: Isolate}
		}
		return m.startRun(in)
	}
	wait := m.backoff(in.Jitter)
	if in.Aborted == nil && m.cancelCause == nil && in.Now+wait < m.retryUntil {
		return Action{Kind: CountRun, After: wait}
	}
	return m.startRun(in) // counting failed, but the claim is valid, so the handler runs anyway
}

func (m *Machine) returned(in Input) Action {
	m.Result.Canceled = m.cancelCause != nil
	if in.Err == nil {
		m.Result.Outcome = Ran
		return m.complete(in.Now)
	}
	if in.ErrorKind == AlreadyDone {
		m.Result.Outcome = Skipped
		return m.complete(in.Now)
	}
	m.Result.Outcome = Failed
	m.Result.Err = in.Err
	if errors.Is(m.cancelCause, ErrLeaseLost) && !errors.Is(in.Err, ErrLeaseLost) {
		m.Result.Err = fmt.Errorf("%w: %w", ErrLeaseLost, in.Err)
	}
	switch in.ErrorKind {
	case NotStarted:
		m.Result.Outcome = Deferred
	case Dropped:
		m.Result.Outcome = Skipped
		m.Result.Err = in.Err
	}
	m.HasRun = m.Result.Outcome == Failed
	m.permanent = in.ErrorKind == PermanentError && !m.Result.Unprotected
	m.notAtFault = in.Aborted != nil || in.ErrorKind == NotAtFault || errors.Is(m.cancelCause, ErrLeaseLost) ||
		(errors.Is(m.cancelCause, ErrMaxConsumeTime) && m.startedLate())
	switch {
	case m.claimLost && !m.Counted, m.Config.InTx, m.Result.Unprotected && !m.maybeClaimed:
		return m.finish()
	case m.limitsAttempts() && !m.Counted && m.HasRun && !m.notAtFault:
		m.phase = counting
		return Action{Kind: CountRun}
	}
	return m.settleFailure(in.Now)
}

// complete asks to mark the key as done, and sets how long the acknowledgment may wait for that. If the handler ran
// without a claim, there is no wait, because duplicates were possible anyway.
func (m *Machine) complete(now time.Duration) Action {
	m.ackBy = now + m.Config.RecordWait
	if m.Result.Unprotected {
		m.ackBy = now
	}
	return m.settle(completing, Complete, min(now+m.Config.ClaimTimeout, m.ackBy))
}

// settleFailure releases the claim of a failed handler, or marks the key as dead after a permanent error.
func (m *Machine) settleFailure(now time.Duration) Action {
	if m.permanent {
		return m.settle(deadLettering, DeadLetter, now+m.Config.SettleTimeout)
	}
	return m.settle(releasing, Release, m.releaseDeadline(now))
}

// startedLate reports whether the handler had less than half of MaxConsumeTime, because it had to wait for
// other messages of its batch after its claim was granted.
func (m *Machine) startedLate() bool { return m.handlerStart-m.Granted > m.Config.MaxConsumeTime/2 }

// CountsAsAttempt reports whether the failed run counts toward the message's MaxAttempts.
func (m *Machine) CountsAsAttempt() bool { return m.HasRun && !m.notAtFault }

// transacted ends a delivery whose handler succeeded in a transaction. A failed commit leaves it for redelivery.
func (m *Machine) transacted(in Input) Action {
	m.Result.Canceled = m.cancelCause != nil
	if in.Err != nil {
		return m.end(Deferred, in.Err)
	}
	if m.Result.Outcome == 0 {
		m.Result.Outcome = Ran
	}
	m.Result.CompleteResult = store.Completed
	return m.finish()
}

// tick returns the next action that is due for a running handler: renew its lease, cancel it, or report that it
// still runs one lease after being canceled. Call it until it returns no action.
func (m *Machine) tick(now time.Duration) Action {
	switch {
	case !m.active() || m.orphaned:
		return Action{}
	case m.cancelCause != nil && now >= m.cancelAt+m.Config.Lease:
		m.orphaned = true
		return Action{Kind: Orphan}
	case m.cancelCause == nil && now >= m.Granted+m.Config.MaxConsumeTime:
		return m.cancel(now, ErrMaxConsumeTime)
	case m.cancelCause == nil && !m.Result.Unprotected && now >= m.leaseEnds():
		if m.renewable() {
			return m.cancel(now, ErrLeaseLost)
		}
		return m.cancel(now, ErrMaxConsumeTime)
	case m.renewable() && !m.renewing && now+m.renewSlack() >= m.renewAt:
		m.renewing = true
		return Action{Kind: Renew}
	}
	return Action{}
}

// Wake returns the time at which the machine needs its next Tick.
func (m *Machine) Wake() time.Duration {
	if !m.active() || m.orphaned {
		return Never
	}
	at := m.Granted + m.Config.MaxConsumeTime
	switch {
	case m.cancelCause != nil:
		at = m.cancelAt + m.Config.Lease
	case !m.Result.Unprotected:
		at = min(at, m.leaseEnds())
	}
	if m.renewable() && !m.renewing {
		at = min(at, m.renewAt)
	}
	return at
}

// leaseEnds returns the earliest time at which another consumer can claim the key. Stores round to whole
// milliseconds, so a lease may be almost a millisecond shorter than requested.
func (m *Machine) leaseEnds() time.Duration { return m.leaseStart + m.Config.Lease - time.Millisecond }

// renewSlack returns how early a lease may be renewed, so that its renewal can share a store call with others.
func (m *Machine) renewSlack() time.Duration { return min(m.Config.Lease/12, RenewCoalesce) }

func (m *Machine) renewed(in Input) Action {
	m.renewing = false
	m.renewalFailed = in.Err != nil
	if !m.active() {
		return Action{}
	}
	switch {
	case in.Err == nil:
		m.leaseStart = max(m.leaseStart, in.Sent)
		m.renewAt = in.Sent + m.Config.Lease/3
	case errors.Is(in.Err, store.ErrNotOwner):
		m.claimLost = true
		if m.cancelCause == nil {
			return m.cancel(in.Now, ErrLeaseLost)
		}
	default:
		m.renewAt = in.Now + min(m.Config.Lease/12, MaxRenewDelay)
	}
	return Action{}
}

func (m *Machine) cancel(now time.Duration, cause error) Action {
	if m.Config.Shadow {
		m.claimLost = true
		m.Result.Unprotected = true
		m.Granted = Never - m.Config.MaxConsumeTime
		return Action{}
	}
	m.cancelCause = cause
	m.cancelAt = now
	return Action{Kind: Cancel, Cause: cause}
}

func (m *Machine) settled(in Input) Action {
	if m.phase == waitingForStore {
		return m.abandoned(in)
	}
	if m.phase == completing && in.Err == nil && in.CompleteResult == 0 {
		in.Err = ErrNoResult
	}
	switch {
	case in.Err == nil, m.phase != completing && errors.Is(in.Err, store.ErrNotOwner):
		m.Result.CompleteResult = in.CompleteResult
		m.Result.RetryAfter = 0
		return m.finish()
	case m.retryable(in.Err):
		wait := m.backoff(in.Jitter)
		if in.Now+wait < m.retryUntil && !(in.StoreDown && m.phase == completing) {
			return Action{Kind: settleAction(m.phase), After: wait}
		}
		if m.phase == completing {
			return m.writeBack(in.Now, in.Err)
		}
	case m.phase == completing:
		return m.unrecorded(in)
	}
	return m.finish()
}

// retryable reports whether a failed complete, release or dead-letter call is worth retrying. Recording a
// success is retried even after errors such as a missing permission, which an operator may fix in time.
func (m *Machine) retryable(err error) bool {
	if m.phase == completing {
		return !errors.Is(err, store.ErrInvalid)
	}
	return store.ErrorClassOf(err) != store.NotRetryable
}

func settleAction(p phase) ActionKind {
	switch p {
	case completing:
		return Complete
	case deadLettering:
		return DeadLetter
	}
	return Release
}

// releaseUnused releases a claim whose handler never started, and leaves the message for redelivery.
func (m *Machine) releaseUnused(now time.Duration, err error) Action {
	if m.Config.Shadow && err == ErrTooLate { //nolint:errorlint // A wrapped error comes from the Verifier.
		return m.runUnprotected(now)
	}
	m.Result.Outcome = Deferred
	m.Result.Err = err
	m.Result.Unprotected = false
	if (m.claimLost && !m.Counted) || m.Config.InTx {
		return m.finish()
	}
	m.Result.RetryAfter = max(0, m.leaseStart+m.Config.Lease-now)
	return m.settle(releasing, Release, m.releaseDeadline(now))
}

// deferUnclaimed leaves a message for redelivery after its claim failed. If the store may have granted the claim
// anyway, one release is sent. If that fails too, the key stays busy for one lease.
func (m *Machine) deferUnclaimed(err error) Action {
	m.Result.Outcome = Deferred
	m.Result.Err = err
	if !m.maybeClaimed {
		return m.finish()
	}
	m.Result.RetryAfter = m.Config.Lease
	return m.settle(releasing, Release, 0)
}

// releaseDeadline returns when to stop retrying a release. Normally that is when the lease ends, which frees
// the key anyway. A release that must also undo an attempt count is retried for all of SettleTimeout.
func (m *Machine) releaseDeadline(now time.Duration) time.Duration {
	if m.Counted && !m.CountsAsAttempt() {
		return now + m.Config.SettleTimeout
	}
	return min(now+m.Config.SettleTimeout, m.leaseStart+m.Config.Lease)
}

func (m *Machine) settle(p phase, kind ActionKind, giveUp time.Duration) Action {
	m.phase = p
	m.retries = 0
	m.retryUntil = giveUp
	return Action{Kind: kind}
}

func (m *Machine) end(o Outcome, err error) Action {
	m.Result.Outcome = o
	m.Result.Err = err
	return m.finish()
}

func (m *Machine) finish() Action {
	m.phase = ended
	return Action{Kind: End}
}

// runUnprotected runs the handler without a claim.
func (m *Machine) runUnprotected(now time.Duration) Action {
	m.Result.Unprotected = true
	m.Result.RetryAfter = 0
	m.phase = running
	m.Granted = now
	return Action{Kind: Run}
}

// ignoredInShadow reports whether the claim was rejected but the handler runs because shadow mode only observes.
func (m *Machine) ignoredInShadow(v store.ClaimResult) bool {
	return m.Config.Shadow && v.State != 0 && v.State != store.Claimed
}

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
	m.Result.ExpiryRestored = m.Result.ExpiryRestored || in.Verdict.ExpiryRestored
	if m.shadowed(in.Verdict) {
		return m.runBare(in.Now)
	}
	switch in.Verdict.State {
	case store.Claimed:
		return m.grant(in)
	case store.Done:
		return m.end(Skipped, nil)
	case store.Busy:
		if in.Verdict.LeaseLeft == 0 && m.NoTakeOver() && in.Aborted == nil {
			return m.lapsed(in)
		}
		m.Result.RetryAfter = in.Verdict.LeaseLeft
		return m.end(Deferred, ErrBusy)
	case store.DeadLettered:
		return m.end(Deferred, ErrDeadLettered)
	case store.Corrupt:
		return m.end(Deferred, ErrCorrupt)
	}
	in.Err = ErrNoVerdict
	return m.claimFailed(in)
}

// claimFailed repeats the claim with the same token, which is safe whatever
// became of the earlier call, and lets the outage policy decide in the end.
func (m *Machine) claimFailed(in Input) Action {
	class := store.ErrorClassOf(in.Err)
	m.takesOver = false
	m.unsure = m.unsure || class == store.MaybeApplied && !m.Terms.Transacts
	if in.Aborted != nil {
		return m.refuse(in.Err)
	}
	if class != store.NotRetryable && !errors.Is(in.Err, store.ErrNotOwner) {
		if wait := m.backoff(in.Jitter); in.Now+wait < m.giveUp && !(in.Down && m.holds(in.Now)) {
			return Action{Kind: Claim, After: wait}
		}
		if m.holds(in.Now) {
			return m.hold(in.Now, in.Err)
		}
	}
	if m.Terms.Bare && !errors.Is(in.Err, store.ErrInvalid) {
		return m.runBare(in.Now)
	}
	return m.refuse(in.Err)
}

// grant sends a claim again whose answer took so long that little of the lease
// is left. Nothing runs under such a claim.
func (m *Machine) grant(in Input) Action {
	m.held, m.Granted, m.renewAt = in.Sent, in.Now, in.Sent+m.Terms.Lease/3
	m.Result.Attempt, m.died = in.Verdict.Attempt, in.Verdict.Attempt-1 > in.Verdict.Runs
	if m.unsure = !m.fresh(in.Now); m.unsure {
		if in.Now < m.giveUp {
			return Action{Kind: Claim}
		}
		if in.Aborted == nil && m.holds(in.Now) {
			return m.hold(in.Now, ErrTooLate)
		}
		return m.giveBack(in.Now, ErrTooLate)
	}
	if in.Aborted == nil && (in.Verdict.Attempt > 1 || in.Doubted) && m.Terms.Verifies {
		m.phase = verifying
		return Action{Kind: Verify}
	}
	return m.begin(in)
}

func (m *Machine) fresh(now time.Duration) bool { return now-m.held <= m.Terms.Lease*2/3 }

func (m *Machine) verified(in Input) Action {
	switch {
	case in.Err != nil:
		return m.giveBack(in.Now, fmt.Errorf("%w: %w", ErrUnverified, in.Err))
	case in.Finding == store.Happened:
		m.Result.Outcome = Skipped
		return m.complete(in.Now)
	case in.Finding != store.NotHappened:
		return m.giveBack(in.Now, ErrUnverified)
	}
	return m.begin(in)
}

// begin is the pre-start check. It comes again for a claim that has been held
// for a while: by a Verifier, or until the rest of its batch was claimed.
func (m *Machine) begin(in Input) Action {
	switch {
	case in.Aborted != nil:
		return m.giveBack(in.Now, in.Aborted)
	case m.cause != nil:
		return m.giveBack(in.Now, m.cause)
	case !m.Result.Unprotected && !m.fresh(in.Now):
		return m.giveBack(in.Now, ErrTooLate)
	}
	m.phase, m.begunAt = running, in.Now
	if in.Kind == Begin && m.Suspect() && !m.Counted {
		m.tries, m.giveUp = 0, in.Now+m.Terms.ClaimTimeout
		return Action{Kind: Mark}
	}
	return Action{Kind: Run}
}

// limited reports whether the runs of the message are counted against MaxAttempts.
func (m *Machine) limited() bool { return m.Terms.MaxAttempts > 0 && !m.Result.Unprotected }

// Suspect reports whether an earlier attempt at the key has not succeeded, maybe that of
// another message. From then on runs are counted before they begin, each for its message: so
// they count even if the process dies.
func (m *Machine) Suspect() bool { return m.limited() && m.Result.Attempt > 1 }

// alone reports whether a suspect must run beside no other: its process has died although it
// had begun, or one more such death would park it. After the first death of a process all
// that it was at are suspects, and most of them innocent; one at a time they would take for
// ever.
func (m *Machine) alone() bool { return m.deaths > 0 || m.died && m.Terms.MaxAttempts == 1 }

// exhausted reports whether the message has no run left. One of which no run has ever ended gets
// one more: it may have been counted when another one killed the process.
func (m *Machine) exhausted(v store.ClaimResult) bool {
	most := m.Terms.MaxAttempts
	if v.Runs == 0 {
		most++
	}
	return v.Attempt > most
}

// mark takes the answer to the claim that counts the run.
func (m *Machine) mark(in Input) Action {
	v := in.Verdict
	counted := in.Err == nil && v.State == store.Claimed
	m.Counted = m.Counted || counted || in.Err != nil && store.ErrorClassOf(in.Err) == store.MaybeApplied
	switch {
	case m.phase == counting:
		return m.giveUpClaim(in.Now)
	case counted && m.exhausted(v), in.Err == nil && v.State == store.DeadLettered:
		m.Result.Outcome, m.Result.Err = Deferred, ErrDeadLettered
		return m.settle(parking, DeadLetter, in.Now+m.Terms.SettleTimeout)
	case counted:
		if m.deaths = v.Attempt - 1 - v.Runs; m.alone() && !in.Turn {
			m.Counted = false
			return Action{Kind: Queue}
		}
		return m.begin(in)
	}
	if wait := m.backoff(in.Jitter); in.Aborted == nil && m.cause == nil && in.Now+wait < m.giveUp {
		return Action{Kind: Mark, After: wait}
	}
	return m.begin(in) // maybe uncounted: its claim holds, so it runs all the same
}

func (m *Machine) returned(in Input) Action {
	m.Result.Cancelled = m.cause != nil
	if in.Err == nil {
		m.Result.Outcome = Ran
		return m.complete(in.Now)
	}
	if in.Ending == FoundDone {
		m.Result.Outcome = Skipped
		return m.complete(in.Now)
	}
	m.Result.Outcome, m.Result.Err = Failed, in.Err
	if m.cause == ErrLeaseLost && !errors.Is(in.Err, ErrLeaseLost) {
		m.Result.Err = fmt.Errorf("%w: %w", ErrLeaseLost, in.Err)
	}
	if m.HasRun = in.Ending != NeverBegan; !m.HasRun {
		m.Result.Outcome = Deferred
	}
	m.hopeless = in.Ending == Hopeless && !m.Result.Unprotected
	m.excused = in.Aborted != nil || in.Ending == Shared || m.cause == ErrLeaseLost ||
		m.cause == ErrMaxConsumeTime && m.late()
	switch {
	case m.lost && !m.Counted, m.Terms.Transacts, m.Result.Unprotected && !m.unsure:
		return m.finish()
	case m.limited() && !m.Counted && m.HasRun && !m.excused:
		m.phase = counting
		return Action{Kind: Mark}
	}
	return m.giveUpClaim(in.Now)
}

// giveUpClaim ends the claim of a callback that has failed.
func (m *Machine) giveUpClaim(now time.Duration) Action {
	if m.hopeless {
		return m.settle(parking, DeadLetter, now+m.Terms.SettleTimeout)
	}
	return m.settle(releasing, Release, m.releaseBy(now))
}

// late reports whether the callback had less than half of MaxConsumeTime, which counts from the
// claim: others of its batch took the rest.
func (m *Machine) late() bool { return m.begunAt-m.Granted > m.Terms.MaxConsumeTime/2 }

// Blames reports whether the run counts against its message.
func (m *Machine) Blames() bool { return m.HasRun && !m.excused }

// transacted ends a delivery whose callback has returned without an error: by the
// commit, or by its failure, after which there is no effect.
func (m *Machine) transacted(in Input) Action {
	if m.Result.Cancelled = m.cause != nil; in.Err != nil {
		return m.end(Deferred, in.Err)
	}
	if m.Result.Outcome == 0 {
		m.Result.Outcome = Ran
	}
	m.Result.CompleteResult = store.Completed
	return m.finish()
}

// tick is the scheduler's question at the time that wake named: one action at a
// time, until there is none.
func (m *Machine) tick(now time.Duration) Action {
	switch {
	case !m.occupied() || m.orphaned:
		return Action{}
	case m.cause != nil && now >= m.cancelAt+m.Terms.Lease:
		m.orphaned = true
		return Action{Kind: Orphan}
	case m.cause == nil && now >= m.Granted+m.Terms.MaxConsumeTime:
		return m.cancel(now, ErrMaxConsumeTime)
	case m.cause == nil && !m.Result.Unprotected && now >= m.leaseEnds():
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

// Wake is when the scheduler has to tick next.
func (m *Machine) Wake() time.Duration {
	if !m.occupied() || m.orphaned {
		return Never
	}
	at := m.Granted + m.Terms.MaxConsumeTime
	switch {
	case m.cause != nil:
		at = m.cancelAt + m.Terms.Lease
	case !m.Result.Unprotected:
		at = min(at, m.leaseEnds())
	}
	if m.renewable() && !m.renewing {
		at = min(at, m.renewAt)
	}
	return at
}

// leaseEnds is when another owner may begin. Stores measure in whole milliseconds, so a lease
// may be shorter by almost one.
func (m *Machine) leaseEnds() time.Duration { return m.held + m.Terms.Lease - time.Millisecond }

// renewSlack lets renewals that are nearly due travel with those that are.
func (m *Machine) renewSlack() time.Duration { return min(m.Terms.Lease/12, RenewCoalesce) }

func (m *Machine) renewed(in Input) Action {
	m.renewing = false
	if !m.occupied() {
		return Action{}
	}
	switch {
	case in.Err == nil:
		m.held = max(m.held, in.Sent)
		m.renewAt = in.Sent + m.Terms.Lease/3
	case errors.Is(in.Err, store.ErrNotOwner):
		m.lost = true
		if m.cause == nil {
			return m.cancel(in.Now, ErrLeaseLost)
		}
	default:
		m.renewAt = in.Now + min(m.Terms.Lease/12, MaxRenewPause)
	}
	return Action{}
}

func (m *Machine) cancel(now time.Duration, cause error) Action {
	if m.Terms.Shadow {
		m.lost, m.Result.Unprotected, m.Granted = true, true, Never-m.Terms.MaxConsumeTime
		return Action{}
	}
	m.cause, m.cancelAt = cause, now
	return Action{Kind: Cancel, Cause: cause}
}

func (m *Machine) settled(in Input) Action {
	if m.phase == holding {
		return m.abandoned(in)
	}
	if m.phase == completing && in.Err == nil && in.Completion == 0 {
		in.Err = ErrNoVerdict
	}
	switch {
	case in.Err == nil, m.phase != completing && errors.Is(in.Err, store.ErrNotOwner):
		m.Result.CompleteResult = in.Completion
		m.Result.RetryAfter = 0
		return m.finish()
	case m.repeatable(in.Err):
		if wait := m.backoff(in.Jitter); in.Now+wait < m.giveUp && !(in.Down && m.phase == completing) {
			return Action{Kind: settleAction(m.phase), After: wait}
		}
		if m.phase == completing {
			return m.journal(in.Now, in.Err)
		}
	case m.phase == completing:
		return m.unrecorded(in)
	}
	return m.finish()
}

// repeatable reports whether a settling call that failed is worth repeating. A
// success is: what is permanent to the store, such as a missing right, somebody
// may mend before the time is over.
func (m *Machine) repeatable(err error) bool {
	if m.phase == completing {
		return !errors.Is(err, store.ErrInvalid)
	}
	return store.ErrorClassOf(err) != store.NotRetryable
}

func settleAction(p phase) ActionKind {
	switch p {
	case completing:
		return Complete
	case parking:
		return DeadLetter
	}
	return Release
}

// giveBack releases a claim under which nothing ran.
func (m *Machine) giveBack(now time.Duration, err error) Action {
	if m.Terms.Shadow && err == ErrTooLate {
		return m.runBare(now)
	}
	m.Result.Outcome, m.Result.Err, m.Result.Unprotected = Deferred, err, false
	if m.lost && !m.Counted || m.Terms.Transacts {
		return m.finish()
	}
	m.Result.RetryAfter = max(0, m.held+m.Terms.Lease-now)
	return m.settle(releasing, Release, m.releaseBy(now))
}

// refuse defers a delivery whose claim was not answered. If the claim may be in
// the store its token is given up with one release: should that fail too, the
// claim costs its key one lease.
func (m *Machine) refuse(err error) Action {
	m.Result.Outcome, m.Result.Err = Deferred, err
	if !m.unsure {
		return m.finish()
	}
	m.Result.RetryAfter = m.Terms.Lease
	return m.settle(releasing, Release, 0)
}

// releaseBy is when repeating a release stops: the lease frees the key anyway. But a count
// that is not given back would stay.
func (m *Machine) releaseBy(now time.Duration) time.Duration {
	if m.Counted && !m.Blames() {
		return now + m.Terms.SettleTimeout
	}
	return min(now+m.Terms.SettleTimeout, m.held+m.Terms.Lease)
}

func (m *Machine) settle(p phase, kind ActionKind, giveUp time.Duration) Action {
	m.phase, m.tries, m.giveUp = p, 0, giveUp
	return Action{Kind: kind}
}

func (m *Machine) end(o Outcome, err error) Action {
	m.Result.Outcome, m.Result.Err = o, err
	return m.finish()
}

func (m *Machine) finish() Action {
	m.phase = ended
	return Action{Kind: End}
}

// runBare runs the callback without a claim.
func (m *Machine) runBare(now time.Duration) Action {
	m.Result.Unprotected, m.Result.RetryAfter = true, 0
	m.phase, m.Granted = running, now
	return Action{Kind: Run}
}

// shadowed reports whether a claim was answered with what counts in no shadow mode.
func (m *Machine) shadowed(v store.ClaimResult) bool {
	return m.Terms.Shadow && v.State != 0 && v.State != store.Claimed
}

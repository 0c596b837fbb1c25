package protocol

import "time"

// The transitions of a success that the store does not take. A delivery repeats
// the call itself for a moment; then the journal does, for all of them.

// complete decides how long the message waits for its success to be recorded. A run without a
// claim does not wait, because no record keeps duplicates of its key away.
func (m *Machine) complete(now time.Duration) Action {
	m.ackBy = now + m.Terms.RecordLimit
	if m.Result.Unprotected {
		m.ackBy = now
	}
	return m.settle(completing, Complete, min(now+m.Terms.ClaimTimeout, m.ackBy))
}

// journal keeps why the store did not take it in the result, until it does.
func (m *Machine) journal(now time.Duration, err error) Action {
	m.phase, m.Result.Err = journaling, err
	return Action{Kind: Journal, After: max(0, m.ackBy-now)}
}

func (m *Machine) journaled(in Input) Action {
	if in.Err != nil {
		return m.unrecorded(in)
	}
	m.Result.CompleteResult, m.Result.RetryAfter, m.Result.Err = in.Completion, 0, nil
	return m.finish()
}

// unrecorded ends a delivery whose success could not be recorded. It is acknowledged only if it has
// waited as long as it may, so not in a drain. With a Verifier it is never acknowledged, because
// the Verifier can tell that the effect is there.
func (m *Machine) unrecorded(in Input) Action {
	m.Result.Unrecorded, m.Result.Err = true, in.Err
	if m.Result.Unprotected {
		return m.finish()
	}
	m.Result.RetryAfter = max(0, m.held+m.Terms.Lease-in.Now)
	if m.Terms.Verifies || in.Aborted != nil && !m.Terms.Shadow {
		m.Result.Outcome = Deferred
	}
	return m.finish()
}

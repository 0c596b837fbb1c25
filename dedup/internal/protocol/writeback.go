package protocol

import "time"

// This file has the transitions of a success that the store fails to record. The delivery retries the call
// itself for a moment, then hands the success to the write-back queue.

// writeBack hands a success that the store has not accepted to the write-back queue, which retries it.
func (m *Machine) writeBack(now time.Duration, err error) Action {
	m.phase = writingBack
	m.Result.Err = err
	return Action{Kind: WriteBack, After: max(0, m.ackBy-now)}
}

func (m *Machine) writtenBack(in Input) Action {
	if in.Err != nil {
		return m.unrecorded(in)
	}
	m.Result.CompleteResult = in.CompleteResult
	m.Result.RetryAfter = 0
	m.Result.Err = nil
	return m.finish()
}

// unrecorded ends a delivery whose success could not be recorded in time. The message is acknowledged, with
// two exceptions: a shutdown has cut the wait short, or a Verifier can confirm the success on redelivery.
func (m *Machine) unrecorded(in Input) Action {
	m.Result.Unrecorded = true
	m.Result.Err = in.Err
	if m.Result.Unprotected {
		return m.finish()
	}
	m.Result.RetryAfter = max(0, m.leaseStart+m.Config.Lease-in.Now)
	if m.Config.HasVerifier || (in.Aborted != nil && !m.Config.Shadow) {
		m.Result.Outcome = Deferred
	}
	return m.finish()
}

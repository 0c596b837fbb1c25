package protocol

import "time"

// This file has the transitions of a success that the store fails to record. The delivery retries the call
// itself for a moment, then hands the success to the write-back queue.

// writeBack hands a success that the store has not accepted to the write-back queue, which retries it.
func (m *Machine) writeBack(now time.Duration, err error) Action {
	m.phase, m.Result.Err = writingBack, err
	return Action{Kind: WriteBack, After: max(0, m.ackBy-now)}
}

func (m *Machine) writtenBack(in Input) Action {
	if in.Err != nil {
		return m.unrecorded(in)
	}
	m.Result.CompleteResult, m.Result.RetryAfter, m.Result.Err = in.CompleteResult, 0, nil
	return m.finish()
}

// unrecorded ends a delivery whose success could not be recorded in time. The message is acknowledged, with
// two exceptions: a shutdown has cut the wait short, or a Verifier can confirm the success on redelivery.
func (m *Machine) unrecorded(in Input) Action {
	m.Result.Unrecorded, m.Result.Err = true, in.Err
	if m.Result.Unprotected {
		return m.finish()
	}
	m.Result.RetryAfter = max(0, m.leaseStart+m.Config.Lease-in.Now)
	if m.Config.HasVerifier || in.Aborted != nil && !m.Config.Shadow {
		m.Result.Outcome = Deferred
	}
	return m.finish()
}

package protocol

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The transitions of a held delivery. Each of its turns is one claim with a new
// token, so that nothing which is still under way for an old one can be taken
// for its answer; a claim that may have landed is released first.

func (m *Machine) heldUntil() time.Duration { return m.Began + m.Terms.Hold }

// holds reports whether the delivery may wait for the store.
func (m *Machine) holds(now time.Duration) bool {
	return now < m.heldUntil()
}

// hold keeps why the store did not answer in the result, until it answers.
func (m *Machine) hold(now time.Duration, err error) Action {
	m.phase, m.Result.Err, m.takesOver = holding, err, false
	return Action{Kind: Hold, After: m.heldUntil() - now}
}

func (m *Machine) resumed(in Input) Action {
	err := m.Result.Err
	switch {
	case in.Aborted != nil:
		return m.refuse(fmt.Errorf("%w: %w", in.Aborted, err))
	case !m.holds(in.Now):
		return m.refuse(fmt.Errorf("dedup: no answer from the store for %v: %w", m.Terms.Hold, err))
	case !in.Turn:
		return m.hold(in.Now, err)
	case m.unsure:
		return Action{Kind: Abandon}
	}
	return m.claimAnew(in.Now)
}

func (m *Machine) abandoned(in Input) Action {
	switch {
	case in.Err == nil, errors.Is(in.Err, store.ErrNotOwner):
		m.unsure = false
		return m.claimAnew(in.Now)
	case m.holds(in.Now) && store.ErrorClassOf(in.Err) != store.NotRetryable:
		return m.hold(in.Now, in.Err)
	}
	return m.refuse(in.Err)
}

// claimAnew sends one claim, which is not repeated.
func (m *Machine) claimAnew(now time.Duration) Action {
	m.phase, m.giveUp, m.Result.Err = claiming, now, nil
	return Action{Kind: Claim, Anew: true}
}

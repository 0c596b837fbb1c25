package store

import (
	"context"
	"time"
)

// As finds an ability of s, such as a [Getter], [Scanner], [Sweeper], [Pulser], [Knower],
// [Digester], [Noter], [Gauger] or [Checker]. If s itself lacks it, As looks into the store that s
// wraps: its method Unwrap() Store returns that.
//
// Use a type assertion instead for what must not go past a wrapper: [Transactor],
// [Forgetter] and [Instant]. A wrapper has these only if it declares them itself.
func As[T any](s Store) (ability T, ok bool) {
	for s != nil {
		if ability, ok = s.(T); ok {
			return ability, true
		}
		wrapper, wraps := s.(interface{ Unwrap() Store })
		if !wraps {
			break
		}
		s = wrapper.Unwrap()
	}
	return ability, false
}

// Checker is a Store that can test itself and its server before use.
type Checker interface {
	// Check returns nil, or every problem that it found, each with its remedy. It
	// does not touch the application's records.
	Check(ctx context.Context) error
}

// Knower is a Store that can tell which keys are done without changing or locking a record.
// This costs much less than a claim.
type Knower interface {
	// LookUp asks about many keys at once and writes each answer into the element that asked.
	// The rules of Store's methods apply.
	LookUp(ctx context.Context, questions []DoneQuery)
}

// DoneQuery asks whether a key is done. Key is required.
type DoneQuery struct {
	Key Key

	ExpiresIn time.Duration // the answer, if Err is nil: how long a claim gets Done from now on; 0 if the key is not done
	Err       error
}

// Validate reports a field that is missing. Its errors wrap [ErrInvalid].
func (q *DoneQuery) Validate() error { return q.Key.Validate() }

// JavaSharer is a Store that may share its records with consumers that use the Java
// library. Keys must then be built as that library does, without RocketMQ's
// namespace.
type JavaSharer interface {
	// SharesWithJava reports whether the records are shared.
	SharesWithJava() bool
}

// Instant marks a Store that answers from memory and never waits. Callers can skip
// deadlines and retries, which saves time.
type Instant interface {
	// Instant does nothing.
	Instant()
}

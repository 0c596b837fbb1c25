// Package txend has the errors by which the SQL stores tell package dedup that a handler or a step has ended its
// transaction. A store joins them with the handler's own error, if there is one.
package txend

import "errors"

// These errors say what is saved after a handler has ended its transaction.
var (
	ErrRolledBack = errors.New("the handler has ended its transaction, and nothing is saved")
	ErrCommitted  = errors.New("the handler has committed its transaction, which has marked the key as done")
	ErrUnknown    = errors.New("the transaction has ended inside the handler, so its changes may have been saved" +
		" without the record")
)

// Find returns the error of this package that a store has added to a handler's result, or nil. It ignores one in the
// handler's own error, which comes from another transaction.
func Find(storeErr, handlerErr error) error {
	for _, end := range [...]error{ErrCommitted, ErrUnknown, ErrRolledBack} {
		if errors.Is(storeErr, end) && !errors.Is(handlerErr, end) {
			return end
		}
	}
	return nil
}

// Join adds end to the error of a failed call. It returns that error unchanged if end is nil or is already in it.
func Join(failure, end error) error {
	if end == nil || errors.Is(failure, end) {
		return failure
	}
	return errors.Join(failure, end)
}

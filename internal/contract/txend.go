package contract

import "errors"

// With these errors the SQL stores tell package dedup what is saved after a handler or a step has ended its
// transaction. A store joins them with the handler's own error, if there is one.
var (
	ErrRolledBack = errors.New("the handler has ended its transaction, and nothing is saved")
	ErrCommitted  = errors.New("the handler has committed its transaction, which has marked the key as done")
	ErrUnknown    = errors.New("the transaction has ended inside the handler, so its changes may have been saved" +
		" without the record")
)

// FindTxEnd returns the one of those errors that a store has added to a handler's result, or nil. It ignores one in the
// handler's own error, which comes from another transaction.
func FindTxEnd(storeErr, handlerErr error) error {
	for _, end := range [...]error{ErrCommitted, ErrUnknown, ErrRolledBack} {
		if errors.Is(storeErr, end) && !errors.Is(handlerErr, end) {
			return end
		}
	}
	return nil
}

// JoinTxEnd adds end to the error of a failed call. It returns that error unchanged if end is nil or is already in it.
func JoinTxEnd(failure, end error) error {
	if end == nil || errors.Is(failure, end) {
		return failure
	}
	return errors.Join(failure, end)
}

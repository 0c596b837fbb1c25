// Package usercode calls the functions that users pass to the library.
package usercode

import "errors"

// errUnused is in no chain of errors, so errors.Is unwraps the whole chain when it looks for it.
var errUnused = errors.New("unused")

// Call calls f and returns its error. It first calls the methods of that error, which can panic if it holds a nil
// pointer. So a caller that recovers the panics of Call can use the error safely afterwards.
func Call(f func() error) error {
	err := f()
	if err != nil {
		_ = err.Error()
		_ = errors.Is(err, errUnused)
	}
	return err
}

package reconcile

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errUndecided = errors.New("the Verifier cannot tell whether the work is done")

// verify asks the user's Verifier, with a timeout, whether a key's work happened. If unknown, it returns an error.
func (r *Reconciler) verify(ctx context.Context, k store.Key) (store.Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	var finding store.Finding
	err := catchPanic(func() (err error) {
		finding, err = r.options.Verifier(ctx, k)
		return err
	})
	switch {
	case err != nil:
		return store.FindingUnknown, err
	case finding == store.Happened, finding == store.NotHappened:
		return finding, nil
	}
	return store.FindingUnknown, errUndecided
}

// retry calls Options.Retry with a timeout.
func (r *Reconciler) retry(ctx context.Context, k store.Key) error {
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	return catchPanic(func() error { return r.options.Retry(ctx, k) })
}

// catchPanic calls a user's function and turns its panic into an error.
func catchPanic(call func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return call()
}

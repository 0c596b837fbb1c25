package reconcile

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var errUndecided = errors.New("the Verifier cannot tell whether the work is done")

// verify asks the Verifier. With Unknown it returns the reason.
func (r *Reconciler) verify(ctx context.Context, k store.Key) (store.Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	var finding store.Finding
	err := guarded(func() (err error) {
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

// retry asks for another run of k.
func (r *Reconciler) retry(ctx context.Context, k store.Key) error {
	ctx, cancel := context.WithTimeout(ctx, r.options.Timeout)
	defer cancel()
	return guarded(func() error { return r.options.Retry(ctx, k) })
}

// guarded calls a function of the user's and makes a panic of it an error.
func guarded(call func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return call()
}

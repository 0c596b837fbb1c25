package dedup

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
)

// runContext is the context of a handler. It ends with the caller's context or when the claim ends, and it carries
// the runs that the handler is called for. The cancelable context behind it is created only when needed, because
// most handlers never look at Done.
type runContext struct {
	parent context.Context
	runs   []*run

	mu          sync.Mutex      // guards the fields below
	inner       context.Context // the cancelable context; nil until it is needed
	cancelInner context.CancelCauseFunc
	canceled    bool
	cause       error
	batch       *runContext // the context of the batch handler, which is canceled with any of its runs; or nil
}

type runKey struct{}

// cancel ends the context with the given cause. Only the first call has an effect.
func (c *runContext) cancel(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.canceled {
		return
	}
	c.canceled = true
	c.cause = cause
	if c.cancelInner != nil {
		c.cancelInner(cause)
	}
	if c.batch != nil {
		c.batch.cancel(cause)
	}
}

// propagateTo cancels a batch handler's context when this context is canceled, or immediately if it already is.
func (c *runContext) propagateTo(batch *runContext) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.canceled {
		batch.cancel(c.cause)
		return
	}
	c.batch = batch
}

// cancelable returns the cancelable context, and creates it on first use. The caller holds mu.
func (c *runContext) cancelable() context.Context {
	if c.inner == nil {
		c.inner, c.cancelInner = context.WithCancelCause(c.parent)
		if c.canceled {
			c.cancelInner(c.cause)
		}
	}
	return c.inner
}

func (c *runContext) Deadline() (time.Time, bool) { return c.parent.Deadline() }

// Done is closed when the caller's context or the claim has ended.
func (c *runContext) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cancelable().Done()
}

// Err returns nil until Done is closed. It does not create the cancelable context for a handler that still
// runs.
func (c *runContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner != nil || c.canceled {
		return c.cancelable().Err()
	}
	return c.parent.Err()
}

// Value returns the runContext itself for runKey, the run's data for the keys of package contract, and otherwise the
// caller's value. It goes through the cancelable context if there is one, because context.Cause finds the cause there.
func (c *runContext) Value(key any) any {
	if key == (runKey{}) {
		return c
	}
	if key == (contract.TxRecordKey{}) {
		return contract.TxRecord{Key: c.runs[0].key, Owner: c.runs[0].owner}
	}
	if key == (contract.FailedRunsKey{}) {
		return c.failedRuns()
	}
	c.mu.Lock()
	ctx := c.parent
	if c.inner != nil || c.canceled {
		ctx = c.cancelable()
	}
	c.mu.Unlock()
	return ctx.Value(key)
}

// failedRuns returns the int for [contract.FailedRuns], or nil if the number is unknown.
func (c *runContext) failedRuns() any {
	if len(c.runs) > 1 || !c.runs[0].hasClaim {
		return nil
	}
	return c.runs[0].machine.FailedRuns
}

// enclosing returns the context of the innermost handler that ctx is derived from, or nil outside a handler.
func enclosing(ctx context.Context) *runContext {
	c, _ := ctx.Value(runKey{}).(*runContext)
	return c
}

// contains reports whether match is true for a run of this handler or, with nested deliveries, of an outer one.
func (c *runContext) contains(match func(*run) bool) bool {
	for ; c != nil; c = enclosing(c.parent) {
		if slices.ContainsFunc(c.runs, match) {
			return true
		}
	}
	return false
}

// Running describes the claim under which a handler runs.
type Running struct {
	Key         Key
	Attempt     int  // starts at 1; higher if an earlier attempt did not finish; 0 in a transaction handler
	Unprotected bool // there is no claim, because of RunUnprotected

	Fingerprint Fingerprint // the message's fingerprint; see [ErrConflict] for how a Verifier uses it
}

// FromContext returns the claim of the handler that ctx was passed to. It returns false
// outside a handler, and in a handler that runs for several keys.
func FromContext(ctx context.Context) (Running, bool) {
	r := currentRun(ctx)
	if r == nil {
		return Running{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return Running{r.key, r.number(), r.machine.Result.Unprotected, r.machine.Config.Fingerprint}, true
}

// currentRun returns the run of the handler that ctx belongs to. It returns nil outside a handler, and in a
// handler for several messages.
func currentRun(ctx context.Context) *run {
	c := enclosing(ctx)
	if c == nil || len(c.runs) != 1 {
		return nil
	}
	return c.runs[0]
}

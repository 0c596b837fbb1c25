package dedup

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// runShadowStep calls the function of a step and saves nothing. An invalid name or result is only logged, because
// returning an error would make every retry repeat the earlier steps.
func runShadowStep[T any](ctx context.Context, r *run, c stepCall) (zero T, err error) {
	err = errStepPanicked
	ctx, end := r.guard.reporter.observeStep(ctx, c.name)
	defer func() { end(true, err) }()
	value, failure := c.callUnrecorded(context.WithValue(ctx, insideStep{r}, c.name), r)
	if failure != nil && !IsAlreadyDone(failure) {
		return zero, &stepError{c.name, failure}
	}
	if err := r.stepState().dryRun(ctx, c, value); err != nil {
		r.guard.logger.logLimited(ctx, slog.LevelWarn, lineKind{subject: shadowStep},
			"dedup: a step would fail outside shadow mode",
			slog.String("key", r.key.String()), slog.Any("error", &stepError{c.name, err}))
		return *value.(*T), nil
	}
	return *c.decoded.(*T), nil
}

// callUnrecorded calls the step's function. For a StepTx, it opens a transaction that does not touch the record.
func (c stepCall) callUnrecorded(ctx context.Context, r *run) (value any, failure error) {
	if c.kind != txStep {
		return c.fn(ctx, nil)
	}
	transactor, ok := store.As[store.Transactor](r.guard.store)
	if !ok {
		return nil, ErrTxUnsupported
	}
	err := r.transactStep(ctx, transactor, func(ctx context.Context, tx *sql.Tx) (store.Steps, error) {
		value, failure = c.fn(ctx, tx)
		return "", failure
	})
	end := contract.FindTxEnd(err, failure)
	r.guard.reporter.logEndedTx(ctx, r.key, end)
	invalid := value != nil && failure == nil && errors.Is(err, store.ErrInvalid)
	if invalid || errors.Is(end, contract.ErrUnknown) { // The function may have committed, and would in each retry.
		return nil, Permanent(fmt.Errorf("%w: %w", ErrStepResultLost, opaque(err)))
	}
	if err != nil && !IsAlreadyDone(failure) && errors.Is(r.ctx.Err(), context.Canceled) {
		r.stepState().skipped.Store(true) // A canceled delivery, as in a shutdown, rolls the transaction back.
	}
	return value, cmp.Or(failure, err)
}

// dryRun applies the rules for names and results to a step that has returned value, and fills c.decoded.
func (s *stepState) dryRun(ctx context.Context, c stepCall, value any) error {
	s.writes.Add(1) // The step has had its effect, even if it breaks a rule.
	if err := c.check(ctx, s.run); err != nil {
		return err
	}
	c.kind = plainStep
	c.fn = func(context.Context, *sql.Tx) (any, error) { return value, nil }
	_, _, err := s.do(context.WithoutCancel(ctx), c)
	return err
}

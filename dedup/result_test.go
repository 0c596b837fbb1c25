package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestAMarkDoesNotHideAJoinedFailure(t *testing.T) {
	notStarted := dedup.NotStarted(errBoom)
	done := dedup.AlreadyDone(errBoom)
	bad := dedup.Permanent(errBoom)
	const (
		deliveries  = 20
		maxAttempts = 3
	)
	for name, c := range map[string]struct {
		err      error
		runs     int
		finished bool
	}{
		"NotStarted and a failure":   {errors.Join(notStarted, errBoom), maxAttempts, false},
		"the same with two %w":       {fmt.Errorf("%w: %w", errBoom, notStarted), maxAttempts, false},
		"NotStarted twice":           {errors.Join(notStarted, fmt.Errorf("b: %w", notStarted)), deliveries, false},
		"NotStarted around a join":   {dedup.NotStarted(errors.Join(errBoom, errBoom)), deliveries, false},
		"NotStarted and Permanent":   {errors.Join(notStarted, bad), 1, false},
		"Permanent around it":        {dedup.Permanent(notStarted), 1, false},
		"Permanent and a failure":    {errors.Join(errBoom, bad), 1, false},
		"AlreadyDone and a failure":  {dedup.WithClass("a", errors.Join(done, errBoom)), maxAttempts, false},
		"AlreadyDone and NotStarted": {errors.Join(done, notStarted), maxAttempts, false},
		"AlreadyDone and Permanent":  {errors.Join(done, bad), 1, false},
		"AlreadyDone twice":          {errors.Join(done, nil, done), 1, true},
		"a panic with AlreadyDone":   {&dedup.PanicError{Value: done}, maxAttempts, false},
	} {
		for kind, handler := range map[string]func(context.Context) error{
			"handler": func(context.Context) error { return c.err },
			"step": func(ctx context.Context) error {
				_, err := dedup.Step(ctx, "a", func(context.Context) (any, error) { return nil, c.err })
				return err
			},
		} {
			withOrder(t, func(o *order) {
				o.policy.MaxAttempts = maxAttempts
				var runs int
				var r dedup.Result
				for range deliveries {
					r = o.run(func(ctx context.Context) error { runs++; return handler(ctx) })
				}
				if runs != c.runs || r.Outcome.Finished() != c.finished {
					t.Errorf("%s from a %s: got %d runs and %v, want %d and finished=%v", name, kind, runs, r.Outcome, c.runs, c.finished)
				}
			})
		}
	}
}

func TestNotStartedIsNotRepeatedDuringMaxWait(t *testing.T) {
	withOrder(t, func(o *order) {
		d := dedup.Delivery{Key: key("1"), MaxWait: time.Minute}
		calls := 0
		r := o.Deliver(o.t.Context(), d, func(context.Context) error {
			calls++
			return dedup.NotStarted(errBoom)
		})
		if calls != 1 || errors.Is(r.Err, dedup.ErrExhausted) || !dedup.IsNotStarted(r.Err) {
			t.Errorf("got %d calls and %v, want one call and only the handler's error", calls, r.Err)
		}
	})
}

func TestANilPointerAsAnErrorFailsOnlyItsMessage(t *testing.T) {
	var typedNil *fs.PathError // Its methods Error and Unwrap panic.
	for _, err := range []error{typedNil, fmt.Errorf("open: %w", typedNil)} {
		withOrder(t, func(o *order) {
			o.policy.Verifier = func(context.Context, store.Key) (dedup.Verdict, error) { return dedup.Unknown, err }
			for _, outcome := range []dedup.Outcome{dedup.Failed, dedup.Deferred} {
				r := o.run(func(context.Context) error { return err })
				if r.Outcome != outcome || dedup.ClassOf(r.Err) != "panic" {
					t.Errorf("got %v, %v; want %v with a panic as the error", r.Outcome, r.Err, outcome)
				}
			}
		})
	}
}

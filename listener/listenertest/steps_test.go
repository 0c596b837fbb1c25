package listenertest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
)

// stepFunc is dedup.Step or dedup.StepOnce.
type stepFunc = func(context.Context, string, func(context.Context) (bool, error)) (bool, error)

// inStep returns a handler that calls do in the step "pay".
func (*world) inStep(step stepFunc, do func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := step(ctx, "pay", func(ctx context.Context) (bool, error) { return true, do(ctx) })
		return err
	}
}

// runsAtSteps returns those runs of a test of body that have their fault at a write of a step.
func runsAtSteps(t *testing.T, body func(*world) error, faults ...listenertest.Fault) (runs []string) {
	t.Helper()
	err := listenertest.TestCrashes(func(r *listenertest.Run) error {
		if strings.Contains(r.String(), "step") {
			runs = append(runs, r.String())
		}
		return body(&world{Run: r})
	}, faults...)
	if err != nil {
		t.Error(err)
	}
	return runs
}

func (w *world) deliverTo(handler func(context.Context) error) {
	w.handle(handler)
	w.Start(w.listen)
	w.Deliver(order("7"))
}

func TestAHandlerWithoutStepsGetsNoRunsForThem(t *testing.T) {
	if runs := runsAtSteps(t, func(w *world) error { w.deliverTo(w.chargeOnce); return nil }); runs != nil {
		t.Errorf("got the runs %q, want none", runs)
	}
}

func TestUnstartedStepOnceIsReportedWhenReverted(t *testing.T) {
	got := runsAtSteps(t, func(w *world) error {
		calls := 0
		pay := w.inStep(dedup.StepOnce, func(context.Context) error {
			if calls++; calls == 1 {
				return dedup.NotStarted(errBoom)
			}
			return nil
		})
		w.deliverTo(func(ctx context.Context) error {
			_, err := dedup.Step(ctx, "check", func(context.Context) (bool, error) { return true, nil })
			return errors.Join(err, pay(ctx))
		})
		return nil
	}, listenertest.Rejected)
	want := []string{
		`rejection of save of step "check"`, `rejection of start of step "pay"`, `rejection of save of step "pay"`,
		`rejection of start of step "pay" #2`, `rejection of save of step "pay" #2`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the runs\n%q, want\n%q", got, want)
	}
}

// Deferred functions run after a simulated crash. A step that they saved would be skipped by the next process.
func TestADeadProcessSavesNoStep(t *testing.T) {
	runsAtSteps(t, func(w *world) error {
		pay := w.inStep(dedup.Step, w.chargeOnce)
		w.deliverTo(func(ctx context.Context) error {
			defer w.inStep(dedup.Step, func(context.Context) error { return nil })(ctx)
			return pay(ctx)
		})
		if w.charges != 1 {
			return fmt.Errorf("%d charges", w.charges)
		}
		return nil
	}, listenertest.CrashBefore)
}

func TestAStepTxWithoutADatabaseIsRejected(t *testing.T) {
	runsAtSteps(t, func(w *world) (err error) {
		w.deliverTo(func(ctx context.Context) error {
			_, err = dedup.StepTx(ctx, "insert", func(context.Context, *sql.Tx) (bool, error) { return true, nil })
			return nil
		})
		if !errors.Is(err, dedup.ErrTxUnsupported) {
			return fmt.Errorf("got %v, want ErrTxUnsupported", err)
		}
		return nil
	}, listenertest.DuplicateAfterAck)
}

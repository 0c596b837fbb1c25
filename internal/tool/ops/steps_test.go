package ops_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// order is a handler with the steps lock and pay, for the key "1".
type order struct {
	*shop
	locks, payments int
}

// run delivers a message whose handler runs the step lock and then rest.
func (o *order) run(message uint64, rest func(context.Context) error) dedup.Result {
	o.messages = []inspect.Message{{Key: key("1"), Number: message, Send: func(context.Context) error { return o.down }}}
	d := dedup.Delivery{Key: key("1"), Message: message, Policy: dedup.Policy{Retention: 72 * time.Hour}}
	return o.guard.Deliver(o.Context(), d, func(ctx context.Context) error {
		if _, err := dedup.Step(ctx, "lock", func(context.Context) (int, error) { o.locks++; return 0, nil }); err != nil {
			return err
		}
		return rest(ctx)
	})
}

func returns(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

// pay delivers a message with the key "1" whose fingerprint is its number. The handler saves a step and returns err.
func (s *shop) pay(number uint64, err error) dedup.Result {
	defer time.Sleep(1001 * time.Millisecond)
	d := dedup.Delivery{Key: key("1"), Message: number, Fingerprint: store.Fingerprint(number)}
	s.messages = append(s.messages, inspect.Message{
		Key: d.Key, Number: number, ID: fmt.Sprint("m", number), Fingerprint: d.Fingerprint, Sent: time.Now(),
		Send: func(context.Context) error { return s.down },
	})
	return s.guard.Deliver(s.Context(), d, func(ctx context.Context) error {
		_, errStep := dedup.Step(ctx, "lock", func(context.Context) (int, error) { return 0, nil })
		return errors.Join(errStep, err)
	})
}

func TestConflictIsShownAndSurvivesAllChangesExceptForget(t *testing.T) {
	for name, c := range map[string]struct {
		failure error // of the first message
		change  ops.Change
		want    string // in the error
	}{
		"replay of the conflict":            {nil, ops.Change{Action: ops.Replay, Force: true, MessageID: "m2"}, "new business key"},
		"its dry run":                       {nil, ops.Change{Action: ops.Replay, Force: true, MessageID: "m2", DryRun: true}, "new business key"},
		"replay of a conflict with steps":   {dedup.Permanent(errBug), ops.Change{Action: ops.Replay, Force: true, MessageID: "m2"}, "Change.MessageID"},
		"replay of the dead letter":         {dedup.Permanent(errBug), replay, "restored to dead"},
		"a replay that is taken back":       {nil, ops.Change{Action: ops.Replay, Force: true, MessageID: "m1"}, "restored to done"},
		"mark-done of a key that has steps": {errBug, ops.Change{Action: ops.MarkDone}, "<nil>"},
	} {
		inShop(t, func(s *shop) {
			s.pay(1, c.failure)
			s.pay(2, nil)
			e, _ := s.Get(s.Context(), key("1"))
			found, err := s.Messages(s.Context(), key("1"), 0)
			keepsError := e.Status != ops.Done // An unfinished key shows why its own message has failed.
			if err != nil || len(found) != 2 || found[0].Conflict || !found[1].Conflict || (e.Error != "conflict") != keepsError {
				s.Errorf("%s: got %+v, %v and the error class %q, want the second message as a conflict", name, found, err, e.Error)
			}
			s.down = errors.New("down")
			if err := s.apply(c.change, []ops.Entry{e}); !strings.Contains(fmt.Sprint(err), c.want) {
				s.Errorf("%s: got %v, want %q", name, err, c.want)
			}
			if r := s.pay(2, nil); !r.Conflict {
				s.Errorf("%s: got %+v afterwards, want a conflict", name, r)
			}
		})
	}
}

func TestStepsSurviveAllChangesExceptForget(t *testing.T) {
	for name, c := range map[string]struct {
		action  ops.Action
		message uint64
		failure error
		broker  error
		life    time.Duration // the least time that the record has left after the change
		locks   int
	}{
		"replay of a retrying key":      {ops.Replay, 1, errBug, nil, 23 * time.Hour, 1},
		"replay of a dead key":          {ops.Replay, 1, dedup.Permanent(errBug), nil, 71 * time.Hour, 1},
		"a replay that is taken back":   {ops.Replay, 1, dedup.Permanent(errBug), errors.New("down"), 71 * time.Hour, 1},
		"replay of a done key":          {ops.Replay, 1, nil, nil, 0, 2},
		"forget":                        {ops.Forget, 1, dedup.Permanent(errBug), nil, 0, 2},
		"replay without message number": {ops.Replay, 0, errBug, nil, 0, 1},
	} {
		inShop(t, func(s *shop) {
			o := &order{shop: s}
			o.run(c.message, returns(c.failure))
			s.down = c.broker
			err := s.apply(ops.Change{Force: true, Action: c.action}, s.selected(everything))
			if e, _ := s.Get(s.Context(), key("1")); e.Record.ExpiresIn < c.life {
				s.Errorf("%s: the steps expire in %v, want at least %v", name, e.Record.ExpiresIn, c.life)
			}
			if r := o.run(c.message, returns(nil)); !errors.Is(err, c.broker) || r.Outcome != dedup.Ran || o.locks != c.locks {
				s.Errorf("%s: got %v, %v and %d locks, want %d", name, err, r, o.locks, c.locks)
			}
		})
	}
}

func TestAReleasedKeyKeepsItsSteps(t *testing.T) {
	inShop(t, func(s *shop) {
		o := &order{shop: s}
		o.run(1, func(context.Context) error {
			if err := s.apply(ops.Change{Action: ops.Release}, s.selected(everything)); err != nil {
				s.Error(err)
			}
			return errBug
		})
		if r := o.run(1, returns(nil)); r.Outcome != dedup.Ran || o.locks != 1 {
			s.Errorf("got %v and %d locks, want one", r, o.locks)
		}
	})
}

func TestAReplayThatWouldLoseStepsIsRejected(t *testing.T) {
	inShop(t, func(s *shop) {
		(&order{shop: s}).run(0, returns(dedup.Permanent(errBug)))
		for _, dryRun := range []bool{true, false} {
			err := s.apply(ops.Change{Action: ops.Replay, Force: true, DryRun: dryRun}, s.selected(everything))
			if e, _ := s.Get(s.Context(), key("1")); err == nil || !strings.Contains(err.Error(), "lose its steps") || len(e.Steps()) != 1 {
				s.Errorf("dry run %v: got %v and the steps %v, want a rejection", dryRun, err, e.Steps())
			}
		}
	})
}

// This follows "A step has an unknown outcome or a lost result" in docs/runbook.md.
func TestAStepWithoutAResultCanBeResolved(t *testing.T) {
	for status, c := range map[string]struct {
		result         string
		failure, cause error
		lookUp         string // the name of the step that asks the callee
	}{
		"outcome unknown": {"", context.DeadlineExceeded, dedup.ErrStepUnknown, "pay"},
		"result lost":     {strings.Repeat("x", store.MaxSteps), nil, dedup.ErrStepResultLost, "look-up-payment"},
	} {
		for _, remedy := range []ops.Action{ops.Replay, ops.MarkDone, ops.Forget} {
			inShop(t, func(s *shop) {
				o := &order{shop: s}
				result := c.result
				failure := c.failure
				pay := func(ctx context.Context) error {
					_, err := dedup.StepOnce(ctx, "pay", func(context.Context) (string, error) { o.payments++; return result, failure })
					return err
				}
				o.run(1, pay)
				result = ""
				failure = nil
				if err := s.apply(replay, s.selected(everything)); err != nil || !dedup.IsPermanent(o.run(1, pay).Err) {
					s.Errorf("%s: got %v, want a replay alone to end in a dead letter again", status, err)
				}
				time.Sleep(2 * time.Second)
				e, _ := s.Get(s.Context(), key("1"))
				if got := e.Steps(); len(got) != 2 || got[1] != (ops.Step{Name: "pay", Status: status}) || e.Error != status {
					s.Errorf("got %v and the error %q, want %s", got, e.Error, status)
				}
				err := s.apply(ops.Change{Action: remedy}, []ops.Entry{e})
				r := o.run(1, func(ctx context.Context) error {
					err := pay(ctx)
					if remedy == ops.Replay && errors.Is(err, c.cause) {
						_, err = dedup.Step(ctx, c.lookUp, func(context.Context) (string, error) { return "P1", nil })
					}
					return err
				})
				want := map[ops.Action]int{ops.Replay: 1, ops.MarkDone: 1, ops.Forget: 2}[remedy]
				if err != nil || !r.Outcome.Finished() || o.locks != want || o.payments != want {
					s.Errorf("%s, %s: got %v, %v, %d locks and %d payments, want %d", status, remedy, err, r, o.locks, o.payments, want)
				}
			})
		}
	}
}

func TestStepsAreSafeToPrint(t *testing.T) {
	for saved, want := range map[store.Steps][2]string{
		store.NewSteps(1, "d\ta\x1b\t\"\u202e\"\n"): {
			`[{"name":"a\\x1b","status":"finished"}]`, `[{"name":"a\\x1b","status":"finished","result":"\"\\u202e\""}]`,
		},
		store.NewSteps(1, "d\tcut"): {`[{"name":"","status":"damaged"}]`, `[{"name":"","status":"damaged"}]`},
	} {
		e := ops.Entry{Record: store.Record{Steps: saved}}
		for i, e := range []ops.Entry{e, e.WithResults()} {
			if got, err := json.Marshal(e); !strings.Contains(string(got), `"steps":`+want[i]) {
				t.Errorf("got %s, %v, want %s", got, err, want[i])
			}
		}
	}
}

package ops_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// addOrdered adds a dead letter from an ordered consumer for each word in text. A word is the message's queue, or "?"
// if the queue is unknown, followed by any of these flags:
//
//	left      has the class "left", which tests use to exclude it from the replay
//	fails     its replay becomes a dead letter again
//	gone      the broker has deleted it
//	unlisted  only the dead-letter queue has it
//	twice     has a second copy that does not record its queue
func (f *deadLetterFixture) addOrdered(text string) {
	for i, word := range strings.Fields(text) {
		parts := strings.Split(word, ",")
		has := func(mark string) bool { return slices.Contains(parts, mark) }
		listed := &status.Failure{Error: "timeout", MessageID: fmt.Sprint("m", len(f.broker.Messages)+1)}
		if has("left") {
			listed.Error = "left"
		}
		if has("unlisted") {
			listed = nil
		}
		queue := strings.TrimPrefix(parts[0], "?")
		m := f.add(fmt.Sprint("K", i), inspect.Message{Dead: true, Ordered: true, OrderKey: queue}, listed)
		added := &f.broker.Messages[len(f.broker.Messages)-1]
		switch {
		case has("fails"):
			added.Send = func(ctx context.Context) error { return f.die(ctx, m) }
		case has("gone"):
			*added = inspect.Message{}
		case has("twice"):
			m.OrderKey = ""
			defer func() { f.broker.Messages = append(f.broker.Messages, m) }()
		}
		time.Sleep(time.Second)
	}
}

// die simulates a consumer that runs m and dead-letters it.
func (f *deadLetterFixture) die(ctx context.Context, m inspect.Message) error {
	one := contract.Single(f.store)
	owner := store.NewOwner().For(m.Number)
	_, err := one.Claim(ctx, store.Claim{Key: m.Key, Owner: owner, Lease: time.Minute, AttemptRetention: time.Hour})
	return errors.Join(err, one.DeadLetter(ctx, m.Key, owner, time.Hour))
}

func TestAReplayKeepsOrderWithinAQueue(t *testing.T) {
	for name, c := range map[string]struct {
		deadLetters string
		ran         []uint64 // counted from 1
		held        string   // the message that holds the others back
	}{
		"an earlier message is left out":             {"a,left a b b", []uint64{3, 4}, "m1"},
		"a later message is left out":                {"a a,left b", []uint64{1, 3}, ""},
		"a replay fails again":                       {"a,fails a b b", []uint64{3, 4}, "m1"},
		"only the dead-letter queue has the first":   {"a,unlisted a b", []uint64{3}, "m1"},
		"the last copy of the first lacks its queue": {"a,left,twice a b", []uint64{3}, "m1"},
		"the replayed copy lacks its queue":          {"a,left b,twice b", []uint64{2, 3}, ""},
		"an unknown queue holds later ones back":     {"a ?,left b", []uint64{1}, "m2"},
		"an unknown queue fails":                     {"a ?,fails b", []uint64{1}, "m2"},
		"an unknown queue waits for all earlier":     {"a,fails b ? b", []uint64{2}, "m1"},
		"an unknown queue runs in its turn":          {"a a ? b", []uint64{1, 2, 3, 4}, ""},
		"a deleted message holds later ones back":    {"a a,gone b", []uint64{1}, "m2"},
		"a deleted message is left out":              {"a a,gone,left b", []uint64{1}, "m2"},
	} {
		for _, change := range []ops.Change{{}, {Force: true}, {DryRun: true}} {
			if change.DryRun && strings.Contains(c.deadLetters, "fails") {
				continue
			}
			t.Run(fmt.Sprintf("%s/force %t/dry run %t", name, change.Force, change.DryRun), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newDeadLetterFixture(t)
					f.watch(time.Time{})
					f.addOrdered(c.deadLetters)
					selected := slices.DeleteFunc(f.list().Open, func(e ops.Entry) bool { return e.Error != "timeout" })
					change.Action = ops.Replay
					change.Who = "ann"
					change.Reason = "test"
					var fine int
					var errs error
					f.check(f.admin.Apply(t.Context(), change, selected, func(r ops.Result) {
						errs = errors.Join(errs, r.Err)
						if r.Err == nil {
							fine++
						}
					}))
					if fine != len(c.ran) || (!change.DryRun && !slices.Equal(f.sent, c.ran)) {
						t.Errorf("got %d fine, the runs %v and %v, want %v", fine, f.sent, errs, c.ran)
					}
					advice := "the earlier message " + c.held + " is not done: replay, mark-done or dismiss"
					if got := fmt.Sprint(errs); strings.Contains(got, "force") || strings.Contains(got, advice) != (c.held != "") {
						t.Errorf("got %v, want no force, and the name of the earlier message %q", errs, c.held)
					}
				})
			})
		}
	}
}

func TestClosingAnEarlierDeadLetterUnblocksItsQueue(t *testing.T) {
	for _, action := range []ops.Action{ops.Replay, ops.MarkDone, ops.Dismiss} {
		synctest.Test(t, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			f.addOrdered("a a")
			first := f.list().Open[0]
			later := f.get(f.broker.Messages[1])
			if err := f.apply(ops.Replay, true, later); err == nil {
				t.Error("a key has overtaken an earlier dead letter")
			}
			if action == ops.MarkDone {
				first = f.get(f.broker.Messages[0])
			}
			f.check(f.apply(action, false, first))
			f.check(f.apply(ops.Replay, true, later))
		})
	}
}

func TestClassesAreReplayedTogetherOnlyIfTheyMayShareAQueue(t *testing.T) {
	for deadLetters, want := range map[string]bool{"a,left b b": false, "a,left a": true, "a,left ?": true, "? a b": false} {
		synctest.Test(t, func(t *testing.T) {
			f := newDeadLetterFixture(t)
			f.addOrdered(deadLetters)
			if got := f.list().ReplayTogether; got != want {
				t.Errorf("%s: got %t, want %t", deadLetters, got, want)
			}
		})
	}
}

func TestThePhasesOfAnOrderedReplayCountTheLaterRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDeadLetterFixture(t)
		f.watch(time.Time{})
		f.addOrdered("a a a b")
		got := map[ops.Phase][]int{}
		c := ops.Change{OnPhase: func(p ops.Phase, left int) { got[p] = append(got[p], left) }}
		f.replay(t.Context(), c, f.selectAll())
		if want := []int{4, 2, 1}; !slices.Equal(got[ops.Checking], want) || !slices.Equal(got[ops.Waiting], want) {
			t.Errorf("got %v keys left, want %v in each phase of the rounds", got, want)
		}
	})
}

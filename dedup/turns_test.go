package dedup_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

func TestMessagesWithOneKeyTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, nil)
		ds := ofKeys("fails", "other", "fails", "fails", "other", "busy", "busy")
		for i := range ds { // another event of the order: its key is not the same
			if i == 1 || i == 4 {
				ds[i].Key.ID, ds[i].Key.Tag = "fails", "another"
			}
		}
		if _, err := b.one.Claim(t.Context(), claimOf(ds[5])); err != nil {
			t.Fatal(err)
		}
		var turns [][]int
		results := b.InTurns(t.Context(), pointers(ds), func(at []int) []dedup.Result {
			turns = append(turns, slices.Clone(at))
			part := make([]dedup.Delivery, len(at))
			for n, i := range at {
				part[n] = ds[i]
			}
			return b.DeliverEach(t.Context(), part, 1, func(_ context.Context, n int) error {
				if at[n] == 0 {
					return errBoom
				}
				return nil
			})
		})
		wantOutcomes(t, results, dedup.Failed, dedup.Ran, dedup.Ran, dedup.Skipped, dedup.Skipped, dedup.Deferred, dedup.Deferred)
		if want := [][]int{{0, 1, 5}, {2}}; !slices.EqualFunc(turns, want, slices.Equal[[]int]) {
			t.Errorf("turns: got %v, want %v", turns, want)
		}
	})
}

func TestAMessageRunsAlthoughTheOneBeforeItWillNotBegin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ds := newBench(t, nil), ofKeys("1", "1")
		results := b.InTurns(t.Context(), pointers(ds), func(at []int) []dedup.Result {
			return []dedup.Result{b.Deliver(t.Context(), ds[at[0]], func(context.Context) error {
				if at[0] == 0 {
					return dedup.NotStarted(errBoom)
				}
				return nil
			})}
		})
		wantOutcomes(t, results, dedup.Deferred, dedup.Ran)
	})
}

func pointers(ds []dedup.Delivery) []*dedup.Delivery {
	all := make([]*dedup.Delivery, len(ds))
	for i := range ds {
		all[i] = &ds[i]
	}
	return all
}

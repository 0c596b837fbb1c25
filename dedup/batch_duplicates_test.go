package dedup_test

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

func TestMessagesWithOneKeyTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := ofKeys("fails", "other", "fails", "fails", "other", "busy", "busy")
		for i := range ds { // another event of the order: its key is not the same
			if i == 1 || i == 4 {
				ds[i].Key.ID = "fails"
				ds[i].Key.Tag = "another"
			}
		}
		if _, err := b.one.Claim(t.Context(), claimOf(ds[5])); err != nil {
			t.Fatal(err)
		}
		var ran []int
		results := deliverEach(t.Context(), b, ds, 1, func(_ context.Context, i int) error {
			ran = append(ran, i)
			if i == 0 {
				return errBoom
			}
			return nil
		})
		wantOutcomes(t, results, dedup.Failed, dedup.Ran, dedup.Ran, dedup.Skipped, dedup.Skipped, dedup.Deferred, dedup.Deferred)
		if want := []int{0, 1, 2}; !slices.Equal(ran, want) {
			t.Errorf("handlers: got %v, want %v", ran, want)
		}
	})
}

func TestMessageRunsEvenIfItsPredecessorCannotStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := ofKeys("1", "1")
		results := deliverEach(t.Context(), b, ds, 1, func(_ context.Context, i int) error {
			if i == 0 {
				return dedup.NotStarted(errBoom)
			}
			return nil
		})
		wantOutcomes(t, results, dedup.Deferred, dedup.Ran)
	})
}

func TestEveryKindOfDeliveryInABatchGetsOneResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		ds := ofKeys("1", "1", "2", "3", "1", "4")
		ds[0].Err = errBoom
		ds[3].Redelivered = true
		ds[5].Tx = func(context.Context, *sql.Tx) error { return nil }
		calls := make(chan []int, len(ds))
		reported := make([]dedup.Result, len(ds))
		results := b.DeliverBatch(t.Context(), ds, dedup.BatchOptions{
			BatchHandler: func(_ context.Context, indices []int) error { calls <- indices; return nil },
			OnResult:     func(i int, r dedup.Result) { reported[i] = r },
		})
		wantOutcomes(t, results, dedup.Deferred, dedup.Ran, dedup.Ran, dedup.Ran, dedup.Skipped, dedup.Deferred)
		want(t, results[0], dedup.Deferred, errBoom)
		want(t, results[5], dedup.Deferred, dedup.ErrTxUnsupported)
		got := [][]int{<-calls, <-calls}
		slices.SortFunc(got, slices.Compare)
		if want := [][]int{{1, 2}, {3}}; !slices.EqualFunc(got, want, slices.Equal[[]int]) {
			t.Errorf("calls of the batch handler: got %v, want %v", got, want)
		}
		if !slices.Equal(reported, results) {
			t.Errorf("OnResult: got %v, want %v", reported, results)
		}
	})
}

// batchDeliverer is a Guard, or a test fixture that embeds one.
type batchDeliverer interface {
	DeliverBatch(context.Context, []dedup.Delivery, dedup.BatchOptions) []dedup.Result
}

func deliverEach(
	ctx context.Context, g batchDeliverer, ds []dedup.Delivery, parallel int, handler func(context.Context, int) error,
) []dedup.Result {
	return g.DeliverBatch(ctx, ds, dedup.BatchOptions{Handler: handler, Parallel: parallel})
}

func deliverTogether(
	ctx context.Context, g batchDeliverer, ds []dedup.Delivery, handler func(context.Context, []int) error,
) []dedup.Result {
	return g.DeliverBatch(ctx, ds, dedup.BatchOptions{BatchHandler: handler})
}

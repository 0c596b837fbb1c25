package dedup_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func ofKeys(ids ...string) (ds []dedup.Delivery) {
	for _, id := range ids {
		ds = append(ds, dedup.Delivery{Key: key(id), Policy: short()})
	}
	return ds
}

func wantOutcomes(t *testing.T, results []dedup.Result, want ...dedup.Outcome) {
	t.Helper()
	var got []dedup.Outcome
	for _, r := range results {
		got = append(got, r.Outcome)
	}
	if !slices.Equal(got, want) {
		t.Errorf("outcomes: got %v, want %v", got, want)
	}
}

func TestEachMessageOfABatchHasItsOwnOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		want(t, b.Deliver(t.Context(), ofKeys("done")[0], succeed), dedup.Ran, nil)
		ds := ofKeys("done", "ok", "fails", "panics", "exits", "dead")
		results := deliverEach(t.Context(), b, ds, 4, func(ctx context.Context, i int) error {
			if running, ok := dedup.FromContext(ctx); !ok || running.Key != ds[i].Key {
				t.Errorf("message %d runs as %+v, %t", i, running, ok)
			}
			switch ds[i].Key.ID {
			case "fails":
				return errBoom
			case "panics":
				panic(errBoom)
			case "exits":
				runtime.Goexit()
			case "dead":
				return dedup.Permanent(errBoom)
			}
			return nil
		})
		wantOutcomes(t, results, dedup.Skipped, dedup.Ran, dedup.Failed, dedup.Failed, dedup.Failed, dedup.Dead)
		again := deliverEach(t.Context(), b, ds, 4, func(context.Context, int) error { return nil })
		wantOutcomes(t, again, dedup.Skipped, dedup.Skipped, dedup.Ran, dedup.Ran, dedup.Ran, dedup.Dead)
	})
}

func TestEachRespectsTheParallelLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		var mu sync.Mutex
		running := 0
		most := 0
		start := time.Now()
		deliverEach(t.Context(), b, ofKeys("1", "2", "3", "4", "5", "6"), 2, func(context.Context, int) error {
			mu.Lock()
			running++
			most = max(most, running)
			mu.Unlock()
			time.Sleep(time.Second)
			mu.Lock()
			running--
			mu.Unlock()
			return nil
		})
		if took := time.Since(start); most != 2 || took > 3100*time.Millisecond {
			t.Errorf("got %d concurrent handlers in %v, want 2 in 3s", most, took)
		}
	})
}

func TestNoAcknowledgementWaitsForResultsToBeGathered(t *testing.T) {
	for _, oneByOne := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newFixture(t, nil)
			work := []time.Duration{time.Millisecond, 3 * time.Millisecond, 8 * time.Millisecond, 9 * time.Millisecond}
			o := dedup.BatchOptions{
				Parallel: len(work),
				Handler:  func(_ context.Context, i int) error { time.Sleep(work[i]); return nil },
			}
			start := time.Now()
			if oneByOne {
				o.OnResult = func(i int, _ dedup.Result) {
					if got := time.Since(start); got != work[i] {
						t.Errorf("got result %d after %v, want %v", i, got, work[i])
					}
				}
			}
			b.DeliverBatch(t.Context(), ofKeys("1", "2", "3", "4"), o)
			if got := time.Since(start); got != slices.Max(work) {
				t.Errorf("the batch took %v, want %v like its slowest handler", got, slices.Max(work))
			}
		})
	}
}

func TestAMessageThatWaitedTooLongForItsTurnIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := ofKeys("slow", "late")
		d[1].Policy.MaxConsumeTime = 5 * time.Second
		results := deliverEach(t.Context(), b, d, 1, func(_ context.Context, i int) error {
			if i == 1 {
				t.Error("the late one ran")
			}
			time.Sleep(10 * time.Second)
			return nil
		})
		wantOutcomes(t, results, dedup.Ran, dedup.Deferred)
		want(t, b.Deliver(t.Context(), d[1], succeed), dedup.Ran, nil)
	})
}

func TestBatchUsesOneCallToClaimAndOneToSettle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := &countingBatches{}
		b := newFixture(t, func(s store.Store) store.Store { calls.Store = s.(*memstore.Store); return calls })
		ds := ofKeys("1", "2", "3", "4")
		fn := func(_ context.Context, i int) error {
			if i == 3 {
				return errBoom
			}
			return nil
		}
		wantOutcomes(t, deliverEach(t.Context(), b, ds, 8, fn), dedup.Ran, dedup.Ran, dedup.Ran, dedup.Failed)
		calls.want(t, "claims 4", "settles 4")
		deliverEach(t.Context(), b, ds, 8, fn)
		calls.want(t, "claims 4", "settles 1")
		deliverTogether(t.Context(), b, ofKeys("5", "6"), func(context.Context, []int) error { return nil })
		calls.want(t, "claims 2", "settles 2")
	})
}

func TestACompleteBatchIsRecordedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		start := time.Now()
		deliverEach(t.Context(), b, ofKeys("1", "2", "3"), 8, func(context.Context, int) error { return nil })
		if took := time.Since(start); took != 0 {
			t.Errorf("took %v, want no wait: there is nobody left to wait for", took)
		}
	})
}

func TestCallsForABatchHaveADeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, func(s store.Store) store.Store { return timedBatches{s, t} })
		ctx, cancel := context.WithCancel(t.Context())
		var started sync.WaitGroup
		started.Add(2)
		results := deliverEach(ctx, b, ofKeys("1", "2"), 8, func(context.Context, int) error {
			started.Done()
			started.Wait()
			cancel() // the outcomes are still recorded
			return nil
		})
		wantOutcomes(t, results, dedup.Ran, dedup.Ran)
	})
}

// timedBatches is a store that may wait.
type timedBatches struct {
	store.Store
	t *testing.T
}

func (b timedBatches) check(ctx context.Context) {
	if at, ok := ctx.Deadline(); !ok || time.Until(at) != settings.CallTimeout || ctx.Err() != nil {
		b.t.Errorf("the call may take until %v, %t, %v; want one second", at, ok, ctx.Err())
	}
}

func (b timedBatches) Claim(ctx context.Context, claims []store.Claim) {
	b.check(ctx)
	b.Store.Claim(ctx, claims)
}

func (b timedBatches) Settle(ctx context.Context, settlements []store.Settlement) {
	b.check(ctx)
	b.Store.Settle(ctx, settlements)
}

func TestEarlyFinisherInBatchIsRecordedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := ofKeys("quick", "slow")
		deliverEach(t.Context(), b, d, 2, func(ctx context.Context, i int) error {
			if i == 1 {
				time.Sleep(time.Second)
				want(t, b.Deliver(context.Background(), d[0], mustNotRun(t)), dedup.Skipped, nil)
			}
			return nil
		})
	})
}

func TestBatchWithLostRepliesFallsBackToSingleCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := &countingBatches{lose: true}
		b := newFixture(t, func(s store.Store) store.Store { calls.Store = s.(*memstore.Store); return calls })
		ds := ofKeys("1", "2", "3")
		results := deliverEach(t.Context(), b, ds, 8, func(context.Context, int) error { return nil })
		wantOutcomes(t, results, dedup.Ran, dedup.Ran, dedup.Ran)
		for _, r := range results {
			if r.Attempt != 1 || r.Completion() != store.Completed {
				t.Errorf("got %+v, want completed at attempt 1", r)
			}
		}
	})
}

// countingBatches notes the calls to a store in memory, and loses the replies of
// whole batches.
type countingBatches struct {
	*memstore.Store
	lose  bool
	mu    sync.Mutex // guards calls
	calls []string
}

func (c *countingBatches) note(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, fmt.Sprintf(format, args...))
}

func (c *countingBatches) want(t *testing.T, want ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.calls, want) {
		t.Errorf("calls: got %q, want %q", c.calls, want)
	}
	c.calls = nil
}

func (c *countingBatches) Claim(ctx context.Context, claims []store.Claim) {
	c.note("claims %d", len(claims))
	if c.Store.Claim(ctx, claims); c.lose && len(claims) > 1 {
		setResults(claims, store.ClaimResult{}, errBoom)
	}
}

func (c *countingBatches) Settle(ctx context.Context, settlements []store.Settlement) {
	c.note("settles %d", len(settlements))
	if c.Store.Settle(ctx, settlements); c.lose && len(settlements) > 1 {
		for i := range settlements {
			settlements[i].Err = errBoom
		}
	}
}

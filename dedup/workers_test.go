package dedup_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// quickly makes the guard expect quick handlers.
func quickly(t *testing.T, b *fixture) {
	t.Helper()
	results := deliverEach(t.Context(), b, ofKeys("q1", "q2"), 2, func(context.Context, int) error { return nil })
	wantOutcomes(t, results, dedup.Ran, dedup.Ran)
}

func TestASlowBatchAfterAQuickOneStillRunsInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		quickly(t, b)
		start := time.Now()
		deliverEach(t.Context(), b, ofKeys("1", "2", "3", "4", "5", "6"), 6, func(context.Context, int) error {
			time.Sleep(time.Second)
			return nil
		})
		if took := time.Since(start); took > time.Second+10*time.Millisecond {
			t.Errorf("six concurrent handlers of 1s each took %v", took)
		}
	})
}

func TestHandlersOfABatchMayWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		quickly(t, b)
		var all sync.WaitGroup
		all.Add(4)
		results := deliverEach(t.Context(), b, ofKeys("1", "2", "3", "4"), 4, func(context.Context, int) error {
			all.Done()
			all.Wait()
			return nil
		})
		wantOutcomes(t, results, dedup.Ran, dedup.Ran, dedup.Ran, dedup.Ran)
	})
}

func TestAHandlerThatExitsItsGoroutineStopsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		quickly(t, b)
		start := time.Now()
		results := deliverEach(t.Context(), b, ofKeys("1", "2", "3"), 1, func(_ context.Context, i int) error {
			if i < 2 {
				runtime.Goexit()
			}
			return nil
		})
		wantOutcomes(t, results, dedup.Failed, dedup.Failed, dedup.Ran)
		if took := time.Since(start); took != 0 {
			t.Errorf("the others waited %v", took)
		}
	})
}

func TestRunTimeCoversOnlyTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var most atomic.Int64
		g := guardWith(t, dedup.Options{Observer: dedup.ObserverFunc(func(_ context.Context, e dedup.Event) {
			most.Store(max(most.Load(), int64(e.RunTime)))
		})})
		deliverEach(t.Context(), g, ofKeys("1", "2", "3"), 1, func(context.Context, int) error {
			time.Sleep(time.Second)
			return nil
		})
		if got := time.Duration(most.Load()); got != time.Second {
			t.Errorf("longest run of three, one at a time: got %v, want 1s", got)
		}
	})
}

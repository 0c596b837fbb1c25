package dedup_test

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestWriteBackQueueExpiresEntriesLikeTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		l.set(true)
		p := dedup.Policy{OnStoreDown: dedup.RunUnprotected, Retention: time.Minute}
		b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: p}, succeed)
		time.Sleep(61 * time.Second)
	})
}

func TestSuccessJoinsNonEmptyWriteBackQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		var both sync.WaitGroup
		for i, held := range []time.Duration{time.Second, 10 * time.Second} {
			both.Go(func() { b.Deliver(t.Context(), dedup.Delivery{Key: key(strconv.Itoa(i))}, holdFor(held)) })
		}
		time.AfterFunc(500*time.Millisecond, func() { l.goAway(time.Minute) })
		time.Sleep(10*time.Second + 100*time.Millisecond)
		if got := b.Stats().PendingWrites; got != 2 {
			t.Errorf("write-back queue: got %d, want 2: it is known that the store is away", got)
		}
		both.Wait()
	})
}

func TestWriteBackQueueMergesSuccessesOfOneKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		l.goAway(time.Minute)
		var both sync.WaitGroup
		for range 2 {
			d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{OnStoreDown: dedup.RunUnprotected}}
			both.Go(func() { want(t, b.Deliver(t.Context(), d, holdFor(time.Second)), dedup.Ran, flakystore.ErrInjected) })
		}
		both.Wait()
		if got := b.Stats().PendingWrites; got != 1 {
			t.Errorf("write-back queue: got %d, want 1", got)
		}
		time.Sleep(time.Minute)
	})
}

func TestADuplicateIsAcknowledgedOnlyAfterTheRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		d := dedup.Delivery{Key: key("1")}
		start := time.Now()
		var duplicates sync.WaitGroup
		for _, after := range []time.Duration{time.Second, 10 * time.Second} {
			duplicates.Go(func() {
				time.Sleep(after)
				want(t, b.Deliver(t.Context(), d, mustNotRun(t)), dedup.Skipped, nil)
				if took := time.Since(start); took < time.Minute {
					t.Errorf("acknowledged after %v, before the store was back", took)
				}
			})
		}
		want(t, b.Deliver(t.Context(), d, losing(l, time.Minute)), dedup.Ran, nil)
		duplicates.Wait()
	})
}

func TestAFlushDoesNotWaitForTheNextTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{StoreWait: time.Second}}
		want(t, b.Deliver(t.Context(), d, losing(l, time.Minute)), dedup.Ran, flakystore.ErrInjected)
		start := time.Now()
		if b.endUnrecorded(t, 1); time.Since(start) > 10*time.Millisecond {
			t.Errorf("the flush took %v", time.Since(start))
		}
	})
}

func TestAPanicOfTheStoreLeavesASuccessInTheWriteBackQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, l := newLossy(t, losses["refused"])
		d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{StoreWait: time.Second}}
		want(t, b.Deliver(t.Context(), d, losing(l, time.Minute)), dedup.Ran, flakystore.ErrInjected)
		l.mu.Lock()
		l.away = struct{ store.Store }{} // each call panics
		l.mu.Unlock()
		if err := b.Flush(t.Context()); err != nil {
			t.Errorf("got %v, want it recorded when the store is back", err)
		}
	})
}

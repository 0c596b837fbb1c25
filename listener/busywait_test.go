package listener_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

func TestADuplicateThatWaitsIsAcknowledgedWithTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8, Policy: dedup.Policy{BusyWait: 5 * time.Second}})
		cb := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
			time.Sleep(2 * time.Second)
			return r.handler()(ctx, m)
		})
		var wg sync.WaitGroup
		wg.Go(func() { want(t, cb, success, 0, orders("1")...) })
		synctest.Wait()
		wg.Go(func() { want(t, cb, success, 0, orders("1")...) })
		wg.Go(func() { want(t, cb, success, 0, orders("2", "1")...) })
		wg.Wait()
		r.wantRan(t, "1", "2")
	})
}

func TestADrainSendsWaitingDuplicatesToTheGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{Policy: dedup.Policy{BusyWait: time.Minute}})
		cb := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
			time.Sleep(10 * time.Second)
			return r.handler()(ctx, m)
		})
		c := &slowStopper{}
		var wg sync.WaitGroup
		wg.Go(func() { want(t, cb, success, 0, orders("1")...) })
		synctest.Wait()
		wg.Go(func() {
			if result, _ := consume(t, cb, orders("1")...); result != retry || !c.stopped.Load() {
				t.Errorf("returned %v with the consumer stopped: %t; before that it costs a retry", result, c.stopped.Load())
			}
		})
		time.Sleep(time.Second)
		if got := r.Stats().Waiting; got != 1 {
			t.Errorf("waiting: got %d, want 1", got)
		}
		if err := r.Drain(time.Minute, c); err != nil {
			t.Error(err)
		}
		wg.Wait()
		r.wantRan(t, "1")
	})
}

func TestLastDeliveryOfDuplicateWaitsAtMostLastWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{
			MaxReconsumeTimes: 1, ConsumeTimeout: 40 * time.Second,
			Policy: dedup.Policy{Lease: 15 * time.Second, BusyWait: 15 * time.Second},
		})
		cb := r.Each(func(context.Context, *primitive.MessageExt) error { time.Sleep(5 * time.Minute); return nil })
		var first sync.WaitGroup
		first.Go(func() { consume(t, cb, orders("1")...) })
		synctest.Wait()
		start := time.Now()
		if result, _ := consume(t, cb, orders("1")...); result != retry {
			t.Errorf("got %v, want retry", result)
		}
		if took := time.Since(start); took < 35*time.Second || took > 41*time.Second {
			t.Errorf("took %v, want one BusyWait and the last wait", took)
		}
		first.Wait()
	})
}

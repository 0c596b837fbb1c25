package listener_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// switchableStore is a store whose claims and completes fail while it is lost.
type switchableStore struct {
	store.Store
	lost atomic.Bool
}

func (l *switchableStore) wrap(s *memstore.Store) store.Store { l.Store = s; return l }

func (l *switchableStore) Unwrap() store.Store { return l.Store }

func (l *switchableStore) err() error {
	if l.lost.Load() {
		return &store.Error{Driver: "losable", Class: store.NotApplied, Err: errBoom}
	}
	return nil
}

func (l *switchableStore) Claim(ctx context.Context, claims []store.Claim) {
	err := l.err()
	if err == nil {
		l.Store.Claim(ctx, claims)
		return
	}
	for i := range claims {
		claims[i].Err = err
	}
}

func (l *switchableStore) Settle(ctx context.Context, settlements []store.Settlement) {
	for i := range settlements {
		if err := l.err(); err != nil && settlements[i].End == store.Complete {
			settlements[i].Err = err
		} else {
			l.Store.Settle(ctx, settlements[i:i+1])
		}
	}
}

func newSwitchableStore(t *testing.T, o listener.Options) (*fixture, *switchableStore) {
	l := &switchableStore{}
	return newFixtureOn(t, o, l.wrap), l
}

func TestAnOutageOfTheStoreCostsNoRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, l := newSwitchableStore(t, listener.Options{BatchSize: 8})
		l.lost.Store(true)
		time.AfterFunc(90*time.Second, func() { l.lost.Store(false) })
		var wg sync.WaitGroup
		for _, ids := range [][]string{{"1"}, {"2", "3", "4"}} {
			wg.Go(func() { want(t, r.Each(r.handler()), success, 0, orders(ids...)...) })
			wg.Go(func() { want(t, r.Wrap(r.callback()), success, 0, delivered("orders", ids[0]+"+", 15)) })
		}
		time.Sleep(10 * time.Second)
		if got := r.Stats().WaitingForStore; got != 6 {
			t.Errorf("held: got %d, want 6", got)
		}
		time.Sleep(82 * time.Second)
		r.wantRan(t, "1", "2", "3", "4", "1+", "2+")
		wg.Wait()
	})
}

func TestAnOutageOfFiveMinutesCostsThreeRetriesAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, l := newSwitchableStore(t, listener.Options{BatchSize: 8})
		l.lost.Store(true)
		var back time.Time
		time.AfterFunc(5*time.Minute, func() { back = time.Now(); l.lost.Store(false) })
		var all sync.WaitGroup
		for _, ids := range [][]string{{"1"}, {"2", "3"}} {
			all.Go(func() {
				msgs := orders(ids...)
				for {
					result, level := consume(t, r.Each(r.handler()), msgs...)
					if result == success {
						break
					}
					time.Sleep(listener.DefaultDelayLevels()[level-1])
					for _, m := range msgs {
						m.ReconsumeTimes++
					}
				}
				if n := msgs[0].ReconsumeTimes; n > 3 {
					t.Errorf("%v: got %d retries, want 3 at most", ids, n)
				}
				if late := time.Since(back); late > 2*time.Minute+2*time.Second {
					t.Errorf("%v: ran %v after the store came back", ids, late)
				}
			})
		}
		all.Wait()
		r.wantRan(t, "1", "2", "3")
	})
}

func TestWaitingForTheStoreLeavesTheHandlerItsTime(t *testing.T) {
	const (
		lease      = 30 * time.Second
		maxConsume = 5 * time.Minute
	)
	for name, c := range map[string]struct {
		timeout, limit, want time.Duration
	}{
		"as long as anyone":       {time.Hour, 0, 100 * time.Second},
		"as long as there is":     {maxConsume + lease + 40*time.Second, 0, 40 * time.Second},
		"as long as one wants":    {time.Hour, 3 * time.Minute, 3 * time.Minute},
		"no longer than there is": {maxConsume + lease + 40*time.Second, 3 * time.Minute, 40 * time.Second},
		"not at all":              {maxConsume + lease, 0, settings.ClaimTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := dedup.Policy{Lease: lease, MaxConsumeTime: maxConsume, StoreWait: c.limit}
				for what, o := range map[string]listener.Options{
					"all":   {ConsumeTimeout: c.timeout, Policy: p},
					"topic": {ConsumeTimeout: c.timeout, Topics: []key.Topic{{Name: "orders", Policy: p}}},
				} {
					r, l := newSwitchableStore(t, o)
					l.lost.Store(true)
					start := time.Now()
					if result, _ := consume(t, r.Each(r.handler()), orders("1")...); result != retry {
						t.Errorf("%s: got %v, want retry", what, result)
					}
					if took := time.Since(start).Round(time.Second); took != c.want {
						t.Errorf("%s: held for %v, want %v", what, took, c.want)
					}
				}
			})
		})
	}
}

func TestADrainSendsWaitingMessagesToTheGateImmediately(t *testing.T) {
	for name, reconsumed := range map[string]int32{"first delivery": 0, "last delivery": 15} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, l := newSwitchableStore(t, listener.Options{BatchSize: 8})
				l.lost.Store(true)
				c := &slowStopper{}
				var wg sync.WaitGroup
				for _, ids := range [][]string{{"1"}, {"2", "3"}} {
					msgs := orders(ids...)
					for _, m := range msgs {
						m.ReconsumeTimes = reconsumed
					}
					wg.Go(func() {
						result, _ := consume(t, r.Each(r.handler()), msgs...)
						if result != retry || !c.stopped.Load() {
							t.Errorf("returned %v with the consumer stopped: %t; before that it costs a retry", result, c.stopped.Load())
						}
					})
				}
				time.Sleep(20 * time.Second)
				start := time.Now()
				if err := r.Drain(time.Minute, c); err != nil {
					t.Errorf("got %v, want a drain in time", err)
				}
				if took := time.Since(start); took > 3*time.Second {
					t.Errorf("the drain took %v", took)
				}
				wg.Wait()
				r.wantRan(t)
			})
		})
	}
}

func TestLastDeliveryWaitsForStoreUntilLastWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, l := newSwitchableStore(t, listener.Options{MaxReconsumeTimes: 1, Policy: dedup.Policy{Lease: time.Minute}})
		claim(t, r.store, "1")
		time.AfterFunc(10*time.Second, func() { l.lost.Store(true) })
		start := time.Now()
		if result, _ := consume(t, r.Each(r.handler()), orders("1")...); result != retry {
			t.Errorf("got %v, want retry", result)
		}
		if took := time.Since(start); took < 2*time.Minute || took > 2*time.Minute+10*time.Second {
			t.Errorf("took %v, want the last wait and little more", took)
		}
	})
}

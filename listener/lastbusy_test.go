package listener_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestABusyMessageOnItsLastDeliveryIsPublishedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3}).sendingTo(p)
		var cb listener.Callback
		cb = r.Each(func(context.Context, *primitive.MessageExt) error {
			m := delivered("orders", "1", 2)
			m.WithProperty(primitive.PropertyReconsumeTime, "2")
			want(t, cb, success, 0, m)
			return nil
		})
		want(t, cb, success, 0, orders("1")...)
		if len(p.sent) != 1 {
			t.Fatalf("sent: got %v", p.sent)
		}
		m := p.sent[0]
		for name, want := range map[string]string{
			"KEYS": "1", "UNIQ_KEY": "uniq-1", "RETRY_TOPIC": "orders", "DELAY": "5", "RECONSUME_TIME": "",
			"ORIGIN_MESSAGE_ID": "offset-1",
		} {
			if got := m.GetProperty(name); got != want {
				t.Errorf("property %s: got %q, want %q", name, got, want)
			}
		}
		if m.Topic != "%RETRY%billing" {
			t.Errorf("topic: got %s", m.Topic)
		}
	})
}

// Two copies of an order that always fails could keep each other out of the
// dead-letter queue forever.
func TestAMessageIsPublishedAgainThreeTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3, ConsumeTimeout: 2 * time.Minute}).sendingTo(p)
		claimFor(t, r.store, "1", time.Hour)
		m := delivered("orders", "1", 2)
		for range 3 {
			want(t, r.Each(r.handler()), success, 0, m)
			m = delivered("orders", "1", 2) // it has used up its retries again
			m.WithProperties(p.sent[len(p.sent)-1].GetProperties())
		}
		start := time.Now()
		consume(t, r.Each(r.handler()), m)
		if took := time.Since(start); took != time.Minute || len(p.sent) != 3 {
			t.Errorf("waited %v and was published %d times, want 1m and 3 times", took, len(p.sent))
		}
	})
}

func TestACountCopiedFromAnotherMessageDoesNotCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &producer{}
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 1}).sendingTo(p)
		claim(t, r.store, "1")
		m := delivered("orders", "1", 0)
		m.WithProperty("DEDUP_COPIES", "3") // as handlers do that forward all properties
		want(t, r.Each(r.handler()), success, 0, m)
		if len(p.sent) != 1 || p.sent[0].GetProperty("DEDUP_COPIES") != "1" {
			t.Errorf("sent: got %v, want the first copy", p.sent)
		}
	})
}

func TestABusyMessageOnItsLastDeliveryWaitsForItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3})
		var cb listener.Callback
		last := make(chan consumer.ConsumeResult, 1)
		cb = r.Each(func(context.Context, *primitive.MessageExt) error {
			go func() {
				result, _ := consume(t, cb, delivered("orders", "1", 2))
				last <- result
			}()
			time.Sleep(40 * time.Second)
			return nil
		})
		want(t, cb, success, 0, orders("1")...)
		if got := <-last; got != success {
			t.Errorf("got %v, want success", got)
		}
	})
}

// The last wait, half of ConsumeTimeout, ends during the grace period before a takeover, and no producer can republish.
func TestAMessageOnItsLastDeliveryOutlastsTheGracePeriod(t *testing.T) {
	for name, c := range map[string]struct {
		ids     []string // The orders 1 and 3 have a claim that expires.
		wrapped bool
		failing bool
	}{
		"a healthy store":                 {ids: []string{"1"}},
		"other calls keep failing":        {ids: []string{"1"}, failing: true},
		"a batch":                         {ids: []string{"1", "2", "3"}},
		"a batch with a wrapped callback": {ids: []string{"1", "2", "3"}, wrapped: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := listener.Options{MaxReconsumeTimes: 3, ConsumeTimeout: 8 * time.Second, BatchSize: len(c.ids)}
				o.Policy = dedup.Policy{Lease: 3 * time.Second, MaxConsumeTime: 3 * time.Second, OnStoreDown: dedup.RetryLater}
				r := newFixtureOn(t, o, func(s *memstore.Store) store.Store { return failsOneKey{s} })
				claimFor(t, r.store, "1", 2*time.Second)
				claimFor(t, r.store, "3", 3*time.Second)
				cb := r.Each(r.handler())
				if c.wrapped {
					cb = r.Wrap(r.callback())
				}
				others, stop := context.WithCancel(t.Context())
				defer stop()
				go func() {
					for c.failing && others.Err() == nil {
						_, _ = cb(others, orders("fails")...)
						sleep.For(others, time.Second)
					}
				}()
				var batch []*primitive.MessageExt
				for _, id := range c.ids {
					batch = append(batch, delivered("orders", id, 2))
				}
				start := time.Now()
				want(t, cb, success, 0, batch...)
				r.wantRan(t, c.ids...)
				if took := time.Since(start); took < 5*time.Second || took > 12*time.Second {
					t.Errorf("took the key over after %v, want that in the second wait, after the grace period of 5s", took)
				}
			})
		})
	}
}

// failsOneKey is a store whose claims of the key "fails" fail.
type failsOneKey struct{ store.Store }

func (s failsOneKey) Claim(ctx context.Context, claims []store.Claim) {
	if claims[0].Key.ID == "fails" {
		claims[0].Err = errBoom
		return
	}
	s.Store.Claim(ctx, claims)
}

func TestAKeyThatStaysBusyIsReportedBeforeItsMessageIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{MaxReconsumeTimes: 3, ConsumeTimeout: 40 * time.Second, BatchSize: 8})
		var cb listener.Callback
		cb = r.Each(func(context.Context, *primitive.MessageExt) error {
			start := time.Now()
			want(t, cb, retry, 6, delivered("orders", "1", 2), delivered("orders", "2", 2))
			if took := time.Since(start); took != 20*time.Second {
				t.Errorf("waited %v, want 20s for both together", took)
			}
			return nil
		})
		claim(t, r.store, "2")
		want(t, cb, success, 0, orders("1")...)
		exhausted := 0
		for _, e := range r.events {
			if errors.Is(e.Err, dedup.ErrExhausted) {
				exhausted++
			}
		}
		if exhausted != 2 {
			t.Errorf("exhausted: got %d, want 2", exhausted)
		}
	})
}

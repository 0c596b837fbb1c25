package listener_test

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

func TestMessagesReachTheHandlerOfTheirOwnTopic(t *testing.T) {
	t.Parallel()
	r := newFixture(t, listener.Options{BatchSize: 32})
	c := consumerOf(t, r, unstarted()...)
	callbacks := map[string]listener.Callback{}
	for _, topic := range []string{"orders", "refunds"} {
		callbacks[topic] = r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
			if m.Topic != topic {
				t.Errorf("the handler of %s got a message of %s", topic, m.Topic)
			}
			return r.handler()(ctx, m)
		})
		if err := c.Subscribe(topic, consumer.MessageSelector{}, callbacks[topic]); err != nil {
			t.Fatal(err)
		}
	}
	want(t, callbacks["orders"], success, 0, delivered("orders", "1", 1), delivered("refunds", "1", 1), delivered("refunds", "2", 1))
	r.wantRan(t, "1", "1", "2")
}

func TestACallbackSubscribedByHandIsKnownByItsFirstMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 32})
		first := r.Each(r.handler())
		second := r.Each(r.handler())
		want(t, first, retry, 4, delivered("orders", "1", 1), delivered("refunds", "2", 1))
		r.wantRan(t, "1")
		want(t, second, success, 0, delivered("refunds", "3", 0))
		want(t, first, success, 0, delivered("orders", "1", 2), delivered("refunds", "2", 2))
		r.wantRan(t, "1", "3", "2")
	})
}

func TestABatchMayMixWrappedCallbacksAndHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 32})
		wrapped := r.Wrap(r.callback())
		each := r.Each(r.handler())
		want(t, each, success, 0, delivered("refunds", "0", 0))
		want(t, wrapped, success, 0, delivered("orders", "0", 0))
		want(t, wrapped, success, 0, delivered("orders", "1", 0), delivered("refunds", "2", 0), delivered("orders", "3", 0))
		want(t, each, success, 0, delivered("refunds", "4", 0), delivered("refunds", "5", 0), delivered("orders", "6", 0))
		r.wantRan(t, "0", "0", "1", "2", "3", "4", "5", "6")
	})
}

func TestTheOnlyCallbackOfAPlainConsumerTakesEveryTopic(t *testing.T) {
	t.Parallel()
	r := newFixture(t, listener.Options{BatchSize: 8})
	want(t, r.Each(r.handler()), success, 0, delivered("orders", "1", 1), delivered("refunds", "2", 1))
	r.wantRan(t, "1", "2")
}

func TestAHandlerGetsNoRetryOfAnotherTopic(t *testing.T) {
	t.Parallel()
	r := newFixture(t, listener.Options{BatchSize: 8})
	cb := r.Each(r.handler())
	if err := consumerOf(t, r, unstarted()...).Subscribe("orders", consumer.MessageSelector{}, cb); err != nil {
		t.Error(err)
	}
	p := new(producer)
	r.sendingTo(p)
	want(t, cb, success, 0, delivered("orders", "1", 1), delivered("refunds", "2", 1))
	want(t, cb, success, 0, delivered("orders", "3", 1), delivered("refunds", "on its last retry", 16))
	r.wantRan(t, "1", "3")
	if len(p.sent) != 2 {
		t.Errorf("got %d retries, want one for each refund", len(p.sent))
	}
	for _, m := range p.sent {
		if m.Topic != "%RETRY%billing" || m.GetProperty(primitive.PropertyRetryTopic) != "refunds" {
			t.Errorf("got %q, want a retry of a refund", m)
		}
	}
}

// A callback of the user's may choose between several of ours, for example by tag.
func TestTwoCallbacksOfOneTopicKeepTheirMessages(t *testing.T) {
	t.Parallel()
	var second listener.Callback
	r := newFixture(t, listener.Options{Key: key.Func(func(m *key.Message) (string, error) {
		if m.Keys == "1" { // The second callback is called while the first one is running.
			want(t, second, success, 0, orders("2")...)
		}
		return m.Keys, nil
	})})
	second = r.Each(succeed)
	want(t, r.Each(r.handler()), success, 0, orders("1")...)
	r.wantRan(t, "1")
}

func TestATopicWithoutAKeyOfItsOwnTakesTheListeners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{Topics: []key.Topic{{Name: "orders"}}})
		want(t, r.Each(r.handler()), success, 0, orders("1")...)
		if got := r.events[0].Key.ID; got != "1" {
			t.Errorf("key: got %q, want 1 from KEYS", got)
		}
	})
}

func TestRoutesAreLearnedConcurrently(t *testing.T) {
	r := newFixture(t, listener.Options{BatchSize: 8})
	var all sync.WaitGroup
	for n := range 8 {
		all.Go(func() {
			cb := r.Each(func(context.Context, *primitive.MessageExt) error { return nil })
			for i := range 20 {
				topic := strconv.Itoa(n)
				consume(t, cb, delivered(topic, strconv.Itoa(i), 0), delivered(strconv.Itoa((n+1)%8), "x", 0))
			}
		})
	}
	all.Wait()
}

package listener_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// Two groups that share a listener by mistake each want every message: what one
// has done must not be skipped by the other.
func TestAMessageForAnotherGroupIsDeferredAndRunForItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFixture(t, listener.Options{BatchSize: 8})
		cb := r.Each(r.handler())
		if got := consumeFor(t, "audit", cb, orders("1", "2", "1")...); got != retry {
			t.Errorf("another group: got %v, want that all are sent back", got)
		}
		for _, e := range r.events {
			if e.Outcome != dedup.Deferred || !errors.Is(e.Err, listener.ErrGroup) {
				t.Errorf("another group: got %v, %v, want a deferral because of the group", e.Outcome, e.Err)
			}
		}
		if len(r.events) != 3 {
			t.Errorf("another group: got %d events, want one a message", len(r.events))
		}
		r.wantRan(t)
		for id, group := range map[string]string{"1": "billing", "2": ""} {
			if got := consumeFor(t, group, cb, orders(id)...); got != success {
				t.Errorf("group %q: got %v, want success", group, got)
			}
		}
		r.wantRan(t, "1", "2")
	})
}

func TestAMessageForAnotherNamespaceIsDeferred(t *testing.T) {
	for _, c := range []struct {
		namespace, group string
		want             consumer.ConsumeResult
	}{
		{"", "billing", success}, {"NS", "NS%billing", success},
		{"", "NS%billing", retry}, {"NS", "billing", retry}, {"NS", "OTHER%billing", retry},
	} {
		r := newFixture(t, listener.Options{Namespace: c.namespace})
		if got := consumeFor(t, c.group, r.Each(r.handler()), orders("1")...); got != c.want {
			t.Errorf("namespace %q, consumer group %q: got %v, want %v", c.namespace, c.group, got, c.want)
		}
		if err := r.events[0].Err; c.want == retry && !strings.Contains(err.Error(), "Options.Namespace") {
			t.Errorf("namespace %q, consumer group %q: got %v, want the option that is wrong", c.namespace, c.group, err)
		}
	}
}

// consumeFor is consume with the group that the client reports.
func consumeFor(
	t *testing.T, group string, cb listener.Callback, msgs ...*primitive.MessageExt,
) consumer.ConsumeResult {
	t.Helper()
	ctx := primitive.WithConsumerCtx(context.Background(), &primitive.ConsumeMessageContext{ConsumerGroup: group})
	result, err := cb(primitive.WithConcurrentlyCtx(ctx, primitive.NewConsumeConcurrentlyContext()), msgs...)
	if err != nil {
		t.Errorf("the client was given the error %v", err)
	}
	return result
}

func TestAnotherGroupChangesNeitherHandlersNorRetries(t *testing.T) {
	t.Parallel()
	p := new(producer)
	r := newFixture(t, listener.Options{BatchSize: 8})
	own := r.Each(r.handler())
	other := r.Each(succeed)
	consumeFor(t, "billing", own, orders("1")...)
	consumerOf(t, r, unstarted()...)
	r.sendingTo(p)
	forwarded := delivered("orders", "2", 0)
	forwarded.WithProperty(primitive.PropertyRetryTopic, "another")
	if got := consumeFor(t, "audit", other, forwarded); got != retry || len(p.sent) > 0 {
		t.Errorf("got %v and %d retries in the listener's group, want a retry in the other group", got, len(p.sent))
	}
	consumeFor(t, "billing", own, delivered("refunds", "3", 1), delivered("orders", "4", 1))
	r.wantRan(t, "1", "3", "4")

	c := newPushConsumer(t, unstarted(consumer.WithGroupName("audit"))...)
	if err := newFixture(t, listener.Options{}).Attach(t.Context(), c); !errors.Is(err, listener.ErrGroup) {
		t.Errorf("Attach: got %v, want ErrGroup", err)
	}
}

// The broker's own response would be that the group does not exist.
func TestAGroupWithTheDotsOfAHostNameIsRejected(t *testing.T) {
	_, err := listener.NewDedupConcurrentListener("cache-web-0.example.com", busy{}, listener.Options{Logger: quiet()})
	wantError(t, err, "contain only letters, digits and")
}

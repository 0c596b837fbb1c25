package txmsg_test

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// givenUp is the half of one message of a step, as a broker has given it up.
func (b *fixture) givenUp(t *testing.T) *primitive.MessageExt {
	t.Helper()
	m := b.half(t, "a")
	m.Topic = txmsg.GivenUpTopic
	m.Body = []byte("body")
	for name, value := range map[string]string{
		"TRAN_MSG": "true", "PGROUP": "out", "REAL_TOPIC": "%RETRY%rescue", "REAL_QID": "1", "UNIQ_KEY": "U",
		"__transactionId__": "U", "TRANSACTION_CHECK_TIMES": "15", "CLUSTER": "c", "MIN_OFFSET": "0", "MAX_OFFSET": "9",
		"KEYS": "a-1", "TAGS": "eu", "color": "red",
	} {
		m.WithProperty(name, value)
	}
	return m
}

func (b *fixture) finds(r store.Record, err error) {
	b.records.get = func(context.Context, store.Key) (store.Record, error) { return r, err }
}

func TestAbandonedCommittedMessageIsPublishedUnchanged(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	p := &producer{}
	m := b.givenUp(t)
	b.finds(store.Record{Status: store.StatusDone, Owner: b.records.token}, nil)
	if got := consume(t, b.Rescue(p), m); got != success || len(p.sent) != 1 {
		t.Fatalf("got %v and %d messages, want success and one", got, len(p.sent))
	}
	sent := p.sent[0]
	want := map[string]string{"KEYS": "a-1", "TAGS": "eu", "color": "red"}
	if sent.Topic != "next" || string(sent.Body) != "body" || !maps.Equal(sent.GetProperties(), want) {
		t.Errorf("got %s to %s with %v, want body to next with %v", sent.Body, sent.Topic, sent.GetProperties(), want)
	}
	if m.GetProperty("PGROUP") != "out" {
		t.Error("the message itself was changed")
	}
}

func TestAbandonedMessageIsIgnoredOrRedelivered(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		alter func(*fixture, *primitive.MessageExt)
		send  error
		want  consumer.ConsumeResult
	}{
		"rolled back": {func(b *fixture, _ *primitive.MessageExt) {
			b.finds(store.Record{Status: store.StatusDone, Owner: store.NewOwner()}, nil)
		}, nil, success},
		"of another application": {func(_ *fixture, m *primitive.MessageExt) {
			m.WithProperty("DEDUP_TX", "b3RoZXI.b3JkZXJz..YQ.000102030405060708090a0b0c0d0e0f")
		}, nil, success},
		"of no Publisher": {func(_ *fixture, m *primitive.MessageExt) {
			*m = primitive.MessageExt{Message: primitive.Message{Topic: txmsg.GivenUpTopic}}
		}, nil, success},
		"sent to be known": {func(_ *fixture, m *primitive.MessageExt) {
			m.WithProperty("DEDUP_TX", "probe")
		}, nil, success},
		"no record yet": {func(b *fixture, _ *primitive.MessageExt) {
			b.finds(store.Record{}, store.ErrNoRecord)
		}, nil, retry},
		"the store fails": {func(b *fixture, _ *primitive.MessageExt) { b.finds(store.Record{}, errBoom) }, nil, retry},
		"the store panics": {func(b *fixture, _ *primitive.MessageExt) {
			b.records.get = func(context.Context, store.Key) (store.Record, error) { panic("out") }
		}, nil, retry},
		"damaged": {func(_ *fixture, m *primitive.MessageExt) { m.WithProperty("DEDUP_TX", "x") }, nil, retry},
		"of another topic, which shares a batch of retries": {func(_ *fixture, m *primitive.MessageExt) {
			m.Topic = "orders"
		}, nil, retry},
		"the broker does not take it": {func(*fixture, *primitive.MessageExt) {}, errBoom, retry},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFixture(t)
			p := &producer{err: c.send}
			m := b.givenUp(t)
			b.finds(store.Record{Status: store.StatusDone, Owner: b.records.token}, nil)
			c.alter(b, m)
			if got := consume(t, b.Rescue(p), m); got != c.want || len(p.sent) > 0 {
				t.Errorf("got %v and %d messages, want %v and none", got, len(p.sent), c.want)
			}
			if warned := b.log.Len() > 0; warned != (c.want == retry) {
				t.Errorf("got the log %q, want one if and only if the message is redelivered", b.log.String())
			}
		})
	}
}

func TestRescueWithoutAProducerAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	if got := consume(t, b.Rescue(nil), b.givenUp(t)); got != retry || !strings.Contains(b.log.String(), "nil producer") {
		t.Errorf("got %v and the log %q", got, b.log.String())
	}
}

func TestRescueWithANamespacedProducerAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	m := b.givenUp(t)
	b.finds(store.Record{Status: store.StatusDone, Owner: b.records.token}, nil)
	got := consume(t, b.Rescue(&producer{prefix: "shop%"}), m)
	if got != retry || !strings.Contains(b.log.String(), "without a namespace") {
		t.Errorf("got %v and the log %q", got, b.log.String())
	}
}

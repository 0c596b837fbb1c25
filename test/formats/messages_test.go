package formats

import (
	"context"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// A retry can wait on the broker during an upgrade. The packages kafkalistener and txmsg test their own messages.
func TestARetryOnRocketMQIsReadInEveryVersion(t *testing.T) {
	t.Parallel()
	var event dedup.Event
	l, err := listener.NewDedupConcurrentListener(group, newMemory(t), listener.Options{
		Logger: quiet,
		Guard:  dedup.Options{Observer: dedup.ObserverFunc(func(_ context.Context, e dedup.Event) { event = e })},
		Decompress: func(codec string, body []byte) ([]byte, error) {
			return []byte(codec + " of " + string(body)), nil
		},
	})
	must(t, err)
	m := message("%DLQ%shipping", "A1", 10, 1)
	m.Queue.Topic = "%RETRY%" + group
	m.Body = []byte("large\x01value\x02the body")
	m.WithProperty(primitive.PropertyRetryTopic, m.Topic)
	m.WithProperty("DEDUP_ORIGIN", "offset:unique:born")
	m.WithProperty("DEDUP_SOURCE_TOPIC", "orders")
	m.WithProperty("DEDUP_OVERFLOW", "12")
	m.WithProperty("DEDUP_CODEC", "zstd")
	m.WithProperty("DEDUP_TRANSACTIONAL", "true")
	m.WithProperty("UNIQ_KEY", "unique")
	var got []string
	ctx := primitive.WithConcurrentlyCtx(t.Context(), primitive.NewConsumeConcurrentlyContext())
	_, err = l.Each(func(_ context.Context, m *primitive.MessageExt) error {
		got = []string{m.GetProperty("large"), string(m.Body), m.TransactionId, m.GetProperty("DEDUP_TRANSACTIONAL")}
		return nil
	})(ctx, m)
	must(t, err)
	expect(t, "property, body and transaction ID", got, "[value zstd of the body unique ]")
	expect(t, "key", []string{event.Key.Topic, event.Key.Tag, event.Key.ID},
		"[%DLQ%shipping orders/paid unique:born:6e140e962b4c4628afadc68bea3b6942]")
}

// The checksum is the first half of the SHA-256 of the length of KEYS (8 bytes, big-endian), KEYS and the body.
func TestTheDefaultKeyOnRocketMQIsTheSameInEveryVersion(t *testing.T) {
	t.Parallel()
	const id = "C0A80000000000000000000000000001"
	retry := order("A1")
	retry.ReconsumeTimes = 1
	retry.WithProperty("DEDUP_ORIGIN", "offset:unique:born")
	transactional := order("A1")
	transactional.TransactionId = id
	for want, m := range map[string]*primitive.MessageExt{
		"7F00000100002A9F0000000000000001:" + id + ":loyw3v28": order("A1"),
		"offset:unique:born":                              retry,
		id + ":loyw3v28:7f9b4add93f1b7707665779b0d722149": transactional,
	} {
		got, err := listener.DefaultKey().Extract(&key.Message{Source: m})
		must(t, err)
		expect(t, "key", got, want)
	}
}

// Records name a message by its number, to count its attempts and to recognize its dead letter.
func TestAMessageOfAnyClientHasTheSameNumberInEveryVersion(t *testing.T) {
	t.Parallel()
	s := newMemory(t)
	discard := func(context.Context, anylistener.Message, error) error { return nil }
	l, err := anylistener.New(group, s, discard, anylistener.Options{Key: key.Keys(), Logger: quiet})
	must(t, err)
	must(t, l.Start(t.Context(), func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}))
	defer l.Close()
	m := anylistener.Message{Topic: "orders", Tag: "paid", Key: "A1", ID: "1@3@loyw3v28"}
	must(t, l.Handle(t.Context(), m, succeed))
	expect(t, m.Key, get(t, s, m.Key).Owner.Message(), "8602510855423189853")
}

package formats

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Every release has written its data with the values in this file. Add values, but change none.
const group = "billing"

// topics has a topic for each way to compute a key.
var topics = []key.Topic{
	{Name: "orders", Key: key.JSON("no"), Fingerprint: key.JSON("amount"), Policy: dedup.Policy{MaxAttempts: 3}},
	{Name: "default"},
	{Name: "body", Key: key.Body()},
	{Name: "id", Key: key.MessageID()},
	{Name: "keys", Key: key.Keys(), KeyWithoutTag: true},
	{Name: "property", Key: key.Property("shop")},
	{Name: "template", Key: key.Template("v2:{property:shop}:{json:no}"), Fingerprint: key.Template("{json:amount}/{tag}")},
}

// recentRunes has characters that are printable in Unicode 17, but not in Unicode 15, which Go 1.26 uses.
const recentRunes = "\U0002EBF0\U0001FAE9"

var errDown = errors.New("the bank is down")

// callTimeout is long enough for a slow machine.
const callTimeout = 8 * time.Second

// message returns the same message for the same arguments. The offset distinguishes messages with the same key.
func message(topic, order string, amount, offset int) *primitive.MessageExt {
	m := &primitive.MessageExt{OffsetMsgId: fmt.Sprintf("7F00000100002A9F%016X", offset), BornTimestamp: 1_700_000_000_000}
	m.Topic = topic
	m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: "broker-a"}
	m.Body = fmt.Appendf(nil, `{"no": %q, "amount": %d.50}`, order, amount)
	m.MsgId = fmt.Sprintf("C0A8%028X", offset)
	m.WithProperty(primitive.PropertyUniqueClientMessageIdKeyIndex, m.MsgId)
	m.WithProperty("shop", "店: {100%}")
	m.WithTag("paid").WithKeys([]string{order})
	return m
}

func order(number string) *primitive.MessageExt { return message("orders", number, 10, 1) }

func orderKey(number string) store.Key {
	return store.Key{Application: group, Topic: "orders", Tag: "paid", ID: number}
}

// consumer is a listener without a broker.
type consumer struct {
	*listener.DedupConcurrentListener
	t    *testing.T
	last dedup.Event
}

func newConsumer(t *testing.T, s store.Store, topics ...key.Topic) *consumer {
	c := &consumer{t: t}
	var err error
	c.DedupConcurrentListener, err = listener.NewDedupConcurrentListener(group, s, listener.Options{
		Topics: topics, Logger: quiet,
		Guard: dedup.Options{
			Observer:    dedup.ObserverFunc(func(_ context.Context, e dedup.Event) { c.last = e }),
			CallTimeout: callTimeout,
		},
	})
	must(t, err)
	return c
}

func (c *consumer) deliver(m *primitive.MessageExt, handler func(context.Context) error) dedup.Result {
	c.last = dedup.Event{}
	ctx := primitive.WithConcurrentlyCtx(c.t.Context(), primitive.NewConsumeConcurrentlyContext())
	callback := c.Each(func(ctx context.Context, _ *primitive.MessageExt) error { return handler(ctx) })
	_, _ = callback(ctx, m) // The event has the result.
	return c.last.Result
}

func succeed(context.Context) error { return nil }
func fail(context.Context) error    { return errDown }
func reject(context.Context) error  { return dedup.Permanent(dedup.WithClass("bank", errDown)) }

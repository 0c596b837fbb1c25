//go:build go1.26

package push

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// fullMessage returns a message in which every field is set.
func fullMessage() *primitive.MessageExt {
	m := &primitive.MessageExt{
		Message: primitive.Message{
			Topic: "orders", Body: []byte("body"), CompressedBody: []byte("packed"), Flag: 1, TransactionId: "tx",
			Batch: true, Compress: true, Queue: &primitive.MessageQueue{Topic: "orders", BrokerName: "a", QueueId: 2},
		},
		MsgId: "id", OffsetMsgId: "place", StoreSize: 3, QueueOffset: 4, SysFlag: 5, BornTimestamp: 6,
		BornHost: "producer", StoreTimestamp: 7, StoreHost: "broker", CommitLogOffset: 8, BodyCRC: 9,
		ReconsumeTimes: 10, PreparedTransactionOffset: 11,
	}
	m.WithTag("paid")
	return m
}

func TestACopyOfADeliveryIsCompleteAndSharesNoMessageOrQueue(t *testing.T) {
	delivery := func() *primitive.ConsumeMessageContext {
		m := fullMessage()
		return &primitive.ConsumeMessageContext{ConsumerGroup: "billing", Msgs: messageList{m}, MQ: m.Queue}
	}
	original := delivery()
	c := CloneConsumerContext(*original)
	wantEqual(t, "the copy", c, delivery())
	c.MQ.QueueId++
	c.Msgs[0].Queue.QueueId++
	c.Msgs[0].Body[0]++
	c.Msgs[0].CompressedBody[0]++
	c.Msgs[0].WithTag("changed")
	wantEqual(t, "the original", original, delivery())
}

func TestTheListenerGetsTheOriginalsAndTheHandlerTheInterceptorsChanges(t *testing.T) {
	originals := messageList{{OffsetMsgId: "first"}, {OffsetMsgId: "second"}, {OffsetMsgId: "third"}}
	delivery := &primitive.ConsumeMessageContext{Msgs: originals}
	var passed messageList
	chain := func(ctx context.Context, request, reply any, next primitive.Invoker) error {
		shown, _ := primitive.GetConsumerCtx(ctx)
		for _, m := range shown.Msgs {
			m.Body = []byte("decrypted " + m.OffsetMsgId)
		}
		msgs := request.(messageList)
		slices.Reverse(msgs)
		passed = messageList{{Message: primitive.Message{Body: []byte("added")}}, msgs[2], Clone(msgs[1]), msgs[1]}
		return next(context.Background(), passed, reply)
	}
	var copies Copies
	var got []string
	cb := copies.OnOriginals(func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range msgs {
			m.ReconsumeTimes = 4
			c := copies.ForHandler(m)
			got = append(got, fmt.Sprintf("%d %s", slices.Index(originals, m), c.Body))
			wantEqual(t, "the handler's retries", c.ReconsumeTimes, 4)
			clear(c.Body)
		}
		return consumer.ConsumeSuccess, nil
	})
	invoke := func(ctx context.Context, request, _ any) error {
		_, err := cb(ctx, request.(messageList)...)
		return err
	}
	i := &interceptor{chain: chain, copies: &copies, log: discard}
	must(t, i.intercept(primitive.WithConsumerCtx(t.Context(), delivery), originals, new(consumer.ConsumeResultHolder),
		invoke))
	want := []string{"-1 added", "0 decrypted first", "1 decrypted second", "-1 decrypted second"}
	wantEqual(t, "the index of each original, and the handler's body", got, want)
	wantEqual(t, "the interceptor's body afterwards", string(passed[1].Body), "decrypted first")
	wantEqual(t, "the client's body afterwards", string(copies.AfterInterceptors(originals[0]).Body), "")
}

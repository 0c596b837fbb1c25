package txmsg_test

import (
	"context"
	"errors"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

var errBoom = errors.New("boom")

const (
	success = consumer.ConsumeSuccess
	retry   = consumer.ConsumeRetryLater
)

type state = primitive.LocalTransactionState

// order returns an outgoing message with id as its key and body.
func order(topic, id string) *primitive.Message {
	return primitive.NewMessage(topic, []byte(id)).WithKeys([]string{id})
}

// orderMessage returns a delivered message of the topic "orders" with id as its key.
func orderMessage(id string) *primitive.MessageExt {
	m := &primitive.MessageExt{OffsetMsgId: "offset-1"}
	m.Topic = "orders"
	m.WithKeys([]string{id})
	return m
}

// consume calls a callback as the RocketMQ client does.
func consume(t *testing.T, cb listener.Callback, m *primitive.MessageExt) consumer.ConsumeResult {
	t.Helper()
	result, err := cb(primitive.WithConcurrentlyCtx(context.Background(), primitive.NewConsumeConcurrentlyContext()), m)
	if err != nil {
		t.Errorf("the client was given the error %v", err)
	}
	return result
}

package clients

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// View is a message of RocketMQ 5; *golang.MessageView of its gRPC client is one.
type View interface {
	GetTopic() string  // the topic, without the namespace
	GetKeys() []string // the keys that the producer set
	GetBody() []byte   // the message body
}

// SimpleConsumer is the part of golang.SimpleConsumer that acknowledges.
type SimpleConsumer[M View] interface {
	Ack(ctx context.Context, m M) error                 // acknowledges the message
	ChangeInvisibleDuration(m M, d time.Duration) error // redelivers the message after a delay
}

// HandleView charges the order of one message that the consumer has received. If another process is
// charging it, the message is redelivered after that process's lease.
func HandleView[M View](
	ctx context.Context, c SimpleConsumer[M], guard *dedup.Guard, m M, charge func(context.Context, M) error,
) error {
	d := dedup.Delivery{Key: store.Key{Application: "billing", Topic: m.GetTopic(), ID: m.GetKeys()[0]}}
	r := guard.Deliver(ctx, d, func(ctx context.Context) error { return charge(ctx, m) })
	if r.Outcome.Finished() {
		return c.Ack(ctx, m)
	}
	return c.ChangeInvisibleDuration(m, max(r.RetryAfter, 10*time.Second))
}

package clients

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// View is a message of RocketMQ 5; *golang.MessageView of its gRPC client is one.
type View interface {
	GetTopic() string  // without namespace
	GetKeys() []string // that the producer has set
	GetBody() []byte   // of the message
}

// SimpleConsumer is the part of golang.SimpleConsumer that acknowledges.
type SimpleConsumer[M View] interface {
	Ack(ctx context.Context, m M) error                 // the message does not come again
	ChangeInvisibleDuration(m M, d time.Duration) error // it comes again after d
}

// HandleView charges the order of one message that the consumer has received. If another process is
// charging it, the message comes again when that must have ended.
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

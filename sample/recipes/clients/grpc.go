package clients

import (
	"context"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// View is the part of *golang.MessageView, the message of RocketMQ 5's gRPC client, that the recipe needs.
type View interface {
	GetMessageId() string //nolint:revive // the client's name
	GetTopic() string
	GetTag() *string
	GetKeys() []string
	GetBody() []byte
	GetProperties() map[string]string
	GetDeliveryAttempt() int32
}

// SimpleConsumer is the part of golang.SimpleConsumer that the recipe needs.
type SimpleConsumer[V View] interface {
	Ack(context.Context, V) error
	ChangeInvisibleDuration(V, time.Duration) error
}

// GRPC handles the messages of a SimpleConsumer. V is *golang.MessageView.
type GRPC[V View] struct {
	Consumer       SimpleConsumer[V]
	Listener       *anylistener.TryListener
	Charge         func(context.Context, V) error
	SaveDeadLetter func(ctx context.Context, v V, cause error) error
}

// Handle tries a message once. After an error, the message comes again when its invisible duration ends.
func (g GRPC[V]) Handle(ctx context.Context, v V) error {
	m := anylistener.Message{
		Topic: v.GetTopic(), ID: v.GetMessageId(), Key: strings.Join(v.GetKeys(), " "),
		Body: v.GetBody(), Headers: v.GetProperties(),
	}
	if tag := v.GetTag(); tag != nil {
		m.Tag = *tag
	}
	d := anylistener.Delivery{
		Message: m, Redelivered: v.GetDeliveryAttempt() > 1,
		KeepAlive: func() error { return g.Consumer.ChangeInvisibleDuration(v, 30*time.Second) },
	}
	answer := g.Listener.Try(ctx, d, func(ctx context.Context) error { return g.Charge(ctx, v) })
	switch answer.Action {
	case anylistener.Redeliver:
		return g.Consumer.ChangeInvisibleDuration(v, answer.Delay)
	case anylistener.DeadLetter:
		if err := g.SaveDeadLetter(ctx, v, answer.Err); err != nil {
			return err
		}
	}
	return g.Consumer.Ack(context.WithoutCancel(ctx), v)
}

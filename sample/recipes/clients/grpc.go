package clients

import (
	"context"
	"strings"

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
}

// HandleView charges the order of a message that a SimpleConsumer has received. Acknowledge the message if it
// returns nil.
func HandleView(ctx context.Context, v View, l *anylistener.Listener, charge func(context.Context) error) error {
	m := anylistener.Message{
		Topic: v.GetTopic(), ID: v.GetMessageId(), Key: strings.Join(v.GetKeys(), " "),
		Body: v.GetBody(), Headers: v.GetProperties(),
	}
	if tag := v.GetTag(); tag != nil {
		m.Tag = *tag
	}
	return l.Handle(ctx, m, charge)
}

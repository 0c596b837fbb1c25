package brokers_test

import (
	"context"
	"log"

	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/brokers"
)

func ExampleRabbitMQ() {
	var ( // Your service provides these values.
		ctx                   context.Context
		l                     *anylistener.TryListener
		receiving, publishing *amqp.Connection
		charge                func(context.Context, amqp.Delivery) error
	)
	if err := brokers.DeclareRabbitMQ(receiving, "orders"); err != nil {
		log.Fatal(err)
	}
	r := brokers.RabbitMQ{Queue: "orders", Listener: l, Charge: charge, Receiving: receiving, Publishing: publishing}
	if err := l.Run(ctx, r.Consume); err != nil {
		log.Fatal(err)
	}
}

func ExampleJetStream() {
	var ( // Your service provides these values.
		ctx    context.Context
		l      *anylistener.TryListener
		js     jetstream.JetStream
		charge func(context.Context, jetstream.Msg) error
	)
	consumer, err := brokers.DeclareJetStream(ctx, js, "orders", "billing")
	if err != nil {
		log.Fatal(err)
	}
	j := brokers.JetStream{Client: js, Listener: l, Charge: charge}
	if err := l.Run(ctx, func(ctx context.Context) error { return j.Consume(ctx, consumer) }); err != nil {
		log.Fatal(err)
	}
}

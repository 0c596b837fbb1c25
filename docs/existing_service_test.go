package docs_test

import (
	"context"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// They are compiled and never run.
var _ = []any{wrap, beside}

// Service is a service with Start and Close.
type Service struct {
	listener listener.Listener
}

func (s *Service) Start(ctx context.Context) error { return s.listener.Start(ctx) }
func (s *Service) Close() error                    { return s.listener.Close() }

// Server is a transport.Server of Kratos.
type Server struct {
	Listener listener.Listener
}

func (s Server) Start(ctx context.Context) error { return s.Listener.Run(ctx) }
func (s Server) Stop(context.Context) error      { return s.Listener.Close() }

func _(ctx context.Context, l listener.Listener, c rocketmq.PushConsumer, charge listener.Callback) {
	check(c.Subscribe("orders", listener.Tags(), l.Wrap(charge)))
	check(l.Attach(ctx, c))
}

func wrap(rdb *redis.Client, yourOptions []consumer.Option, charge listener.Callback) {
	records, err := redisstore.New(rdb, redisstore.Options{}) // rdb is your go-redis v9 client
	check(err)
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
	check(err)
	c, err := l.NewPushConsumer(yourOptions...) // was rocketmq.NewPushConsumer
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Wrap(charge)))
}

func beside() {
	client := redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379"))
	records, err := redisstore.NewJavaCompatible(client, redisstore.Options{})
	check(err)
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Application: "order-consumer", // the applicationName of the Java consumers
		Key:         key.MessageID(),
	})
	check(err)
	_ = l // the consumer is left out
}

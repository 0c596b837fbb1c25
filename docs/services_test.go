package docs_test

import (
	"context"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// Service is a service with Start and Close.
type Service struct {
	listener listener.Listener
	consumer rocketmq.PushConsumer
}

func (s *Service) Start(ctx context.Context) error { return s.listener.Start(ctx, s.consumer) }
func (s *Service) Close() error                    { return s.listener.Close() }

// Server is a transport.Server of Kratos.
type Server struct {
	Listener listener.Listener
	Consumer rocketmq.PushConsumer
}

func (s Server) Start(ctx context.Context) error { return s.Listener.Run(ctx, s.Consumer) }
func (s Server) Stop(context.Context) error      { return s.Listener.Close() }

func _(l listener.Listener, yourOptions []consumer.Option, charge listener.Callback) {
	c, err := l.NewPushConsumer(yourOptions...) // was rocketmq.NewPushConsumer
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Wrap(charge)))
	check(c.Start())
}

func _(ctx context.Context, dsn string) {
	records, err := mysqlstore.Open(ctx, dsn, mysqlstore.Options{})
	check(err)
	check(records.Close())
}

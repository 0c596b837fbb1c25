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
}

func (s *Service) Start(ctx context.Context) error { return s.listener.Start(ctx) }
func (s *Service) Close() error                    { return s.listener.Close() }

// Server is a transport.Server of Kratos.
type Server struct {
	Listener listener.Listener
}

func (s Server) Start(ctx context.Context) error { return s.Listener.Run(ctx) }
func (s Server) Stop(context.Context) error      { return s.Listener.Close() }

// framework stands for a framework that makes the push consumer.
var framework struct {
	NewConsumer func(...consumer.Option) (rocketmq.PushConsumer, error)
}

func _(ctx context.Context, l listener.Listener, yourOptions []consumer.Option, charge listener.Callback) {
	c, err := framework.NewConsumer(l.ConsumerOptions(yourOptions...)...)
	check(err)
	check(c.Subscribe("orders", listener.Tags(), l.Wrap(charge)))
	check(l.Attach(ctx, c))
}

func _(ctx context.Context, dsn string) {
	records, err := mysqlstore.Open(ctx, dsn, mysqlstore.Options{})
	check(err)
	check(records.Close())
}

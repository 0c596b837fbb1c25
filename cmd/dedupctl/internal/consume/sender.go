package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/broker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// sender sends one test message to a broker.
type sender func(testMessage) error

// rocketMQSender connects to RocketMQ for "dedupctl produce".
func rocketMQSender(ctx context.Context, c config.Config) (send sender, stop func() error, _ error) {
	if err := checkNameServers(ctx, c); err != nil {
		return nil, nil, err
	}
	p, err := rocketMQProducer(c)
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		return nil, nil, fmt.Errorf("producer: %w", err)
	}
	return func(m testMessage) error {
		_, err := p.SendSync(ctx, m.forRocketMQ(c))
		return err
	}, p.Shutdown, nil
}

// checkNameServers returns an error if no name server responds. A producer would only report a missing route.
func checkNameServers(ctx context.Context, c config.Config) error {
	b, err := broker.NewRocketMQ(c, nil)
	if err != nil {
		return err
	}
	ctx, cancel := connect.WithStartTimeout(ctx)
	defer cancel()
	_, err = b.Queues(ctx, "dedupctl-no-such-topic") // "No such topic" counts as a response, and involves no broker.
	if errors.Is(err, inspect.ErrIncomplete) {
		return nil
	}
	return connect.ExplainRocketMQ(cmp.Or(errors.Unwrap(err), err)) // The outer error only adds that topic.
}

// rocketMQProducer returns a producer for the brokers of c with a unique instance name. Start it before use. It adds no
// namespace to topics; create messages with rocketMQMessage, which does.
func rocketMQProducer(c config.Config) (rocketmq.Producer, error) {
	m := c.RocketMQ
	options := []producer.Option{
		producer.WithGroupName(m.Group),
		producer.WithNsResolver(resolver.New(m.NameServers)),
		producer.WithInstanceName("dedup-producer-" + store.NewOwner().String()[:16]),
		producer.WithCredentials(connect.Credentials(m)),
		producer.WithRetry(2),
	}
	if m.TLS {
		withTLS, _ := backport.WithTLS[producer.Option]() // dedupctl is built with a client that has TLS
		options = append(options, withTLS)
	}
	p, err := rocketmq.NewProducer(options...)
	if err != nil {
		return nil, fmt.Errorf("rocketmq.name_servers: %w", err)
	}
	return p, nil
}

// rocketMQMessage returns a new message to topic in the namespace of c.
func rocketMQMessage(c config.Config, topic string, body []byte) *primitive.Message {
	if n := c.RocketMQ.Namespace; n != "" {
		topic = n + "%" + topic
	}
	return primitive.NewMessage(topic, body)
}

// kafkaSender connects to Kafka for "dedupctl produce".
func kafkaSender(ctx context.Context, c config.Config) (send sender, stop func() error, _ error) {
	p, err := broker.NewKafkaClient(c)
	if err != nil {
		return nil, nil, err
	}
	if err := p.Ping(ctx); err != nil {
		p.Close()
		return nil, nil, fmt.Errorf("kafka.brokers: no broker is responding: %w", err)
	}
	return func(m testMessage) error {
		err := p.ProduceSync(ctx, m.forKafka()).FirstErr()
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return errors.New("the topic does not exist; create it first, for example with kafka-topics.sh --create")
		}
		return err
	}, func() error { p.Close(); return nil }, nil
}

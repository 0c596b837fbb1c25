package open

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
)

// PushConsumer returns the consumer that c describes, for the listener of the same configuration;
// see [listener.DedupConcurrentListener.NewPushConsumer]. Call [Subscribe], then start it. If c has
// no instance name, it gets a unique one.
//
// With rocketmq.tls, all RocketMQ clients of the process use TLS: the client has only one
// switch.
func PushConsumer(c config.Config, l *listener.DedupConcurrentListener) (rocketmq.PushConsumer, error) {
	if err := forRocketMQ(c); err != nil {
		return nil, err
	}
	p, err := l.NewPushConsumer(consumerOptions(c)...)
	if err != nil {
		return nil, fmt.Errorf("rocketmq.name_servers: %w", err)
	}
	return explainedConsumer{p}, nil
}

// explainedConsumer puts the setting to check in front of the errors of Start.
type explainedConsumer struct{ rocketmq.PushConsumer }

func (p explainedConsumer) Start() error { return explained(p.PushConsumer.Start(), rocketCauses) }

// forRocketMQ refuses a configuration that is wrong or for another broker.
func forRocketMQ(c config.Config) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if c.UsesKafka() {
		return errors.New("open: the configuration is for Kafka: use package config/openkafka")
	}
	return nil
}

func consumerOptions(c config.Config) []consumer.Option {
	m := c.RocketMQ
	from := consumer.ConsumeFromLastOffset
	if m.ConsumeFrom == "first" {
		from = consumer.ConsumeFromFirstOffset
	}
	options := []consumer.Option{
		consumer.WithGroupName(m.Group),
		consumer.WithNsResolver(newNameServers(m.NameServers)),
		consumer.WithNamespace(m.Namespace),
		consumer.WithInstance(instanceOf(m)),
		consumer.WithCredentials(credentials(m)),
		consumer.WithConsumerModel(consumer.Clustering),
		consumer.WithConsumeFromWhere(from),
		consumer.WithConsumeMessageBatchMaxSize(m.ConsumeMessageBatchMaxSize),
		consumer.WithPullBatchSize(int32(m.PullBatchSize)),
		consumer.WithConsumeGoroutineNums(m.ConsumeGoroutines),
		consumer.WithConsumeTimeout(m.ConsumeTimeout),
		consumer.WithMaxReconsumeTimes(int32(m.MaxReconsumeTimes)),
	}
	if m.TLS { // "false" would turn it off for others
		options = append(options, consumer.WithTls(true))
	}
	return options
}

// Subscribe subscribes p to every topic of c with its tags. l calls h for each message. Call
// it before p starts.
func Subscribe(c config.Config, l *listener.DedupConcurrentListener, p listener.Subscriber, h listener.Handler) error {
	for _, t := range c.Topics {
		if err := l.Subscribe(p, t.Name, Selector(t), h); err != nil {
			return err
		}
	}
	return nil
}

// Selector returns the selector for the tags of t.
func Selector(t config.Topic) consumer.MessageSelector {
	if t.Tags == "" {
		return consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}
	}
	return consumer.MessageSelector{Type: consumer.TAG, Expression: t.Tags}
}

// NameServers returns nil if a name server of c answers; see [rmqadmin.CheckNameServers].
// Call it before a producer starts: its errors would only say that a topic has no
// route. Without a deadline it gives up after ten seconds.
func NameServers(ctx context.Context, c config.Config) error {
	if err := forRocketMQ(c); err != nil {
		return err
	}
	ctx, cancel := withStartTimeout(ctx)
	defer cancel()
	return explained(rmqadmin.CheckNameServers(ctx, c.RocketMQ.NameServers, topicOptions(c.RocketMQ)), rocketCauses)
}

func topicOptions(m config.RocketMQ) rmqadmin.Options {
	o := rmqadmin.Options{Namespace: m.Namespace, Credentials: credentials(m)}
	if m.TLS {
		o.TLS = &tls.Config{InsecureSkipVerify: true} // as the client does
	}
	return o
}

func instanceOf(m config.RocketMQ) string {
	if m.InstanceName != "" {
		return m.InstanceName
	}
	return unique("dedup-consumer-")
}

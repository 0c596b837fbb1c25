package open

import (
	"fmt"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Producer returns a producer for the brokers of c with a unique instance name. Start it
// before use. It adds no namespace to topics; make your messages with [Message], which does.
func Producer(c config.Config) (rocketmq.Producer, error) {
	if err := forRocketMQ(c); err != nil {
		return nil, err
	}
	m := c.RocketMQ
	options := []producer.Option{
		producer.WithGroupName(m.Group),
		producer.WithNsResolver(resolver.New(m.NameServers)),
		producer.WithInstanceName("dedup-producer-" + store.NewOwner().String()[:16]),
		producer.WithCredentials(credentials(m)),
		producer.WithRetry(2),
	}
	if m.TLS {
		withTLS, _ := backport.WithTLS[producer.Option]() // forRocketMQ has refused a client without it
		options = append(options, withTLS)
	}
	p, err := rocketmq.NewProducer(options...)
	if err != nil {
		return nil, fmt.Errorf("rocketmq.name_servers: %w", err)
	}
	return p, nil
}

// Message returns a new message to topic in the namespace of c.
func Message(c config.Config, topic string, body []byte) *primitive.Message {
	if n := c.RocketMQ.Namespace; n != "" {
		topic = n + "%" + topic
	}
	return primitive.NewMessage(topic, body)
}

func credentials(m config.RocketMQ) primitive.Credentials {
	return primitive.Credentials{AccessKey: m.AccessKey, SecretKey: m.SecretKey.Reveal()}
}

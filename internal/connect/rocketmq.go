package connect

import (
	"context"
	"crypto/tls"
	"errors"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
)

// ValidateRocketMQ returns an error if the configuration is invalid or is for Kafka.
func ValidateRocketMQ(c config.Config) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if c.UsesKafka() {
		return errors.New("open: the configuration is for Kafka: use package config/openkafka")
	}
	if _, hasTLS := backport.WithTLS[consumer.Option](); c.RocketMQ.TLS && !hasTLS {
		return errors.New("rocketmq.tls: rocketmq-client-go v2.1.2 has no TLS: remove its replace line from your go.mod")
	}
	return nil
}

// NameServers returns nil if a name server of c answers; see [rmqadmin.CheckNameServers].
// Call it before a producer starts: its errors would only say that a topic has no
// route. Without a deadline it gives up after ten seconds.
func NameServers(ctx context.Context, c config.Config) error {
	if err := ValidateRocketMQ(c); err != nil {
		return err
	}
	ctx, cancel := WithStartTimeout(ctx)
	defer cancel()
	return ExplainRocketMQ(rmqadmin.CheckNameServers(ctx, c.RocketMQ.NameServers, AdminOptions(c.RocketMQ)))
}

// AdminOptions returns the options of package rmqadmin for the servers of m.
func AdminOptions(m config.RocketMQ) rmqadmin.Options {
	o := rmqadmin.Options{Namespace: m.Namespace, Credentials: Credentials(m)}
	if m.TLS {
		o.TLS = &tls.Config{InsecureSkipVerify: true} // as the client does
	}
	return o
}

// Credentials returns the account of m. The result contains the secret key: never print it.
func Credentials(m config.RocketMQ) primitive.Credentials {
	return primitive.Credentials{AccessKey: m.AccessKey, SecretKey: m.SecretKey.Reveal()}
}

// ExplainRocketMQ adds the setting to check to an error of RocketMQ. It returns nil for nil.
func ExplainRocketMQ(err error) error { return explained(err, rocketCauses) }

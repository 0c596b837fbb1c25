// Package openkafka creates a Kafka consumer from a configuration file. Use it to keep settings out of your code. Open
// the store with package config/open:
//
//	c, err := config.Load("consumer.yaml")
//	…
//	records, closeRecords, err := open.Store(ctx, c) // of config/open
//	…
//	l, kafka, err := openkafka.Listener(c, records, openkafka.Options{})
//	…
//	err = l.Subscribe("orders", charge) // for each topic
//	…
//	err = l.Run(ctx, kafka...)
package openkafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/configfile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/connect/options"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Options holds the settings that cannot be expressed in a file. The zero value is valid.
type Options struct {
	Logger    *slog.Logger              // for the listener; nil: Guard.Logger, or else slog.Default()
	Verifiers map[string]dedup.Verifier // by topic
	Guard     dedup.Options             // the engine's observer and timeouts

	// Keys has a [key.Func] for each topic with "key: custom". A missing entry is an error. So are an entry for any
	// other topic, and a built-in extractor, which belongs in the configuration.
	Keys map[string]*key.Extractor

	// Fingerprints is like Keys, for the topics with "fingerprint: custom".
	Fingerprints map[string]*key.Extractor
}

// Listener returns the listener that c describes, and the options to pass to its Run. It does not contact s or Kafka.
func Listener(c config.Config, s store.Store, o Options) (*kafkalistener.Listener, []kgo.Opt, error) {
	if err := c.Validate(); err != nil {
		return nil, nil, err
	}
	if !c.UsesKafka() {
		return nil, nil, errors.New("open: the configuration has no kafka section; for RocketMQ, use package config/open")
	}
	settings, err := listenerOptions(c, o)
	if err != nil {
		return nil, nil, err
	}
	client, err := Client(c)
	if err != nil {
		return nil, nil, err
	}
	if c.Kafka.InstanceID != "" {
		client = append(client, kgo.InstanceID(c.Kafka.InstanceID))
	}
	l, err := kafkalistener.New(c.Kafka.Group, s, settings)
	return l, client, c.Explain(err)
}

func listenerOptions(c config.Config, o Options) (kafkalistener.Options, error) {
	own := options.Functions{Keys: o.Keys, Fingerprints: o.Fingerprints, Verifiers: o.Verifiers}
	shared, err := options.Shared(c, kafkalistener.DefaultKey(), own, o.Guard)
	k := c.Kafka
	out := kafkalistener.Options{
		Application: shared.Application, Topics: shared.Topics, Policy: shared.Policy, Guard: shared.Guard,
		PauseAfter: shared.PauseAfter, DrainTimeout: shared.DrainTimeout, NoSweep: shared.NoSweep, Sweep: shared.Sweep,
		Parallel: k.Parallel, Window: k.Window, BufferMB: k.BufferMB, Retries: k.Retries,
		RetryTopic: k.RetryTopic, DeadLetterTopic: k.DeadLetterTopic, Logger: o.Logger,
	}
	for order := kafkalistener.OrderKey; order <= kafkalistener.OrderKeyOnly; order++ {
		if order.String() == k.Order {
			out.Order = order
		}
	}
	return out, err
}

// Client returns the client options for the Kafka cluster described by c. They also work for a producer.
func Client(c config.Config) ([]kgo.Opt, error) {
	k := c.Kafka
	from := kgo.NewOffset().AtEnd()
	if k.ConsumeFrom == "first" {
		from = kgo.NewOffset().AtStart()
	}
	o := []kgo.Opt{
		kgo.SeedBrokers(k.Brokers...), kgo.ConsumeStartOffset(from), kgo.SessionTimeout(k.SessionTimeout),
		kgo.HeartbeatInterval(k.SessionTimeout / 15),
	}
	secure, err := k.TLS.Config()
	if err != nil {
		return nil, fmt.Errorf("kafka.tls: %w", err)
	}
	if secure != nil {
		o = append(o, kgo.DialTLSConfig(secure))
	}
	if m := mechanism(k.SASL); m != nil {
		o = append(o, kgo.SASL(m))
	}
	return o, nil
}

func mechanism(s config.SASL) sasl.Mechanism {
	password, _ := configfile.Follow(&s, s.PasswordFile, s.Password.Reveal(), configfile.WholeText)
	plainAuth := func(context.Context) (plain.Auth, error) { return plain.Auth{User: s.Username, Pass: password()}, nil }
	scramAuth := func(context.Context) (scram.Auth, error) { return scram.Auth{User: s.Username, Pass: password()}, nil }
	switch s.Mechanism {
	case "plain":
		return plain.Plain(plainAuth)
	case "scram-sha-256":
		return scram.Sha256(scramAuth)
	case "scram-sha-512":
		return scram.Sha512(scramAuth)
	}
	return nil
}

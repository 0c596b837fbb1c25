package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/openkafka"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// serveKafka consumes from Kafka until ctx ends, then waits for the running commands.
func (t *tool) serveKafka(ctx context.Context, c config.Config, records store.Store, cmd *command) error {
	counts := newCounter()
	l, kafka, err := kafkaConsumer(c, records, t.guardOptions(counts), func(ctx context.Context, r *kgo.Record) error {
		counts.begin()
		return cmd.handle(ctx, message{id: fmt.Sprintf("%d@%d", r.Partition, r.Offset), body: r.Value})
	})
	if err != nil {
		return err
	}
	return t.runListener(ctx, c, l, counts, cmd.grace, func() error { return l.Run(ctx, kafka...) })
}

// kafkaConsumer returns a listener that is subscribed to the configured topics, and the client options for its Run.
// It contacts no server.
func kafkaConsumer(
	c config.Config, records store.Store, guard dedup.Options, h kafkalistener.Handler,
) (*kafkalistener.Listener, []kgo.Opt, error) {
	l, kafka, err := openkafka.Listener(c, records, openkafka.Options{Guard: guard})
	if err != nil {
		return nil, nil, err
	}
	for _, topic := range c.Topics {
		if err := l.Subscribe(topic.Name, h); err != nil {
			return nil, nil, err
		}
	}
	return l, kafka, kgo.ValidateOpts(append(kafka, kgo.ConsumerGroup(c.Kafka.Group))...)
}

// kafkaClient returns a Kafka client for producing and administration.
func kafkaClient(c config.Config) (*kgo.Client, error) {
	o, err := openkafka.Client(c)
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(append(o, kgo.RecordDeliveryTimeout(30*time.Second))...)
}

// openKafka creates the Kafka admin client for dedupctl replay and dedupctl doctor. The store may be nil.
func (op *operator) openKafka(records store.Store) error {
	if records == nil {
		records = struct{ store.Store }{} // the listener then only computes keys
	}
	l, _, err := openkafka.Listener(op.config, records, openkafka.Options{})
	if err != nil {
		return err
	}
	client, err := kafkaClient(op.config)
	if err != nil {
		return err
	}
	op.broker, op.closers = l.Broker(client), append(op.closers, func() error { client.Close(); return nil })
	return nil
}

// sendKafka sends the test messages of "dedupctl produce" to Kafka.
func (t *tool) sendKafka(ctx context.Context, c config.Config, fl produceFlags) error {
	if fl.tag != "" {
		return usageError("produce: Kafka has no tags: leave --tag out")
	}
	p, err := kafkaClient(c)
	if err != nil {
		return err
	}
	defer p.Close()
	if err := p.Ping(ctx); err != nil {
		return fmt.Errorf("kafka.brokers: none answers: %w", err)
	}
	first, err := fl.record(c, fl.keyOf(1))
	if err != nil {
		return err
	}
	_, err = kafkaKey(c, first)
	t.warnOfMissingKey(c, fl.topic, err)
	return t.sendAll(fl, func(key string) error {
		r, err := fl.record(c, key)
		if err != nil {
			return err
		}
		err = p.ProduceSync(ctx, r).FirstErr()
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return errors.New("the topic does not exist; create it first, for example with kafka-topics.sh --create")
		}
		return err
	})
}

// record builds a Kafka test record. The business key becomes the record's key, and also the header NAME if the
// topic is configured with "key: property:NAME".
func (fl produceFlags) record(c config.Config, key string) (*kgo.Record, error) {
	body, err := fl.bodyFor(key)
	r := &kgo.Record{Topic: fl.topic, Key: []byte(key), Value: body}
	if name, ok := strings.CutPrefix(keyExpression(c, fl.topic), "property:"); ok {
		r.Headers = headers(map[string]string{name: key})
	}
	return r, err
}

func headers(properties map[string]string) (all []kgo.RecordHeader) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		all = append(all, kgo.RecordHeader{Key: name, Value: []byte(properties[name])})
	}
	return all
}

// kafkaKey returns the key that the configured consumers would compute for a Kafka record, or an error that says why
// the record has no business key.
func kafkaKey(c config.Config, r *kgo.Record) (store.Key, error) {
	expr := keyExpression(c, r.Topic)
	if !isBusinessKey(expr) {
		return store.Key{}, errNoKey(r.Topic)
	}
	find, err := key.Parse(expr, nil)
	if err != nil {
		return store.Key{}, err
	}
	id, err := find(&key.Message{
		Topic: r.Topic, Keys: string(r.Key), WholeKeys: true, Body: r.Value, Source: kafkalistener.Record{Record: r},
	})
	if err != nil {
		return store.Key{}, errKeyFailed(r.Topic, expr, err)
	}
	if id == "" {
		return store.Key{}, errKeyMissing(r.Topic, expr)
	}
	return store.Key{Application: c.Application, Topic: r.Topic, ID: id}, nil
}

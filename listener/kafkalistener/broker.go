package kafkalistener

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/admin"
)

// Broker lets package admin inspect and replay the records of one Kafka consumer group. It is safe for concurrent
// use.
type Broker struct {
	listener *Listener
	client   *kgo.Client
	admin    *kadm.Client
}

var _ admin.Broker = (*Broker)(nil)

// Broker returns the listener's [admin.Broker]. Pass a client that consumes nothing, and close it yourself.
func (l *Listener) Broker(client *kgo.Client) *Broker {
	return &Broker{listener: l, client: client, admin: kadm.NewClient(client)}
}

func (b *Broker) send(ctx context.Context, r *kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	retry := b.listener.options.RetryTopic
	if err := b.createRetryTopic(ctx); err != nil {
		return err
	}
	producer, err := kgo.NewClient(slices.Concat(b.client.Opts(), producerOptions(), []kgo.Opt{
		kgo.UnknownTopicRetries(-1),    // brokers learn of a new topic a moment later
		kgo.DefaultProduceTopic(retry), // the user's client may have kgo.DefaultProduceTopicAlways
	})...)
	if err != nil {
		return err
	}
	defer producer.Close()
	return produce(ctx, producer, forwardedRecord(r, retry, 0, 0, nil))
}

func (b *Broker) createRetryTopic(ctx context.Context) error {
	retry := b.listener.options.RetryTopic
	found, err := describe(ctx, b.admin, retry)
	if err == nil && !found.Topics.Has(retry) {
		_, err = create(ctx, b.admin, retry, 1)
	}
	return err
}

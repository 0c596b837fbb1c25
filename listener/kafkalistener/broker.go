package kafkalistener

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
)

// groupBroker lets the tools inspect and replay the records of one Kafka consumer group. It is safe for concurrent
// use.
type groupBroker struct {
	listener *Listener
	client   *kgo.Client
	admin    *kadm.Client
}

var _ diag.Examiner = (*groupBroker)(nil)

// Broker returns the listener's [inspect.Broker]. Pass a client that is not consuming, and close it yourself. The
// client must not have a [kgo.HookNewClient] such as kprom, because searches and replays create more clients from its
// options.
func (l *Listener) Broker(client *kgo.Client) inspect.Broker {
	return &groupBroker{listener: l, client: client, admin: kadm.NewClient(client)}
}

// newClient returns another client with the options of the user's client, followed by o.
func (b *groupBroker) newClient(o ...kgo.Opt) (*kgo.Client, error) {
	hooks, _ := b.client.OptValue(kgo.WithHooks).([]kgo.Hook)
	for _, h := range hooks {
		if _, ok := h.(kgo.HookNewClient); ok { // kprom panics when it registers its metrics a second time.
			return nil, fmt.Errorf("hook %T cannot be shared by clients: pass Listener.Broker a client without the hook", h)
		}
	}
	if err := checkSASL(b.client); err != nil {
		return nil, err
	}
	return kgo.NewClient(slices.Concat(b.client.Opts(), o)...)
}

func (b *groupBroker) send(ctx context.Context, r *kgo.Record) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	retry := b.listener.options.RetryTopic
	if err := b.createRetryTopic(ctx); err != nil {
		return err
	}
	producer, err := b.newClient(append(producerOptions(),
		kgo.UnknownTopicRetries(-1),    // a new topic takes a moment to reach all brokers
		kgo.DefaultProduceTopic(retry), // the user's client may have kgo.DefaultProduceTopicAlways
	)...)
	if err != nil {
		return err
	}
	defer producer.Close()
	return produce(ctx, producer, retryRecord(r, b.listener.group, retry, 0, 0))
}

// createRetryTopic creates the retry topic if it is missing, with the replicas and the retention of the group's other
// topics. Those include the dead-letter topic, because the tool may not know the subscribed ones.
func (b *groupBroker) createRetryTopic(ctx context.Context) error {
	retry := b.listener.options.RetryTopic
	found, err := describe(ctx, b.admin, retry)
	if err != nil || found.Topics.Has(retry) {
		return err
	}
	others := append(b.listener.sourceTopics(), b.listener.options.DeadLetterTopic)
	found, _ = describe(ctx, b.admin, others...) // After an error, the topic gets the cluster's default.
	log := b.listener.consumer.Log.With("consumerGroup", b.listener.group)
	_, err = create(ctx, b.admin, log, retry, 1, found.Topics, others)
	return err
}

package broker

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/openkafka"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/inspect"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// NewKafkaClient returns a Kafka client for producing and administration.
func NewKafkaClient(c config.Config) (*kgo.Client, error) {
	o, err := openkafka.Client(c)
	if err != nil {
		return nil, err
	}
	return kgo.NewClient(append(o, kgo.RecordDeliveryTimeout(30*time.Second))...)
}

// NewKafka returns the brokers of c for package ops, and a function that closes its client. The store may be nil.
func NewKafka(c config.Config, records store.Store) (_ inspect.Broker, closeClient func(), _ error) {
	if records == nil {
		records, _ = memstore.New(memstore.Options{}) // The listener only computes keys. These options cannot fail.
	}
	silent := slog.New(slog.DiscardHandler)
	l, _, err := openkafka.Listener(c, records, openkafka.Options{Logger: silent})
	if err != nil {
		return nil, nil, err
	}
	client, err := NewKafkaClient(c)
	if err != nil {
		return nil, nil, err
	}
	return l.Broker(client), client.Close, nil
}

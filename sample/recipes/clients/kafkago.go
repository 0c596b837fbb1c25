package clients

import (
	"context"
	"fmt"
	"log"

	"github.com/segmentio/kafka-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// KafkaGoHandler handles one record.
type KafkaGoHandler func(context.Context, kafka.Message) error

// ConsumeKafkaGo charges each order once, until ctx ends. The reader needs a GroupID.
func ConsumeKafkaGo(ctx context.Context, reader *kafka.Reader, l *anylistener.Listener, charge KafkaGoHandler) error {
	r, err := reader.FetchMessage(ctx)
	for ; err == nil; r, err = reader.FetchMessage(ctx) {
		m := anylistener.Message{Topic: r.Topic, Key: string(r.Key), Body: r.Value, Headers: map[string]string{}}
		m.ID = fmt.Sprintf("%d@%d@%d", r.Partition, r.Offset, r.Time.UnixMilli())
		for _, header := range r.Headers {
			m.Headers[header.Key] = string(header.Value)
		}
		if err := l.Handle(ctx, m, func(ctx context.Context) error { return charge(ctx, r) }); err != nil {
			return err
		}
		if err := reader.CommitMessages(ctx, r); err != nil {
			log.Print("commit: ", err) // It fails during a rebalance. The record then comes again and is skipped.
		}
	}
	return err
}

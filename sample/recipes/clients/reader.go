package clients

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"slices"

	"github.com/segmentio/kafka-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// KafkaGoHandler handles one record.
type KafkaGoHandler func(context.Context, kafka.Message) error

// ConsumeReader passes each order to h once, one at a time, until ctx is done or the reader is closed. The reader needs
// a GroupID. Read the warnings in docs/other-clients.md, especially if a producer uses Kafka transactions.
//
// A paused topic blocks all topics of its reader, so give each topic its own. The reader stays in the group and takes
// part in rebalances meanwhile, because kafka-go has no max.poll.interval.ms and sends heartbeats in the background.
func ConsumeReader(ctx context.Context, reader *kafka.Reader, l *anylistener.Listener, h KafkaGoHandler) error {
	for {
		r, err := reader.FetchMessage(ctx)
		if ctx.Err() != nil || errors.Is(err, io.EOF) {
			return err
		}
		if err != nil {
			log.Print("kafka-go: fetch: ", err) // The reader reconnects automatically.
			continue
		}
		m := anylistener.Message{Topic: r.Topic, Key: string(r.Key), Body: r.Value, Headers: map[string]string{}}
		m.ID = anylistener.KafkaID(r.Partition, r.Offset, r.Time)
		m.Source = cloneKafkaGo(r.Key, r.Headers)
		for _, header := range r.Headers {
			m.Headers[header.Key] = string(header.Value)
		}
		if err := l.Handle(ctx, m, func(ctx context.Context) error { return h(ctx, r) }); err != nil {
			return err // Never continue here: the next commit would skip this message.
		}
		if err := reader.CommitMessages(ctx, r); err != nil {
			log.Print("kafka-go: commit: ", err) // If the message is redelivered, it is skipped.
		}
	}
}

// KafkaGoDeadLetter returns a function for anylistener.New that writes dead letters to a topic.
func KafkaGoDeadLetter(brokers []string, topic string) anylistener.DeadLetterFunc {
	dead := &kafka.Writer{
		Addr: kafka.TCP(brokers...), Topic: topic, AllowAutoTopicCreation: true, RequiredAcks: kafka.RequireAll,
		BatchSize: 1, BatchBytes: 100 << 20, Compression: kafka.Zstd,
	}
	return func(ctx context.Context, m anylistener.Message, cause error) error {
		source, ok := m.Source.(kafkaGoSource)
		if ok {
			m.Headers = nil // The source has them all, in order.
		} else {
			source.key = []byte(m.Key)
		}
		headers := slices.Concat(source.headers, anylistener.KafkaDeadLetterHeaders[kafka.Header](m, cause))
		return dead.WriteMessages(ctx, kafka.Message{Key: source.key, Value: m.Body, Headers: headers})
	}
}

// kafkaGoSource keeps a nil key and repeated headers for the dead letter. Message.Key and Message.Headers lose them.
type kafkaGoSource struct {
	key     []byte
	headers []kafka.Header
}

// cloneKafkaGo copies a record's key and headers, because the handler may change them.
func cloneKafkaGo(key []byte, headers []kafka.Header) kafkaGoSource {
	source := kafkaGoSource{key: bytes.Clone(key)}
	for _, h := range headers {
		source.headers = append(source.headers, kafka.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	return source
}

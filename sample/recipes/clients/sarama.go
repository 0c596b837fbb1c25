package clients

import (
	"bytes"
	"context"
	"errors"
	"log"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// SaramaHandler charges each order once.
type SaramaHandler struct {
	Listener *anylistener.Listener
	Charge   func(context.Context, *sarama.ConsumerMessage) error
}

// SaramaConfig returns the settings that the consumer group needs. Add your TLS and SASL settings here.
func SaramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Consumer.IsolationLevel = sarama.ReadCommitted // The default runs aborted orders.
	config.Consumer.Offsets.Initial = sarama.OffsetOldest // The default skips the first records of a new partition.
	config.Metadata.RefreshFrequency = 30 * time.Second   // The default finds a new partition after 10 minutes.
	config.Metadata.AllowAutoTopicCreation = false        // The default creates a topic whose name is misspelled.
	return config
}

// Consume rejoins the group after every rebalance or error, until ctx is done or the client is closed.
// Each group needs its own client.
//
// A paused topic can wait for any time: Sarama has no max.poll.interval.ms, and sends heartbeats in the background. It
// stops fetching the topic's partitions, while other topics and rebalances go on.
func (h SaramaHandler) Consume(ctx context.Context, client sarama.Client, groupID string, topics []string) error {
	if client.Config().Consumer.Offsets.Initial != sarama.OffsetOldest {
		log.Print("sarama: the first records of a new partition are skipped: set Consumer.Offsets.Initial to OffsetOldest")
	}
	if client.Config().Consumer.IsolationLevel != sarama.ReadCommitted {
		return errors.New("sarama: aborted orders would run: set Consumer.IsolationLevel to ReadCommitted")
	}
	group, err := sarama.NewConsumerGroupFromClient(groupID, client)
	if err != nil {
		return err
	}
	defer group.Close()
	for {
		err := group.Consume(ctx, topics, h)
		if ctx.Err() != nil || client.Closed() {
			return err
		}
		if err != nil {
			log.Printf("sarama: consume %v: %v", topics, err)
			time.Sleep(time.Second)
		}
	}
}

// Setup does nothing.
func (SaramaHandler) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup does nothing.
func (SaramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim charges the orders of one partition.
func (h SaramaHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for r := range claim.Messages() {
		m := anylistener.Message{Topic: r.Topic, Key: string(r.Key), Body: r.Value, Headers: map[string]string{}}
		m.ID = anylistener.KafkaID(r.Partition, r.Offset, r.Timestamp)
		m.Source = cloneSarama(r)
		m.NoMarkers = true
		m.HasBacklog = func() bool { return len(claim.Messages()) > 0 }
		for _, header := range r.Headers {
			m.Headers[string(header.Key)] = string(header.Value)
		}
		err := h.Listener.Handle(s.Context(), m, func(ctx context.Context) error { return h.Charge(ctx, r) })
		if err != nil {
			return nil // The session is ending. The next owner of the partition gets this record.
		}
		s.MarkMessage(r, "")
	}
	return nil
}

// SaramaDeadLetter returns a function for anylistener.New that writes dead letters to a topic. Call it once, because
// its producer stays open until the process exits.
func SaramaDeadLetter(brokers []string, topic string) (anylistener.DeadLetterFunc, error) {
	config := SaramaConfig()
	config.Metadata.AllowAutoTopicCreation = true
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll // The default can lose a dead letter in a failover.
	config.Producer.MaxMessageBytes = 99 << 20       // The default rejects a record above 1 MB before compressing it.
	config.Producer.Compression = sarama.CompressionZSTD
	dead, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return nil, err
	}
	return func(_ context.Context, m anylistener.Message, cause error) error {
		source, ok := m.Source.(saramaSource)
		if ok {
			m.Headers = nil // The source has them all, in order.
		} else {
			source.key = []byte(m.Key)
		}
		headers := slices.Concat(source.headers, anylistener.KafkaDeadLetterHeaders[sarama.RecordHeader](m, cause))
		_, _, err := dead.SendMessage(&sarama.ProducerMessage{
			Topic: topic, Key: sarama.ByteEncoder(source.key), Value: sarama.ByteEncoder(m.Body), Headers: headers,
		})
		return err
	}, nil
}

// saramaSource keeps a nil key and repeated headers for the dead letter. Message.Key and Message.Headers lose them.
type saramaSource struct {
	key     []byte
	headers []sarama.RecordHeader
}

// cloneSarama copies a record's key and headers, because the handler may change them.
func cloneSarama(r *sarama.ConsumerMessage) saramaSource {
	source := saramaSource{key: bytes.Clone(r.Key)}
	for _, h := range r.Headers {
		source.headers = append(source.headers, sarama.RecordHeader{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return source
}

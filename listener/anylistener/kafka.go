package anylistener

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/kafkaheader"
)

// header matches the header types of kafka-go, confluent-kafka-go, franz-go and Sarama.
type header interface {
	~struct {
		Key   string
		Value []byte
	} | ~struct{ Key, Value []byte }
}

// KafkaID returns the Message.ID of a Kafka record. A recreated or mirrored topic can have a different record with the
// same partition, offset and timestamp. So where this ID is the key, Message.Key and Message.Body are the fingerprint,
// and such a record becomes a dead letter instead of being skipped. That does not apply if you set your own
// fingerprint, or if the store shares its records with the Java library.
func KafkaID[P int | int32](partition P, offset int64, timestamp time.Time) string {
	return kafkaheader.FormatPosition(int32(partition), offset, timestamp)
}

// KafkaDeadLetterHeaders returns the headers for a dead letter, given the arguments of a [DeadLetterFunc]. The result
// contains m.Headers, followed by the headers that package kafkalistener writes: the topic, the group, the position
// (m.ID), the number of retries and the error, or only its class with Guard.NoErrorText.
// H is the header type of your client, such as kafka.Header or
// sarama.RecordHeader.
func KafkaDeadLetterHeaders[H header](m Message, cause error) []H {
	var headers []H
	add := func(name, value string) {
		var h H
		fields := reflect.ValueOf(&h).Elem() // Go cannot select a field of a type parameter.
		fields.Field(0).Set(reflect.ValueOf(name).Convert(fields.Field(0).Type()))
		fields.Field(1).SetBytes([]byte(value))
		headers = append(headers, h)
	}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		add(name, m.Headers[name])
	}
	kafkaheader.Write(add, m.Topic, m.group, m.ID, m.retries)
	if cause != nil {
		add(kafkaheader.Error, kafkaheader.ErrorText(cause, m.noErrorText))
	}
	return headers
}

// Checksum returns the checksum of a message with a [KafkaID]. It returns 0 for any other, because other brokers may
// deliver different bodies under one ID.
func (c *call) Checksum() uint32 {
	if _, _, _, isKafka := kafkaheader.ParsePosition(c.original.ID); !isKafka {
		return 0
	}
	return kafkaheader.Checksum([]byte(c.original.Key), c.original.Body)
}

// closeOriginal closes the dead letter that a finished message is a copy of, if any.
func (l *Listener) closeOriginal(it *consumer.Item[*call]) {
	m := &it.Source.original
	if id := kafkaheader.ResentPosition(m.GetProperty, m.Topic, l.consumer.Rules.Options.Group); id != "" {
		l.consumer.CloseOriginal(it, numberOf(id))
	}
}

// mayBeMarker reports whether m looks like a marker, the control record that ends a Kafka transaction. A marker's key
// has two bytes each for version (0) and type. Its value has two bytes for the version (0) and four for the epoch. An
// ordinary record can have the same bytes, so such a message must never be skipped.
func (m *Message) mayBeMarker() bool {
	const (
		abort  = "\x00\x00\x00\x00"
		commit = "\x00\x00\x00\x01"
	)
	if m.NoMarkers || (m.Key != abort && m.Key != commit) {
		return false
	}
	return len(m.Headers) == 0 && len(m.Body) == 6 && string(m.Body[:2]) == "\x00\x00"
}

func (m *Message) markerError() error {
	return fmt.Errorf("topic %q: message %q looks like a Kafka transaction marker, so the client may be delivering "+
		"aborted records: use Sarama or kafkalistener instead of kafka-go or kq (see docs/other-clients.md), "+
		"or set Message.NoMarkers if this is an ordinary message", m.Topic, m.ID)
}

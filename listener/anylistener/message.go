package anylistener

import (
	"bytes"
	"hash/fnv"
	"maps"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/kafkaheader"
)

// Message describes a message received by your client. Set Topic and any fields that your key function reads.
type Message struct {
	Topic   string
	Tag     string            // the kind of event; part of the key unless Options.KeyWithoutTag is set
	Key     string            // the Kafka key or RocketMQ's KEYS, for key.Keys
	Body    []byte            // for key.JSON and key.Body
	Headers map[string]string // for key.Property, for tracing, and for the original topic of a dead letter

	// ID must be the same for every delivery of this message, and different for all other messages of the topic.
	// With Kafka, use [KafkaID].
	//
	// Without an ID, key.MessageID finds no key. If a message with no ID is processed without a key (see key.MissingRun),
	// its redeliveries are not detected and Policy.MaxAttempts applies per Handle call.
	ID string

	// Source is optional. Put your client's message here if your DeadLetterFunc needs it. It is not copied.
	Source any

	// NoMarkers disables the check that stops Run with an error when Key and Body look like a Kafka transaction marker.
	// Set it if your client filters out markers, as Sarama does. Do not set it with kafka-go's Reader.
	NoMarkers bool

	// HasBacklog optionally reports whether later messages are waiting in the partition. If it is nil, a message that
	// keeps failing is always considered to be blocking its partition. HasBacklog is called from another goroutine during
	// Handle, so it must be safe for concurrent use and must not block.
	HasBacklog func() bool

	// group and retries say in which consumer group, and after how many retries, the message became a dead letter.
	group   string
	retries int

	noErrorText bool // the listener's Guard.NoErrorText

	// identity equals ID, or is random if ID is empty, so that messages without an ID are not treated as duplicates.
	identity string
}

// GetProperty returns the named header, or "" if it is not set. Key functions get the *Message from key.Message.Source.
func (m *Message) GetProperty(name string) string { return m.Headers[name] }

// defaultKey is the key of a message that has no business key.
var defaultKey = key.Func(func(m *key.Message) (string, error) { return m.Source.(*Message).identity, nil })

// numberOf returns a hash of a message's identity, for use as dedup.Delivery.Message.
func numberOf(identity string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(identity)) // It never fails.
	return h.Sum64()
}

// origin returns the topic that a dead letter came from, or "" for any other message. RocketMQ and package
// kafkalistener each store it in a header.
func (m *Message) origin() string {
	topic := m.Headers[kafkaheader.Topic]
	if strings.HasPrefix(m.Topic, "%DLQ%") {
		topic = m.Headers["RETRY_TOPIC"]
	}
	if topic == m.Topic {
		return ""
	}
	return topic
}

// clone returns a copy with its own body and headers.
func (m *Message) clone() Message {
	c := *m
	c.Body = bytes.Clone(m.Body)
	c.Headers = maps.Clone(m.Headers)
	return c
}

// restore undoes changes to the body and the headers, which m shares with the user's code. It writes only after a
// change, because other goroutines may be reading an unmodified message.
func (m *Message) restore(original *Message) {
	if !bytes.Equal(m.Body, original.Body) {
		copy(m.Body, original.Body)
	}
	if !maps.Equal(m.Headers, original.Headers) {
		clear(m.Headers)
		maps.Copy(m.Headers, original.Headers)
	}
}

// copyFields returns a deep copy of the fields that decode has filled in.
func copyFields(m key.Message) *key.Message {
	source := m.Source.(*Message).clone()
	m.Body = source.Body
	m.Source = &source
	return &m
}

// decode converts the message of a call to the broker-independent consumer.Message.
func (l *Listener) decode(c *call, to *consumer.Message) {
	m := &c.message
	to.Fields = key.Message{Topic: m.Topic, Tag: m.Tag, Keys: m.Key, WholeKeys: true, ID: m.ID, Body: m.Body, Source: m}
	to.Topic = m.Topic
	to.Number = numberOf(m.identity)
	to.Properties = c
	to.Origin = m.origin()
	to.Redelivered = c.retries > 0
	to.Last = c.retries >= len(l.options.Retries)
}

package anylistener

import (
	"hash/fnv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// Message describes a message of your client. Set Topic, and the fields that your key function reads.
type Message struct {
	Topic   string
	Tag     string            // RocketMQ's tag; it is part of the record's key unless Topic.KeyWithoutTag is set
	Key     string            // the Kafka key or RocketMQ's KEYS, for key.Keys
	Body    []byte            // for key.JSON
	Headers map[string]string // for key.Property and for tracing

	// ID must be the same for every delivery of this message, and different for all other messages of the topic.
	// With Kafka, join partition, offset and timestamp. If it is empty, Policy.MaxAttempts counts only within one
	// call of Handle, and a message without a business key runs again when it is redelivered.
	ID string

	// Source is optional. Put your client's message here if Options.DeadLetter needs it.
	Source any

	// identity equals ID, or is a random string if ID is empty, so that two messages without an ID are not treated as
	// duplicates.
	identity string
}

// GetProperty returns the header with that name, or "". A key function finds the *Message in key.Message.Source.
func (m *Message) GetProperty(name string) string { return m.Headers[name] }

// defaultKey is the key of a message that has no business key.
func defaultKey(m *key.Message) (string, error) { return m.Source.(*Message).identity, nil }

// number returns a hash of the message's identity, for use as dedup.Delivery.Message.
func (m *Message) number() uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(m.identity)) // It never fails.
	return h.Sum64()
}

// decode converts the message of a call to the broker-independent consumer.Message.
func (l *Listener) decode(c *call, to *consumer.Message) {
	m := &c.message
	to.Fields = key.Message{Topic: m.Topic, Tag: m.Tag, Keys: m.Key, WholeKeys: true, ID: m.ID, Body: m.Body, Source: m}
	to.Topic, to.Number, to.Properties = m.Topic, m.number(), m
	to.Redelivered, to.Last = c.retries > 0, c.retries >= len(l.options.Retries)
}

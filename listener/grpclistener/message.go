package grpclistener

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/grpcmsg"
)

// Message is a message passed to a handler. Each call gets its own copy.
type Message struct {
	Topic      string
	Tag        string
	Keys       []string
	ID         string            // the same in every delivery, unless rocketmq-client-go sent it in a batch
	Body       []byte            // decompressed
	Properties map[string]string // user properties set by the producer

	MessageGroup string    // set for messages in a FIFO topic
	BornTime     time.Time // when the producer sent it, by the producer's clock

	// DeliveryAttempt is the broker's delivery count, starting at 1 and including deliveries interrupted by a crash. For
	// the handler's attempt number, use dedup.FromContext.
	DeliveryAttempt int

	traceContext string
}

// GetProperty returns the named property, or "" if it is not set. It also accepts the remoting protocol's names for the
// other fields, such as KEYS and TAGS. Key functions get the *Message from key.Message.Source.
func (m *Message) GetProperty(name string) string {
	switch name {
	case "KEYS":
		return strings.Join(m.Keys, " ")
	case "TAGS":
		return m.Tag
	case "UNIQ_KEY":
		return m.ID
	case "__SHARDINGKEY":
		return m.MessageGroup
	case "TRACE_CONTEXT":
		return m.traceContext
	}
	return m.Properties[name]
}

// DefaultKey derives a key from the message's ID and a hash of its body, which detects all redeliveries. A message that
// the producer resends gets a new ID and is processed again; use a business key to detect such duplicates.
func DefaultKey() *key.Extractor { return defaultKey }

var defaultKey = keyexpr.MarkDefault(key.Func(idAndBodyKey))

func idAndBodyKey(m *key.Message) (string, error) {
	if m.ID == "" {
		return "", errors.New(name + ": default key: the message has no ID, which the proxy should always set")
	}
	return grpcmsg.DefaultKey(m.ID, m.Body), nil
}

// newMessage converts a protocol message. Its body may still be compressed.
func newMessage(topic string, from *pb.Message) Message {
	p := from.GetSystemProperties()
	return Message{
		Topic: topic, Tag: p.GetTag(), Keys: p.GetKeys(), ID: p.GetMessageId(), Body: from.GetBody(),
		Properties: from.GetUserProperties(), MessageGroup: p.GetMessageGroup(), BornTime: p.GetBornTimestamp().AsTime(),
		DeliveryAttempt: int(p.GetDeliveryAttempt()), traceContext: p.GetTraceContext(),
	}
}

// fromStored converts a message that a tool has read from a broker. Its body may still be compressed.
func fromStored(from *grpcmsg.Stored) Message {
	return Message{
		Topic: from.Topic, Tag: from.GetProperty("TAGS"), Keys: from.Keys(), ID: from.ID, Body: from.Body,
		Properties: from.Properties, MessageGroup: from.GetProperty("__SHARDINGKEY"), BornTime: from.BornTime,
		DeliveryAttempt: 1, traceContext: from.GetProperty("TRACE_CONTEXT"),
	}
}

// clone returns a copy for the user's code, which shares no memory with m.
func (m *Message) clone() *Message {
	c := *m
	c.Keys = slices.Clone(m.Keys)
	c.Body = bytes.Clone(m.Body)
	c.Properties = maps.Clone(m.Properties)
	delete(c.Properties, "TRANSACTION_CHECK_TIMES") // The proxy passes on the broker's count as a user property.
	return &c
}

// copyFields returns a deep copy of the fields passed to a key function.
func copyFields(fields key.Message) *key.Message {
	m := fields.Source.(*Message).clone()
	fields.Source = m
	fields.Body = m.Body
	return &fields
}

// decode describes a delivery for the shared consumer. It decompresses the body in place.
func (o *Options) decode(d *delivery, to *consumer.Message) {
	m := &d.message
	if d.compressed {
		body, err := grpcmsg.Decompress(m.Body, o.Decompress)
		if err != nil {
			to.Err = fmt.Errorf("%s: %w: message %s: %w", name, consumer.ErrCompressed, m.ID, err)
		} else {
			m.Body = body
			d.compressed = false
		}
	}
	to.Fields = key.Message{Topic: m.Topic, Tag: m.Tag, Keys: m.GetProperty("KEYS"), ID: m.ID, Body: m.Body, Source: m}
	to.Topic = m.Topic
	to.Number = grpcmsg.Number(m.ID, m.Body)
	to.Properties = m
	to.Redelivered = m.DeliveryAttempt > 1
	to.Deliveries = m.DeliveryAttempt
	to.Last = d.last
}

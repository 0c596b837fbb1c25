package consume

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/broker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// testMessage is a message that "produce" sends or that "config test-key" examines, for either broker.
type testMessage struct {
	topic, tag string
	keys       string            // KEYS, or the key of a Kafka record
	properties map[string]string // in Kafka, the headers
	body       []byte
}

func (m testMessage) forRocketMQ(c config.Config) *primitive.Message {
	out := rocketMQMessage(c, m.topic, m.body)
	for name, value := range m.properties {
		out.WithProperty(name, value)
	}
	return out.WithKeys([]string{m.keys}).WithTag(m.tag) // the client does not set an empty value
}

func (m testMessage) forKafka() *kgo.Record {
	r := &kgo.Record{Topic: m.topic, Value: m.body}
	if m.keys != "" { // An empty key would send all such records to one partition.
		r.Key = []byte(m.keys)
	}
	for _, name := range slices.Sorted(maps.Keys(m.properties)) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(m.properties[name])})
	}
	return r
}

// fields returns the message as a key expression sees it. The headers of a Kafka record serve as properties.
func (m testMessage) fields(c config.Config) *key.Message {
	return &key.Message{
		Topic: m.topic, Tag: m.tag, Keys: m.keys, WholeKeys: c.UsesKafka(), Body: m.body,
		Source: kafkalistener.Record{Record: m.forKafka()},
	}
}

// key returns the key that the configured consumers would compute for the message, or an error that says why the
// message has no business key.
func (m testMessage) key(c config.Config) (store.Key, error) {
	expr := topicNamed(c, m.topic).Key
	if !isBusinessKey(expr) {
		return store.Key{}, fmt.Errorf("no business key, so a message that the producer resends will run again: set a key "+
			"for topic %s in the configuration, such as key: json:order.no", m.topic)
	}
	find := m.rocketMQKey
	if c.UsesKafka() {
		find = m.kafkaKey
	}
	k, found, err := find(c)
	switch {
	case err != nil && (c.UsesKafka() || errors.Is(err, listener.ErrKey)):
		err = fmt.Errorf("no business key: check the message, or the key setting of topic %s (%s): %w", m.topic, expr, err)
	case err == nil && !found:
		err = fmt.Errorf("no business key: %s matches nothing in the message; check the message, or the key setting of "+
			"topic %s", expr, m.topic)
	}
	return k, err
}

func (m testMessage) rocketMQKey(c config.Config) (_ store.Key, found bool, _ error) {
	sent := m.forRocketMQ(c)
	arrived := &primitive.MessageExt{MsgId: "(not sent)", OffsetMsgId: "(not sent)"}
	arrived.Topic = sent.Topic
	arrived.Body = sent.Body
	arrived.WithProperties(sent.GetProperties())
	d, err := broker.RocketMQDelivery(c, arrived)
	if errors.Is(err, consumer.ErrKeyNotFound) {
		return d.Key, false, nil
	}
	return d.Key, !d.Fallback, err
}

func (m testMessage) kafkaKey(c config.Config) (_ store.Key, found bool, _ error) {
	find, err := key.Parse(topicNamed(c, m.topic).Key, nil)
	if err != nil {
		return store.Key{}, false, err
	}
	id, err := find.Extract(m.fields(c))
	return store.Key{Application: c.Application, Topic: m.topic, ID: id}, id != "", err
}

// isBusinessKey reports whether a topic's "key" setting selects a business key rather than the message ID.
func isBusinessKey(expression string) bool {
	return expression != "" && expression != "default" && !keyexpr.Reads(expression, "message_id")
}

package kafkalistener

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/kafkaheader"
)

// Record is the value that key functions receive in key.Message.Source.
type Record struct{ *kgo.Record }

// GetProperty returns the value of the last header with that name, or "".
func (r Record) GetProperty(name string) string {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// DefaultKey builds a key from a record's partition, offset and timestamp, and a checksum of its Kafka key and value.
// The key is the same for every redelivery, retry and replay of the record. To also detect records that the producer
// resends, or that MirrorMaker copies to other offsets, use a business key.
//
// A recreated or mirrored topic can have another record at the same offset, with the same timestamp. If that record
// differs only in its headers, it gets the same key, and is skipped as a duplicate.
func DefaultKey() *key.Extractor { return defaultKey }

var defaultKey = keyexpr.MarkDefault(key.Func(positionAndChecksumKey))

func positionAndChecksumKey(m *key.Message) (string, error) {
	r, ok := m.Source.(Record)
	if !ok {
		return "", errors.New("kafkalistener: default key: the message is not a Kafka record")
	}
	return fmt.Sprintf("%s@%08x", r.position(), kafkaheader.Checksum(r.Key, r.Value)), nil
}

// properties gives the engine a record's headers, and the checksum that is saved if the record fails.
type properties struct{ Record }

func (p properties) Checksum() uint32 { return kafkaheader.Checksum(p.Key, p.Value) }

// messageID identifies a record in errors. It omits the default key's checksum, because the store saves only
// the start of an error.
func messageID(m *key.Message) string { return m.Source.(Record).position() }

// position returns the record's partition, offset and timestamp.
func (r Record) position() string {
	return kafkaheader.FormatPosition(r.Partition, r.Offset, r.Timestamp)
}

// messageNumber returns a hash of the record's position, which is the same for every redelivery of the record.
func (r Record) messageNumber() uint64 {
	const prime = 0x9E3779B97F4A7C15
	return (uint64(r.Offset)*prime^uint64(r.Partition))*prime ^ uint64(r.Timestamp.UnixMilli())
}

// origin returns the topics that a dead letter has been in, joined by commas, or "" for any other record. The list
// stops before the record's current topic, so a dead letter that is sent back to a topic keeps the key it had there.
func (r Record) origin() string {
	var topics []string
	seen := map[string]bool{} // A publisher can add tens of thousands of headers.
	for _, h := range r.Headers {
		if h.Key != kafkaheader.Topic {
			continue
		}
		topic := string(h.Value)
		if topic == r.Topic {
			break
		}
		if !seen[topic] {
			seen[topic] = true
			topics = append(topics, topic)
		}
	}
	return strings.Join(topics, ",")
}

// cloneRecord returns a deep copy. A nil key or value stays nil, because Kafka distinguishes it from an empty one.
func cloneRecord(r *kgo.Record) *kgo.Record {
	c := *r
	c.Key = slices.Clone(r.Key)
	c.Value = slices.Clone(r.Value)
	c.Headers = slices.Clone(r.Headers)
	for i, h := range c.Headers {
		c.Headers[i].Value = slices.Clone(h.Value)
	}
	return &c
}

func retryRecord(r *kgo.Record, group, topic string, retries int, delay time.Duration) *kgo.Record {
	return forwardedRecord(r, group, topic, retries, kafkaheader.Delay, delay.String())
}

func deadLetterRecord(r *kgo.Record, group, topic string, retries int, cause string) *kgo.Record {
	return forwardedRecord(r, group, topic, retries, kafkaheader.Error, cause)
}

// forwardedRecord copies a record for the retry topic or the dead-letter topic. It adds headers with the group, the
// original position and the retry count, and one last header.
func forwardedRecord(r *kgo.Record, group, topic string, retries int, lastName, lastValue string) *kgo.Record {
	c := &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: slices.Clone(r.Headers)}
	add := func(name, value string) {
		c.Headers = append(c.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	kafkaheader.Write(add, r.Topic, group, Record{r}.position(), retries)
	add(lastName, lastValue)
	return c
}

// splitHeaders separates the headers that forwardedRecord added from all others.
func splitHeaders(r *kgo.Record) (own []kgo.RecordHeader, added map[string]string) {
	first := len(r.Headers)
	for i, h := range r.Headers {
		if h.Key == kafkaheader.Topic {
			first = i
		}
	}
	own = slices.Clone(r.Headers[:first])
	added = map[string]string{}
	for _, h := range r.Headers[first:] {
		switch h.Key {
		case kafkaheader.Topic, kafkaheader.Group, kafkaheader.Position, kafkaheader.Retries,
			kafkaheader.Delay, kafkaheader.Error:
			added[h.Key] = string(h.Value)
		default:
			own = append(own, h)
		}
	}
	return own, added
}

// otherGroup returns the group in a retry's or dead letter's headers, or "" if it is absent or equals group.
func otherGroup(r *kgo.Record, group string) string {
	_, added := splitHeaders(r)
	if added[kafkaheader.Group] == group {
		return ""
	}
	return added[kafkaheader.Group]
}

// original restores the topic, position and headers that a retry or dead letter had before it was forwarded.
func original(r *kgo.Record) *kgo.Record {
	c := *r
	own, added := splitHeaders(r)
	c.Topic = cmp.Or(added[kafkaheader.Topic], r.Topic)
	c.Headers = own
	if partition, offset, timestamp, ok := kafkaheader.ParsePosition(added[kafkaheader.Position]); ok {
		c.Partition = partition
		c.Offset = offset
		c.Timestamp = timestamp
	}
	return &c
}

// parseRetry returns the original record, the retry count and the remaining delay of a record from the retry
// topic. The delay does not start over after a restart, and clock skew cannot lengthen it. A dead letter that an
// operator copied into the retry topic runs like one that was published to its topic again.
func parseRetry(r *kgo.Record) (o *kgo.Record, retries int, delay time.Duration) {
	o = original(r)
	_, added := splitHeaders(r)
	if _, dead := added[kafkaheader.Error]; dead {
		o.Partition = r.Partition
		o.Offset = r.Offset
		o.Timestamp = r.Timestamp
		o.Headers = r.Headers
		return o, 0, 0
	}
	retries, _ = strconv.Atoi(added[kafkaheader.Retries]) // a malformed header counts as 0
	delay, _ = time.ParseDuration(added[kafkaheader.Delay])
	// Kafka rounds timestamps down to a millisecond. Rounding up here keeps the retry from running early.
	sent := r.Timestamp.Add(time.Millisecond)
	return o, max(retries, 0), min(delay, time.Until(sent.Add(delay)))
}

// recordSize returns a record's approximate uncompressed size in bytes.
func recordSize(r *kgo.Record) int {
	const overhead = 10 // the encoding overhead of a record or a header
	size := overhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += overhead + len(h.Key) + len(h.Value)
	}
	return size
}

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
)

// Record is what key functions find in key.Message.Source.
type Record struct{ *kgo.Record }

// GetProperty returns the header called name, or "". Of several it is the last.
func (r Record) GetProperty(name string) string {
	for i := len(r.Headers) - 1; i >= 0; i-- {
		if r.Headers[i].Key == name {
			return string(r.Headers[i].Value)
		}
	}
	return ""
}

// DefaultKey makes a key from the place of a record: its partition, offset and timestamp. It
// recognises every redelivery, and no two records share it. A record that the producer sends
// again runs again, unless the topic has a business key.
func DefaultKey() key.Func { return placeKey }

// placeKey is not a closure, so that it can be recognised by its address.
func placeKey(m *key.Message) (string, error) {
	r, ok := m.Source.(Record)
	if !ok {
		return "", errors.New("kafkalistener: default key: the message is no Kafka record")
	}
	return r.place(), nil
}

// place names the record in its topic. A topic that was deleted and made again has the same
// offsets again, but not the same times.
func (r Record) place() string {
	return fmt.Sprintf("%d@%d@%s", r.Partition, r.Offset, strconv.FormatInt(r.Timestamp.UnixMilli(), 36))
}

// sending is a number that the deliveries of this record share, and hardly any others.
func (r Record) sending() uint64 {
	const prime = 0x9E3779B97F4A7C15
	return (uint64(r.Offset)*prime^uint64(r.Partition))*prime ^ uint64(r.Timestamp.UnixMilli())
}

// The headers of records in the retry topic and in the dead-letter topic. They follow the
// record's own headers, which may have the same names, and headerTopic is the first of them.
const (
	headerTopic   = "dedup-topic"   // where the record came from
	headerPlace   = "dedup-place"   // its partition, offset and timestamp there
	headerRetries = "dedup-retries" // how often it has failed and run again
	headerPause   = "dedup-pause"   // when the next run is due, counted from the timestamp of the copy
	headerError   = "dedup-error"   // why it is dead
)

// maxCause bounds what the dead-letter topic gets of an error.
const maxCause = 500

// copyOf is r for another topic, with its place and what is to happen next.
func copyOf(r *kgo.Record, topic string, retries int, pause time.Duration, cause error) *kgo.Record {
	c := &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: slices.Clone(r.Headers)}
	add := func(name, value string) {
		c.Headers = append(c.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	add(headerTopic, r.Topic)
	add(headerPlace, Record{r}.place())
	add(headerRetries, strconv.Itoa(retries))
	if cause == nil {
		add(headerPause, pause.String())
		return c
	}
	text := cause.Error()
	add(headerError, strings.ToValidUTF8(text[:min(len(text), maxCause)], ""))
	return c
}

// splitHeaders separates the headers that copyOf has added from all others.
func splitHeaders(r *kgo.Record) (own []kgo.RecordHeader, added map[string]string) {
	first := len(r.Headers)
	for i, h := range r.Headers {
		if h.Key == headerTopic {
			first = i
		}
	}
	own, added = slices.Clone(r.Headers[:first]), map[string]string{}
	for _, h := range r.Headers[first:] {
		switch h.Key {
		case headerTopic, headerPlace, headerRetries, headerPause, headerError:
			added[h.Key] = string(h.Value)
		default:
			own = append(own, h)
		}
	}
	return own, added
}

// original returns a retry or a dead letter as it was in its own topic.
func original(r *kgo.Record) *kgo.Record {
	c := *r
	own, added := splitHeaders(r)
	c.Topic, c.Headers = cmp.Or(added[headerTopic], r.Topic), own
	place := strings.Split(added[headerPlace], "@")
	if len(place) != 3 {
		return &c
	}
	partition, err1 := strconv.ParseInt(place[0], 10, 32)
	offset, err2 := strconv.ParseInt(place[1], 10, 64)
	millis, err3 := strconv.ParseInt(place[2], 36, 64)
	if errors.Join(err1, err2, err3) == nil {
		c.Partition, c.Offset, c.Timestamp = int32(partition), offset, time.UnixMilli(millis)
	}
	return &c
}

// retryOf reads a record of the retry topic. The pause is what is left of it, so a restart does not begin it
// again; a wrong clock cannot make it longer. A dead letter that somebody has put there runs like a new record.
func retryOf(r *kgo.Record) (o *kgo.Record, retries int, pause time.Duration) {
	o = original(r)
	_, added := splitHeaders(r)
	if _, dead := added[headerError]; dead {
		o.Partition, o.Offset, o.Timestamp = r.Partition, r.Offset, r.Timestamp
		return o, 0, 0
	}
	retries, _ = strconv.Atoi(added[headerRetries]) // 0 if somebody has changed it
	pause, _ = time.ParseDuration(added[headerPause])
	return o, max(retries, 0), min(pause, time.Until(r.Timestamp.Add(pause)))
}

// recordSize returns about how many bytes a record takes without compression.
func recordSize(r *kgo.Record) int {
	const overhead = 10 // of a record or a header
	size := overhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += overhead + len(h.Key) + len(h.Value)
	}
	return size
}

package clients_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/brokertest"
)

// ourHeaders are the names of the headers that end every dead letter.
var ourHeaders = []string{"dedup-topic", "dedup-group", "dedup-place", "dedup-retries", "dedup-error"}

func header(name, value string) kgo.RecordHeader {
	return kgo.RecordHeader{Key: name, Value: []byte(value)}
}

func withHeaders(headers ...kgo.RecordHeader) *kgo.Record {
	return &kgo.Record{Key: []byte("key"), Value: []byte("value"), Headers: headers}
}

// describe formats a key, a value and headers. It distinguishes nil from empty.
func describe(key, value []byte, headers []kgo.RecordHeader) string {
	quote := func(b []byte) string {
		if b == nil {
			return "nil"
		}
		return fmt.Sprintf("%q", b)
	}
	text := "key " + quote(key) + ", value " + quote(value)
	for _, h := range headers {
		text += fmt.Sprintf(", [%s]=%s", h.Key, quote(h.Value))
	}
	return text
}

// describeDeadLetter checks that a dead letter ends with our headers, and describes the rest of it.
func describeDeadLetter(t *testing.T, r *kgo.Record) string {
	t.Helper()
	own := max(len(r.Headers)-len(ourHeaders), 0)
	hasName := func(h kgo.RecordHeader, name string) bool { return h.Key == name }
	if !slices.EqualFunc(r.Headers[own:], ourHeaders, hasName) {
		t.Errorf("got the headers %s, want them to end with %v", r.Headers, ourHeaders)
	}
	return describe(r.Key, r.Value, r.Headers[:own])
}

func deadLettersMatch(f *brokertest.Fixture, d *driver) {
	cases := []struct {
		name   string
		record *kgo.Record
	}{
		{"a plain record", withHeaders(header("a", "1"))},
		{"no key", &kgo.Record{Value: []byte("value")}},
		{"an empty key", &kgo.Record{Key: []byte{}, Value: []byte("value")}},
		{"a binary key", &kgo.Record{Key: []byte{0, 0xff}, Value: []byte("value")}},
		{"a tombstone with a header", &kgo.Record{Key: []byte("key"), Headers: []kgo.RecordHeader{header("a", "1")}}},
		{"an empty value", &kgo.Record{Key: []byte("key"), Value: []byte{}}},
		{"neither key nor value", &kgo.Record{}},
		{"repeated headers", withHeaders(header("a", "1"), header("b", "2"), header("a", "3"), header("a", "3"))},
		{"unsorted headers", withHeaders(header("z", "1"), header("a", "2"))},
		{"a nil header", withHeaders(kgo.RecordHeader{Key: "a"})},
		{"an empty header", withHeaders(header("a", ""))},
		{"a header without a name", withHeaders(header("", "1"))},
		{"the headers of two earlier failures", withHeaders(
			header("dedup-topic", "first"), header("dedup-error", "1"), header("retryCount", "1"),
			header("dedup-topic", "second"), header("dedup-error", "2"), header("retryCount", "2"))},
	}
	f.Options.MissingKey = key.MissingRun
	f.Options.Retries = 1
	f.Handle = func(context.Context, brokertest.Message, int) error { return brokertest.ErrHandler }
	f.Create(brokertest.Orders, 1)
	f.Create(brokertest.DeadLetters, 1)
	for _, c := range cases {
		c.record.Topic = d.Name(brokertest.Orders)
		f.Must(d.kafka.ProduceSync(f.Context(), c.record).FirstErr())
	}
	f.Consume()
	f.Await("all offsets to be committed", func() bool { return d.committed() == int64(len(cases)) })
	dead := d.records(brokertest.DeadLetters)
	if len(dead) != len(cases) {
		f.Fatalf("got %d dead letters, want %d", len(dead), len(cases))
	}
	for i, c := range cases {
		want := describe(c.record.Key, c.record.Value, c.record.Headers)
		if d.client == "Reader" { // A Reader returns nil for everything that is empty.
			want = strings.ReplaceAll(want, `""`, "nil")
		}
		if got := describeDeadLetter(d.t, dead[i]); got != want {
			f.Errorf("%s: got %s, want %s", c.name, got, want)
		}
	}
}

func changedDeadLettersMatch(f *brokertest.Fixture, d *driver) {
	d.overwrite = true
	deadLettersMatch(f, d)
}

// overwriteKafkaGo changes a record in place, as a careless handler might.
func overwriteKafkaGo(r kafka.Message) {
	clear(r.Key)
	clear(r.Value)
	for _, h := range r.Headers {
		clear(h.Value)
	}
	clear(r.Headers)
}

// overwriteSarama is like overwriteKafkaGo, and also replaces the record's key and headers.
func overwriteSarama(r *sarama.ConsumerMessage) {
	clear(r.Key)
	clear(r.Value)
	for _, h := range r.Headers {
		clear(h.Key)
		clear(h.Value)
	}
	r.Key = []byte("changed")
	r.Headers = nil
}

func TestADeadLetterIsSavedWithoutTheRecipesSource(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"Reader", "Sarama"} {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			d := newDriver(t, client)
			d.Create(brokertest.DeadLetters, 1)
			save, err := d.deadLetterFunc()
			d.must(err)
			sources := []any{nil, "another type", (*kafka.Message)(nil), (*sarama.ConsumerMessage)(nil)}
			for _, source := range sources {
				d.must(save(t.Context(), anylistener.Message{
					Topic: "orders", Key: "key", Body: []byte("value"), Headers: map[string]string{"a": "1"}, Source: source,
				}, brokertest.ErrHandler))
			}
			dead := d.records(brokertest.DeadLetters)
			if len(dead) != len(sources) {
				t.Fatalf("got %d dead letters, want %d", len(dead), len(sources))
			}
			for i, r := range dead {
				if got, want := describeDeadLetter(t, r), `key "key", value "value", [a]="1"`; got != want {
					t.Errorf("with the Source %#v: got %s, want %s", sources[i], got, want)
				}
			}
		})
	}
}

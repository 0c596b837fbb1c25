package kafkalistener

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// A retry can wait in its topic during an upgrade, and the store has its default key and its number.
func TestARetryIsReadInEveryVersion(t *testing.T) {
	t.Parallel()
	r := &kgo.Record{Topic: "billing-retry", Timestamp: time.Now().Add(time.Hour)}
	r.Key = []byte("A1")
	r.Value = []byte("paid")
	for _, h := range [][2]string{
		{"dedup-topic", "orders"}, {"dedup-group", "billing"}, {"dedup-place", "1@3@loyw3v28"},
		{"dedup-retries", "2"}, {"dedup-pause", "1m30s"},
	} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	o, retries, delay := parseRetry(r)
	if o.Topic != "orders" || len(o.Headers) != 0 || retries != 2 || delay != 90*time.Second {
		t.Errorf("got %s with %v, %d retries and %v, want orders without headers, 2 and 1m30s", o.Topic, o.Headers, retries, delay)
	}
	const wantKey = "1@3@loyw3v28@ceb735be"
	const wantNumber uint64 = 18416639604865890582
	gotKey := defaultKeyOf(t, o)
	gotNumber := Record{o}.messageNumber()
	if gotKey != wantKey || gotNumber != wantNumber {
		t.Errorf("got %s and %d, want %s and %d", gotKey, gotNumber, wantKey, wantNumber)
	}
	if got, want := messageID(&key.Message{Source: Record{o}}), "1@3@loyw3v28"; got != want {
		t.Errorf("got the message ID %s, want %s", got, want)
	}
	o.Key = []byte("A4")
	o.Value = nil
	if got, want := defaultKeyOf(t, o), "1@3@loyw3v28@04a7e302"; got != want {
		t.Errorf("got %s for a tombstone, want %s", got, want)
	}
	o.Value = make([]byte, 100_000)
	if got, want := defaultKeyOf(t, o), "1@3@loyw3v28@a4a48735"; got != want {
		t.Errorf("got %s for a long value, want %s", got, want)
	}
}

func defaultKeyOf(t testing.TB, r *kgo.Record) string {
	id, err := DefaultKey().Extract(&key.Message{Source: Record{r}})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestTheDefaultKeyDependsOnTheKafkaKeyAndTheValueButNotOnHeaders(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 100_000)
	fields := [][]byte{nil}
	for _, text := range []string{"", "\x00", "a", "ab", "abc", "bc", "c", long + "a", long + "b"} {
		fields = append(fields, []byte(text))
	}
	for _, text := range []string{"a", "b"} { // These end with their own CRC-32, so they have the same CRC-32.
		fields = append(fields, binary.LittleEndian.AppendUint32([]byte(text), crc32.ChecksumIEEE([]byte(text))))
	}
	seen := map[string]string{}
	for i, kafkaKey := range fields {
		for j, value := range fields {
			r := &kgo.Record{Key: kafkaKey, Value: value}
			id := defaultKeyOf(t, r)
			content := fmt.Sprint("the fields ", i, " and ", j)
			if seen[id] != "" {
				t.Errorf("got the key %s for %s, and for %s", id, seen[id], content)
			}
			seen[id] = content
			r.Headers = []kgo.RecordHeader{{Key: "traceparent", Value: []byte("00-01")}}
			if got := defaultKeyOf(t, r); got != id {
				t.Errorf("got the key %s with a header, want %s", got, id)
			}
		}
	}
}

func BenchmarkDefaultKey(b *testing.B) {
	for _, size := range []int{100, 1000, 100_000} {
		b.Run(fmt.Sprint(size, " bytes"), func(b *testing.B) {
			r := &kgo.Record{Offset: 1 << 20, Timestamp: time.Now(), Key: []byte("customer-7"), Value: make([]byte, size)}
			b.ReportAllocs()
			for b.Loop() {
				defaultKeyOf(b, r)
			}
		})
	}
}

// Without its history, a group would take lost offsets for a first start.
func TestTheHistoryOfATopicIsReadInEveryVersion(t *testing.T) {
	t.Parallel()
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	h := &history{group: "billing", store: health.NewReporter("billing", nil, s, nil, nil)}
	for text, want := range map[string]string{"awaited": topicAwaited, "deleted": topicDeleted} {
		saved := store.Metadata{Group: `kafka topic "cluster" "billing" "orders"`, Name: "state", Text: text, Retention: time.Hour}
		if err := s.PutMetadata(t.Context(), []store.Metadata{saved}); err != nil {
			t.Fatal(err)
		}
		if got, err := h.load(t.Context(), "cluster", "orders"); got != want {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}

// The origin is a part of a dead letter's key, so no list may be shortened. With a quadratic search, the longest one
// would outlast the test's timeout.
func TestTheOriginListsEachTopicOnce(t *testing.T) {
	t.Parallel()
	many := make([]string, 1_000_000)
	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	for want, headers := range map[string][]string{
		"":                      {"current", "orders"},
		"orders,a-dead,b-dead":  {"orders", "orders", "a-dead", "orders", "b-dead", "current", "c-dead"},
		strings.Join(many, ","): many,
	} {
		r := &kgo.Record{Topic: "current"}
		for _, topic := range headers {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "dedup-topic", Value: []byte(topic)})
		}
		if got := (Record{r}).origin(); got != want {
			t.Errorf("got %.100q, want %.100q", got, want)
		}
	}
}

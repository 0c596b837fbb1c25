package kafkalistener

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
)

// The history has one state for each topic: the topic ID if the group has read the topic, or one of these values.
const (
	topicUnknown = ""        // the group has never started on it
	topicAwaited = "awaited" // the group started before the topic existed
	topicDeleted = "deleted" // the group read it, and later found it missing
)

// history remembers which topics a group has consumed before, to distinguish a first start from lost offsets. Kafka
// cannot help: it deletes offsets with their topic, and after a week without members. Without a store, history is kept
// in memory.
type history struct {
	group string
	store *health.Reporter
	saved sync.Map // each text as this process last saved it, by historyEntry
}

type historyEntry struct{ metadataGroup, name string }

func (h *history) entry(cluster, topic, name string) historyEntry {
	return historyEntry{"kafka topic " + unicode17.Quote(cluster, h.group, topic), name}
}

func (h *history) read(ctx context.Context, e historyEntry) (string, error) {
	if text, ok := h.saved.Load(e); ok {
		return text.(string), nil
	}
	texts, err := h.store.LoadHistory(ctx, e.metadataGroup)
	return texts[e.name], err
}

func (h *history) write(ctx context.Context, e historyEntry, text string) {
	before, _ := h.saved.Swap(e, text)
	if before != text {
		h.store.SaveHistory(ctx, e.metadataGroup, map[string]string{e.name: text})
	}
}

// load returns the state of a topic.
func (h *history) load(ctx context.Context, cluster, topic string) (string, error) {
	return h.read(ctx, h.entry(cluster, topic, "state"))
}

func (h *history) save(ctx context.Context, cluster, topic, state string) {
	h.write(ctx, h.entry(cluster, topic, "state"), state)
}

// loadPartitions returns how many of a topic's first partitions have had an offset. One of them that has none now has
// lost it, whereas a later one may be new.
func (h *history) loadPartitions(ctx context.Context, cluster, topic, id string) int {
	text, _ := h.read(ctx, h.entry(cluster, topic, "partitions")) // After an error, only the report is lost.
	count, _ := strconv.Atoi(strings.TrimPrefix(text, id+" "))    // It is 0 for a topic with another ID.
	return count
}

// savePartitions records that a topic's first count partitions have an offset. It never lowers the saved count.
func (h *history) savePartitions(ctx context.Context, cluster, topic, id string, count int) {
	count = max(count, h.loadPartitions(ctx, cluster, topic, id))
	h.write(ctx, h.entry(cluster, topic, "partitions"), fmt.Sprint(id, " ", count))
}

// saveMissing records that a topic does not exist, so that the topic is read from its oldest record once it is
// created.
func (h *history) saveMissing(ctx context.Context, cluster, topic string) {
	before, _ := h.load(ctx, cluster, topic) // after an error only the report of a deleted topic is lost
	if before == topicUnknown || before == topicAwaited {
		h.save(ctx, cluster, topic, topicAwaited)
	} else {
		h.save(ctx, cluster, topic, topicDeleted)
	}
}

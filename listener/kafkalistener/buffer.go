package kafkalistener

import (
	"math/bits"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// These are the approximate sizes of an item, a kgo.Record and a header in bytes, without their data.
const (
	itemBytes   = 144 // An item stays in memory until all earlier items of its partition are finished.
	recordBytes = 176
	headerBytes = 40
)

// memorySize returns a record's approximate memory usage in bytes.
func memorySize(r *kgo.Record) int64 {
	return int64(recordBytes + headerBytes*len(r.Headers) + recordSize(r))
}

// buffer divides Options.BufferMB among the partitions with a dynamic threshold (Choudhury and Hahne, 1998): a
// partition may hold half as much as is still free, so each blocked partition leaves room for the next busy one. A
// quarter of the buffer does not count as free. It is reserved in equal shares, so that no partition ever stops.
type buffer struct {
	limit int64 // in bytes
	used  int64
}

// pauseAt returns the size at which a partition is paused.
func (b *buffer) pauseAt(partitions int) int64 {
	free := b.limit - b.limit/4 - b.used
	return max(free/2, b.reservedShare(partitions))
}

// reservedShare returns the size that a partition may always have.
func (b *buffer) reservedShare(partitions int) int64 { return b.limit / 4 / int64(max(partitions, 1)) }

// resumeAt returns the size at which a paused partition is fetched again: half of pauseAt, rounded down to a power of
// two. The rounding makes changes rare, because all partitions must be checked after each increase.
func (b *buffer) resumeAt(partitions int) int64 {
	return (1 << bits.Len64(uint64(b.pauseAt(partitions)))) / 4
}

func (b *buffer) full() bool { return b.used >= b.limit }

// fetchSizer chooses how many bytes the client asks the brokers for. Kafka's limits count compressed bytes, and the
// client decodes a whole response in one go. So fetchSizer learns from recent batches how much larger the decoded
// records are.
type fetchSizer struct {
	budget int64 // how much memory the responses of all brokers should use in total

	// The user's settings for the client. Only the polling goroutine uses them.
	minBytes, maxBytes, maxPartitionBytes int32

	mu                       sync.Mutex     // guards the fields below
	brokers                  map[int32]bool // the brokers that have sent records
	batches, fetched, memory float64        // the number of recent batches, and their bytes before and after decoding
}

var _ kgo.HookFetchBatchRead = (*fetchSizer)(nil)

func newFetchSizer(budget int64) *fetchSizer {
	// Until the first batch has arrived, the records are assumed to compress extremely well.
	return &fetchSizer{budget: budget, brokers: map[int32]bool{}, batches: 1, fetched: 1, memory: 250}
}

// attach reads the settings of a new client, and limits its first fetch.
func (f *fetchSizer) attach(client *kgo.Client) {
	f.minBytes = client.OptValue(kgo.FetchMinBytes).(int32)
	f.maxBytes = client.OptValue(kgo.FetchMaxBytes).(int32)
	f.maxPartitionBytes = client.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	f.resize(client, f.budget)
}

// OnFetchBatchRead is called by the client for each batch that it has decoded.
func (f *fetchSizer) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	const batchHeaderBytes = 61
	f.mu.Lock()
	defer f.mu.Unlock()
	f.brokers[broker.NodeID] = true
	if f.memory > float64(f.budget) { // Older batches count less and less.
		f.batches /= 2
		f.fetched /= 2
		f.memory /= 2
	}
	f.batches++
	f.fetched += float64(batchHeaderBytes + m.CompressedBytes)
	f.memory += float64(m.UncompressedBytes + m.NumRecords*(itemBytes+recordBytes))
}

// resize sets the size of the next fetches. room is how much memory the records of one partition should use: the
// client discards what it has fetched for a paused partition, and fetches it again later.
func (f *fetchSizer) resize(client *kgo.Client, room int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	size := func(memory int64, most int32) int32 {
		oneBatch := 1.5 * f.fetched / f.batches // With less, a response would have records of only one partition.
		wanted := max(float64(memory)*f.fetched/f.memory, oneBatch, float64(f.minBytes))
		return int32(min(wanted, float64(most)))
	}
	perBroker := f.budget / int64(max(len(f.brokers), 1))
	total := size(perBroker, f.maxBytes)
	// Some servers, such as Oracle's, fail if the limit for a partition exceeds the response limit.
	client.UpdateFetchMaxBytes(total, min(total, size(room, f.maxPartitionBytes)))
}

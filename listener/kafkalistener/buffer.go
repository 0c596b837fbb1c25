package kafkalistener

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// These are the approximate sizes of an item, a kgo.Record and a header in bytes, without their data.
const (
	itemBytes   = 144 // An item stays in memory until all earlier items of its partition are finished.
	recordBytes = 176
	headerBytes = 40
)

// memorySize returns about how many bytes of memory a record takes.
func memorySize(r *kgo.Record) int64 {
	return int64(recordBytes + headerBytes*len(r.Headers) + recordSize(r))
}

// buffer divides Options.BufferMB among the partitions. Any partition may grow until half of the buffer is used. The
// other half is reserved in equal shares, so that blocked partitions cannot take the memory of healthy ones.
type buffer struct {
	limit int64 // in bytes
	used  int64
}

// allowance returns how many bytes one partition may hold, given the number of partitions and their total size.
func (b *buffer) allowance(partitions int, used int64) int64 {
	if used < b.limit/2 {
		return b.limit / 4
	}
	return b.limit / 2 / int64(max(partitions, 2))
}

// pauseAt returns the size at which a partition is paused.
func (b *buffer) pauseAt(partitions int) int64 { return b.allowance(partitions, b.used) }

// resumeAt returns the size at which a paused partition is fetched again. It is low enough that all partitions can
// double in size before this one is paused again.
func (b *buffer) resumeAt(partitions int) int64 { return b.allowance(partitions, 2*b.used) / 2 }

func (b *buffer) full() bool { return b.used >= b.limit }

// fetchSizer chooses how many bytes the client asks the brokers for. Kafka's limits count compressed bytes, and the
// client decodes a whole response at once. So fetchSizer learns from recent batches how much larger the decoded records
// are.
type fetchSizer struct {
	budget int64 // how much memory the responses of all brokers should take together

	// The user's settings for the client. Only the polling goroutine uses them.
	minBytes, maxBytes, maxPartitionBytes int32

	mu                       sync.Mutex     // guards the fields below
	brokers                  map[int32]bool // those that have sent records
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

// resize sets the size of the next fetches. room is how much memory the records of one partition should take: the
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
	client.UpdateFetchMaxBytes(size(perBroker, f.maxBytes), size(room, f.maxPartitionBytes))
}

package e2e_test

import (
	"context"
	"crypto/rand"
	"flag"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

var heapPartitions = flag.Int("heap", 0, "measure the default buffer with so many blocked partitions on the real Kafka")

// backlog describes the records that wait in each partition.
type backlog struct {
	records, size int
	compressible  bool
}

// fill publishes a backlog to the partitions from first up to, but not including, end. All records have one Kafka key.
func (r *fixture) fill(b backlog, first, end int) {
	producer, err := kgo.NewClient(append(slices.Clip(r.kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchMaxBytes(128<<10), kgo.UnknownTopicRetries(-1))...)
	r.must(err)
	defer producer.Close()
	for p := first; p < end; p++ {
		records := make([]*kgo.Record, b.records)
		for i := range records {
			records[i] = &kgo.Record{Topic: r.orders, Partition: int32(p), Key: []byte("k"), Value: make([]byte, b.size)}
			if !b.compressible {
				rand.Read(records[i].Value)
			}
		}
		r.must(producer.ProduceSync(r.Context(), records...).FirstErr())
	}
}

// heapMB returns the size of the live heap. A test that calls it must not be parallel.
func heapMB() float64 {
	runtime.GC()
	runtime.GC() // The second collection empties the pools.
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}

func TestBlockedPartitionsShareTheBufferAndStarveNoOther(t *testing.T) {
	for name, b := range map[string]backlog{"small": {500, 600, false}, "large": {20, 50_000, false}, "compressed": {20, 50_000, true}} {
		for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition, kafkalistener.OrderNone} {
			t.Run(name+" by "+order.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testBlockedPartitions(t, b, order) })
			})
		}
	}
}

func testBlockedPartitions(t *testing.T, b backlog, order kafkalistener.Order) {
	const blocked = 15 // The partition with this number is the only healthy one.
	r := newFakeFixture(t, blocked+1)
	r.fill(b, 0, blocked)
	ordered := order != kafkalistener.OrderNone
	var runs [blocked + 1]atomic.Int64
	release := make(chan struct{})
	before := heapMB()
	o := kafkalistener.Options{Key: kafkalistener.DefaultKey(), Order: order, Parallel: blocked + 1, BufferMB: 2}
	stop := r.start(o, func(_ context.Context, m *kgo.Record) error {
		if m.Partition < blocked {
			<-release
		}
		if want := runs[m.Partition].Add(1) - 1; ordered && m.Offset != want {
			t.Errorf("partition %d: got offset %d, want %d", m.Partition, m.Offset, want)
		}
		return nil
	})
	time.Sleep(10 * time.Second)
	if got := heapMB() - before; got > 5 {
		t.Errorf("the heap has grown by %.1f MB, want 2 for the buffer and at most 3 for the client and the handlers", got)
	}
	r.fill(b, blocked, blocked+1)
	if ordered { // Without order, the hanging handlers occupy all workers.
		r.eventually("the healthy partition is finished", func() bool { return runs[blocked].Load() == int64(b.records) })
	}
	close(release)
	for p := range runs {
		r.eventually("partition "+strconv.Itoa(p)+" is finished", func() bool { return runs[p].Load() == int64(b.records) })
	}
	r.must(stop())
	if r.lag() != 0 || r.duplicates.Load() != 0 {
		t.Errorf("got a lag of %d and %d duplicates, want none", r.lag(), r.duplicates.Load())
	}
}

func TestAPausedPartitionGoesOnWhenOthersFreeTheBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 32)
		release := make(chan struct{})
		var ran atomic.Bool
		o := kafkalistener.Options{Key: kafkalistener.DefaultKey(), BufferMB: 1}
		r.start(o, func(_ context.Context, m *kgo.Record) error {
			switch {
			case m.Partition > 0:
				<-release
			case m.Key != nil:
				return errTry
			default:
				ran.Store(true)
			}
			return nil
		})
		r.fill(backlog{records: 30, size: 10_000}, 1, 4)
		time.Sleep(5 * time.Second)
		r.fill(backlog{records: 5, size: 10_000}, 0, 1)
		producer, err := kgo.NewClient(append(slices.Clip(r.kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		r.must(err)
		defer producer.Close()
		r.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: r.orders}).FirstErr())
		time.Sleep(5 * time.Second)
		if ran.Load() {
			t.Error("partition 0 was read beyond its share of a full buffer")
		}
		close(release)
		r.eventually("the record behind the failing key runs", ran.Load)
	})
}

func TestTheHeapWithManyBlockedPartitions(t *testing.T) {
	if *heapPartitions == 0 {
		t.Skip("set -heap to the number of partitions")
	}
	for name, b := range map[string]backlog{"small": {11_000, 200, false}, "large": {30, 100_000, false}, "compressed": {60, 100_000, true}} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, int32(*heapPartitions), kgo.SeedBrokers(testserver.Shared(t, "DEDUP_TEST_KAFKA")))
			r.fill(b, 0, *heapPartitions)
			before := heapMB()
			var began atomic.Bool
			o := kafkalistener.Options{Key: kafkalistener.DefaultKey(), Order: kafkalistener.OrderPartition}
			r.start(o, func(context.Context, *kgo.Record) error {
				began.Store(true)
				<-t.Context().Done()
				return nil
			})
			r.eventually("a handler runs", began.Load)
			time.Sleep(8 * time.Second)
			t.Logf("the heap has grown by %.0f MB", heapMB()-before)
		})
	}
}

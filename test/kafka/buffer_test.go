package kafka_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
)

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
	onlyOne := tier.Current() == tier.Quick || tier.Race // Each case moves megabytes.
	for name, b := range map[string]backlog{"small": {500, 600, false}, "large": {20, 50_000, false}, "compressed": {20, 50_000, true}} {
		for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderPartition, kafkalistener.OrderNone} {
			if onlyOne && (name != "large" || order != kafkalistener.OrderKey) {
				continue
			}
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

func TestAPausedPartitionContinuesWhenOthersFreeTheBuffer(t *testing.T) {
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
		r.fill(backlog{records: 30, size: 10_000}, 1, 16)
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

// fetchWatcher counts the records that a client has fetched, and its reads that have failed.
type fetchWatcher struct{ records, failedReads atomic.Int64 }

func (w *fetchWatcher) OnFetchRecordBuffered(*kgo.Record) { w.records.Add(1) }

func (w *fetchWatcher) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err != nil {
		w.failedReads.Add(1)
	}
}

func TestFailedProbesLeaveRoomForAHealthyRecord(t *testing.T) {
	for _, order := range []kafkalistener.Order{kafkalistener.OrderKey, kafkalistener.OrderNone} {
		t.Run(order.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newFakeFixture(t, 4)
				send := func(key string) {
					r.produce(&kgo.Record{Topic: r.orders, Key: []byte(key), Value: make([]byte, 5000)})
				}
				sendFailing := func(n int) {
					for range n {
						send(rand.Text())
					}
				}
				var ran atomic.Bool
				var failures atomic.Int64
				o := kafkalistener.Options{Order: order, PauseAfter: 3, BufferMB: 1, Key: key.Keys()}
				r.start(o, func(_ context.Context, record *kgo.Record) error {
					if string(record.Key) != "healthy" {
						failures.Add(1)
						return errTry
					}
					ran.Store(true)
					return nil
				})
				// With OrderNone, a record that fails before the pause leaves its partition, so the pause comes first.
				sendFailing(o.PauseAfter)
				r.eventually("the topic pauses", func() bool { return failures.Load() >= int64(o.PauseAfter) })
				synctest.Wait()
				sendFailing(15) // Together they exceed the partition's reserved share.
				r.eventually("all have been probes", func() bool { return failures.Load() > 35 })
				sendFailing(5)
				send("healthy")
				r.eventuallyIn(time.Minute, "the healthy record runs", ran.Load)
			})
		})
	}
}

func TestAPartitionContinuesAfterAPauseInWhichAllRecordsWaitedForARetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newFakeFixture(t, 4)
		l, err := kafkalistener.New(r.group, r.store, kafkalistener.Options{
			BufferMB: 1, Retries: []time.Duration{10 * time.Minute}, Key: key.Keys(), Logger: slog.New(slog.DiscardHandler),
		})
		r.must(err)
		var runs handlerLog
		r.must(l.Subscribe(r.orders, func(_ context.Context, record *kgo.Record) error {
			runs.add(string(record.Key))
			return errTry
		}))
		r.must(l.Start(r.Context(), r.kafka...))
		defer func() { r.must(l.Close()) }()
		r.fill(backlog{records: 1, size: 5000}, 0, 1)
		r.eventually("the first record fails", func() bool { return len(runs.all()) == 1 })
		r.must(l.Pause(r.orders))
		r.fill(backlog{records: 15, size: 5000}, 0, 1)
		time.Sleep(10 * time.Second)
		r.must(l.Resume(r.orders))
		r.produce(&kgo.Record{Topic: r.orders, Key: []byte("other"), Value: []byte("order")})
		r.eventually("another key runs", func() bool { return slices.Contains(runs.all(), "other") })
	})
}

// Users of other consumers report what pauses cost: a wait for the next fetch (confluent-kafka-javascript#363), records
// that are fetched again and again (KAFKA-7548), and broken connections (franz-go#585).
func TestBlockedPartitionsDoNotThrottleABusyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const blocked = 3
		b := backlog{records: 1000, size: 2000}
		r := newFakeFixture(t, 256)
		r.fill(b, 0, blocked)
		var watcher fetchWatcher
		r.kafka = append(r.kafka, kgo.WithHooks(&watcher))
		var runs atomic.Int64
		r.start(kafkalistener.Options{Key: kafkalistener.DefaultKey(), BufferMB: 8}, func(_ context.Context, m *kgo.Record) error {
			if m.Partition < blocked {
				return errTry
			}
			time.Sleep(time.Millisecond)
			runs.Add(1)
			return nil
		})
		time.Sleep(10 * time.Second)
		watcher.records.Store(0)
		started := time.Now()
		r.fill(b, blocked, blocked+1)
		r.eventuallyIn(5*time.Minute, "the busy partition is finished", func() bool { return runs.Load() == int64(b.records) })
		t.Logf("%v, %d fetched records, %d failed reads", time.Since(started), watcher.records.Load(), watcher.failedReads.Load())
		if time.Since(started) > 5*time.Second || watcher.records.Load() > 2*runs.Load() || watcher.failedReads.Load() > 0 {
			t.Error("want at most 5s, two fetches of each record, and no failed read")
		}
	})
}

// pykafka#102: a record above the fetch size stalls its partition. franz-go#489 and zio-kafka#40: records arrive for a
// paused partition, also during a rebalance.
func TestPausedPartitionsWithLargeRecordsMoveToAnotherConsumer(t *testing.T) {
	const partitions = 4
	onEach(t, partitions, func(r *fixture) {
		r.fill(backlog{records: 50, size: 100}, 0, partitions)
		r.fill(backlog{records: 10, size: 120_000}, 0, partitions)
		var runs [partitions]atomic.Int64
		var failed atomic.Bool
		o := kafkalistener.Options{Key: kafkalistener.DefaultKey(), Order: kafkalistener.OrderPartition, BufferMB: 1}
		handle := func(_ context.Context, m *kgo.Record) error {
			if want := runs[m.Partition].Add(1) - 1; m.Offset != want {
				r.Errorf("partition %d: got offset %d, want %d", m.Partition, m.Offset, want)
			}
			return nil
		}
		stop := r.start(o, func(ctx context.Context, m *kgo.Record) error {
			if m.Offset == 52 {
				failed.Store(true)
				return errTry
			}
			return handle(ctx, m)
		})
		r.eventually("the first consumer is blocked", failed.Load)
		r.start(o, handle)
		finished := func() (n int) {
			for p := range runs {
				n += int(runs[p].Load() / 60)
			}
			return n
		}
		r.eventuallyIn(wait.Limit, "the second consumer has finished its partitions", func() bool { return finished() == partitions/2 })
		r.must(stop())
		r.eventuallyIn(wait.Limit, "all partitions are finished", func() bool { return finished() == partitions })
	})
}

func TestTheHeapWithManyBlockedPartitions(t *testing.T) {
	tier.Require(t, tier.Long)
	const partitions = 64
	for name, b := range map[string]backlog{"small": {11_000, 200, false}, "large": {30, 100_000, false}, "compressed": {60, 100_000, true}} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, partitions, kgo.SeedBrokers(testserver.Shared(t, "DEDUP_TEST_KAFKA")))
			r.fill(b, 0, partitions)
			before := heapMB()
			var started atomic.Bool
			o := kafkalistener.Options{Key: kafkalistener.DefaultKey(), Order: kafkalistener.OrderPartition}
			r.start(o, func(context.Context, *kgo.Record) error {
				started.Store(true)
				<-t.Context().Done()
				return nil
			})
			r.eventually("a handler runs", started.Load)
			time.Sleep(8 * time.Second)
			t.Logf("the heap has grown by %.0f MB", heapMB()-before)
		})
	}
}

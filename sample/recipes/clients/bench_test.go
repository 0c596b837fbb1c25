package clients_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/recipes/clients"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/test/benchkit"
)

var (
	farRedis = flag.String("far-redis", "", "for the benchmark: the address that \"dedupbench proxy REDIS 1ms\" prints")
	runCount = flag.Int("runs", 5, "for the benchmark: how often each consumer runs")
	runTime  = flag.Duration("run-time", 3*time.Second, "for the benchmark: how long each run is measured")
)

// BenchmarkAgainstSETNX prints the table of "scripts/bench.sh kafka". It compares our consumers with hand-written ones,
// and with consumers that do not deduplicate. They take turns on the same 8 partitions, and each rate is a median.
func BenchmarkAgainstSETNX(b *testing.B) {
	if *farRedis == "" {
		b.Skip("run scripts/bench.sh kafka, or set -far-redis")
	}
	kafka := testserver.Shared(b, "DEDUP_TEST_KAFKA")
	records := int(150_000 * (runTime.Seconds() + 1))
	topic := fillTopic(b, kafka, records)
	compare := func(name string, work func(), all ...contender) {
		b.Run(name, func(b *testing.B) { load{name, kafka, topic, records, work}.compare(b, all) })
	}
	fixed := func() { time.Sleep(time.Millisecond) }
	varying := func() { time.Sleep(time.Millisecond + rand.N(8*time.Millisecond)) }
	noOp := func() {}
	setNX := (*benchRun).handleByHand
	plain := func(r *benchRun, _ []byte) { check(r.handle()) }
	fmt.Println("\n| handler | consumer | messages/s | low–high | × hand | handlers | a crash repeats |")
	fmt.Println("| --: | --: | --: | --: | --: | --: | --: |")
	compare("1 to 9ms", varying, contender{"hand", workers, withWorkers(workers, setNX)},
		contender{"ours", workers, withListener(kafkalistener.OrderKey, 0)},
		contender{"plain", 0, withWorkers(workers, plain)})
	compare("1 to 9ms, twice the workers", varying, contender{"hand", 2 * workers, withWorkers(2*workers, setNX)},
		contender{"ours", 2 * workers, withListener(kafkalistener.OrderKey, 2*workers)})
	compare("1ms, in order", fixed, contender{"hand", partitions, inOrder(setNX)},
		contender{"ours", partitions, withListener(kafkalistener.OrderPartition, 0)},
		contender{"sarama", partitions, saramaRecipe})
	compare("no-op, short pipelines", noOp, contender{"hand", workers, withPipelines(workers / partitions)},
		contender{"ours", workers, withListener(kafkalistener.OrderKey, 0)})
	compare("no-op, long pipelines", noOp, contender{"hand", pollSize, withPipelines(pollSize / partitions)},
		contender{"ours", workers, withListener(kafkalistener.OrderKey, 0)},
		contender{"ours@256", pollSize, withListener(kafkalistener.OrderKey, pollSize)})
	fmt.Printf("\nMedian of %d interleaved runs of %v or of the whole topic, with values of 200 bytes.\n",
		*runCount, *runTime)
}

const (
	workers    = 32 // the default of kafkalistener.Options.Parallel
	pollSize   = 256
	partitions = 8
)

// fillTopic returns a new topic with n orders of 200 bytes. They take the partitions in turn.
func fillTopic(b *testing.B, kafka string, n int) string {
	topic := "bench-" + store.NewOwner().String()
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(-1),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression())) // Otherwise the first fetch would get the whole topic.
	check(err)
	b.Cleanup(producer.Close)
	admin := kadm.NewClient(producer)
	created, err := admin.CreateTopics(b.Context(), partitions, 1, nil, topic, topic+"-dead")
	check(errors.Join(err, created.Error()))
	b.Cleanup(func() {
		_, err := admin.DeleteTopics(context.Background(), topic, topic+"-dead")
		check(err)
	})
	records := make([]*kgo.Record, n)
	for i := range records {
		orderNo := fmt.Sprintf("order-%08d", i)
		records[i] = kgo.KeySliceRecord([]byte(orderNo), benchkit.Body(200, "", orderNo))
		records[i].Partition = int32(i % partitions)
	}
	check(producer.ProduceSync(b.Context(), records...).FirstErr())
	return topic
}

// load is what the consumers of one comparison have in common.
type load struct {
	name, kafka, topic string
	records            int // in the topic
	work               func()
}

// consumeFunc consumes until ctx ends.
type consumeFunc func(ctx context.Context, r *benchRun) error

type contender struct {
	name    string
	repeats int // the most handlers that can have started without their success being recorded; 0 for no limit
	consume consumeFunc
}

// compare prints a row for each contender. The first one is the baseline.
func (l load) compare(b *testing.B, all []contender) {
	rates := make([][]float64, len(all))
	handlers := make([]int, len(all))
	for round := range *runCount {
		for turn := range all {
			i := (round + turn) % len(all)
			rate, most := l.measure(b, all[i].consume)
			rates[i] = append(rates[i], rate)
			handlers[i] = max(handlers[i], most)
		}
	}
	for i, c := range all {
		repeats := "–"
		if c.repeats > 0 {
			repeats = fmt.Sprint(c.repeats)
			if handlers[i] > c.repeats {
				b.Errorf("%s: %d handlers ran concurrently, want at most %d", c.name, handlers[i], c.repeats)
			}
		}
		fmt.Printf("\n| %s | %s | %s | %s | %s | %d | %s |\n", l.name, c.name, benchkit.Format(benchkit.Median(rates[i])),
			benchkit.Range(rates[i]), benchkit.FactorOfRuns(rates[i], rates[0]), handlers[i], repeats)
	}
}

// measure runs a consumer in a new group, until the time is over or it has read the topic. It returns its rate, and the
// most handlers that ran concurrently.
func (l load) measure(b *testing.B, consume consumeFunc) (rate float64, handlers int) {
	r := &benchRun{load: l, group: "bench-" + store.NewOwner().String()}
	r.started = make(chan time.Time, 1)
	r.atEnd = make(chan struct{})
	r.redis = redis.NewClient(&redis.Options{Addr: *farRedis, PoolSize: 2 * workers}) // No worker waits for it.
	defer r.close()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- consume(ctx, r) }()
	var start time.Time
	select {
	case start = <-r.started:
	case err := <-ended:
		b.Fatalf("the consumer has ended early: %v", err)
	}
	rate = r.rate(start)
	stop()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		b.Fatal(err)
	}
	return rate, int(r.mostRunning.Load())
}

// benchRun is one run of one consumer.
type benchRun struct {
	load
	group   string // also the prefix of its Redis keys
	redis   *redis.Client
	handled atomic.Int64
	started chan time.Time // gets the end of the first handler
	atEnd   chan struct{}  // closed when all records are handled

	running, mostRunning atomic.Int64 // handlers
}

// rate returns the messages per second after a warm-up, in which a consumer fills its buffers. If the consumer reaches
// the end of the topic, its whole run counts instead.
func (r *benchRun) rate(start time.Time) float64 {
	var handled [2]int64
	var at [2]time.Time
	for i, wait := range []time.Duration{time.Second, *runTime} {
		select {
		case <-r.atEnd:
			return float64(r.records) / time.Since(start).Seconds()
		case <-time.After(wait):
		}
		handled[i] = r.handled.Load()
		at[i] = time.Now()
	}
	return float64(handled[1]-handled[0]) / at[1].Sub(at[0]).Seconds()
}

func (r *benchRun) handle() error {
	running := r.running.Add(1)
	defer r.running.Add(-1)
	for most := r.mostRunning.Load(); running > most; most = r.mostRunning.Load() {
		r.mostRunning.CompareAndSwap(most, running)
	}
	r.work()
	handled := r.handled.Add(1)
	switch handled {
	case 1:
		r.started <- time.Now()
	case int64(r.records):
		close(r.atEnd)
	}
	return nil
}

// handleByHand is the usual hand-written deduplication: SETNX before the handler, and SET after it.
func (r *benchRun) handleByHand(value []byte) {
	ctx := context.Background()
	name := r.group + ":" + benchkit.OrderNo(value)
	fresh, err := r.redis.SetNX(ctx, name, "CONSUMING", time.Minute).Result()
	check(err)
	if fresh {
		check(r.handle())
		check(r.redis.Set(ctx, name, "CONSUMED", 24*time.Hour).Err())
	}
}

func (r *benchRun) store() store.Store {
	records, err := redisstore.New(r.redis, redisstore.Options{Prefix: r.group + ":"})
	check(err)
	return records
}

// close deletes the Redis keys of the run.
func (r *benchRun) close() {
	ctx := context.Background()
	scan := r.redis.Scan(ctx, 0, r.group+"*", 10_000).Iterator()
	keys := slices.Collect(scan.Vals(ctx))
	for part := range slices.Chunk(keys, 10_000) {
		check(r.redis.Unlink(ctx, part...).Err())
	}
	check(errors.Join(scan.Err(), r.redis.Close()))
}

// withListener keeps the default of Parallel if parallel is 0.
func withListener(order kafkalistener.Order, parallel int) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		l, err := kafkalistener.New(r.group, r.store(), kafkalistener.Options{
			Key: key.JSON(benchkit.KeyPath), Order: order, Parallel: parallel, DeadLetterTopic: r.topic + "-dead",
		})
		check(err)
		check(l.Subscribe(r.topic, func(context.Context, *kgo.Record) error { return r.handle() }))
		return l.Run(ctx, kgo.SeedBrokers(r.kafka))
	}
}

// recordHandler handles the record with this value, without our library.
type recordHandler func(r *benchRun, value []byte)

// poll passes the records to use until ctx ends, at most limit at a time, or all that it has if limit is 0.
// It spends no time on safe commits.
func (r *benchRun) poll(ctx context.Context, limit int, use func(kgo.Fetches)) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka), kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(r.topic))
	check(err)
	defer client.Close()
	for ctx.Err() == nil {
		use(client.PollRecords(ctx, limit))
	}
}

// withWorkers keeps all workers busy. It spends no time on order.
func withWorkers(count int, handle recordHandler) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		queue := make(chan *kgo.Record, pollSize)
		var all sync.WaitGroup
		for range count {
			all.Go(func() {
				for record := range queue {
					handle(r, record.Value)
				}
			})
		}
		r.poll(ctx, pollSize, func(fetches kgo.Fetches) {
			fetches.EachRecord(func(record *kgo.Record) { queue <- record })
		})
		close(queue)
		all.Wait()
		return nil
	}
}

// withPipelines has one goroutine for each partition, which handles up to size records at a time.
func withPipelines(size int) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		var queues [partitions]chan []*kgo.Record
		var all sync.WaitGroup
		for i := range queues {
			queues[i] = make(chan []*kgo.Record, 2)
			all.Go(func() {
				for records := range queues[i] {
					r.handleInPipelines(ctx, records, size)
				}
			})
		}
		r.poll(ctx, 0, func(fetches kgo.Fetches) {
			fetches.EachPartition(func(p kgo.FetchTopicPartition) {
				if len(p.Records) > 0 {
					queues[p.Partition] <- p.Records
				}
			})
		})
		for _, queue := range queues {
			close(queue)
		}
		all.Wait()
		return nil
	}
}

// handleInPipelines sends one pipeline of SETNX for size records, runs their handlers, and sends one pipeline of SET.
// It repeats that until the records are handled or running ends.
func (r *benchRun) handleInPipelines(running context.Context, all []*kgo.Record, size int) {
	ctx := context.Background()
	for records := range slices.Chunk(all, size) {
		if running.Err() != nil {
			return
		}
		pipe := r.redis.Pipeline()
		names := make([]string, len(records))
		claims := make([]*redis.BoolCmd, len(records))
		for i, record := range records {
			names[i] = r.group + ":" + benchkit.OrderNo(record.Value)
			claims[i] = pipe.SetNX(ctx, names[i], "CONSUMING", time.Minute)
		}
		_, err := pipe.Exec(ctx)
		check(err)
		for i, name := range names {
			if claims[i].Val() {
				check(r.handle())
				pipe.Set(ctx, name, "CONSUMED", 24*time.Hour)
			}
		}
		_, err = pipe.Exec(ctx)
		check(err)
	}
}

func saramaRecipe(ctx context.Context, r *benchRun) error {
	client, err := sarama.NewClient([]string{r.kafka}, clients.SaramaConfig())
	check(err)
	defer client.Close()
	saveDeadLetter, err := clients.SaramaDeadLetter([]string{r.kafka}, r.topic+"-dead")
	check(err)
	l, err := anylistener.New(r.group, r.store(), saveDeadLetter, anylistener.Options{
		Topics: []key.Topic{{Name: r.topic, Key: key.JSON(benchkit.KeyPath)}},
	})
	check(err)
	h := clients.SaramaHandler{Listener: l, Charge: func(context.Context, *sarama.ConsumerMessage) error { return r.handle() }}
	return l.Run(ctx, func(ctx context.Context) error { return h.Consume(ctx, client, r.group, []string{r.topic}) })
}

// inOrder reads each partition in order, with Sarama.
func inOrder(handle recordHandler) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		group, err := sarama.NewConsumerGroup([]string{r.kafka}, r.group, clients.SaramaConfig())
		check(err)
		defer group.Close()
		return group.Consume(ctx, []string{r.topic}, claimHandler{run: r, handle: handle})
	}
}

type claimHandler struct {
	clients.SaramaHandler // for Setup and Cleanup
	run                   *benchRun
	handle                recordHandler
}

func (h claimHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		if s.Context().Err() != nil {
			break
		}
		h.handle(h.run, record.Value)
		s.MarkMessage(record, "")
	}
	return nil
}

package clients_test

import (
	"cmp"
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
	topic := fillTopic(b, kafka, records, records)
	compare := func(name, redisAddress string, work func(), all ...contender) {
		b.Run(name, func(b *testing.B) { load{name, kafka, topic, redisAddress, records, work}.compare(b, all) })
	}
	fixed := func() { time.Sleep(time.Millisecond) }
	varying := func() { time.Sleep(time.Millisecond + rand.N(8*time.Millisecond)) }
	setNX := (*benchRun).handleByHand
	plain := func(r *benchRun, _ []byte) { check(r.handle()) }
	fmt.Println("\n| handler | consumer | messages/s | low–high | × hand | handlers |\n| --: | --: | --: | --: | --: | --: |")
	compare("1 to 9ms, store 1ms away", *farRedis, varying, contender{"hand", withWorkers(setNX)},
		contender{"ours", withListener(kafkalistener.OrderKey, 0)}, contender{"plain", withWorkers(plain)})
	compare("1ms, in order, store 1ms away", *farRedis, fixed, contender{"hand", inOrder(setNX)},
		contender{"ours", withListener(kafkalistener.OrderPartition, 0)}, contender{"sarama", saramaRecipe},
		contender{"plain", inOrder(plain)})
	b.Run("few keys", func(b *testing.B) {
		few := load{"1ms, 8 Kafka keys, store 1ms away", kafka, "", *farRedis, records / 10, fixed}
		few.topic = fillTopic(b, kafka, few.records, partitions)
		few.compare(b, []contender{{"hand", inOrder(setNX)}, {"ours", withListener(kafkalistener.OrderKey, 0)}})
	})
	compare("1ms, in order", testserver.Shared(b, "DEDUP_TEST_REDIS"), fixed, contender{"hand", inOrder(setNX)},
		contender{"sarama", saramaRecipe})
	compare("no-op, store 1ms away", *farRedis, func() {}, contender{"hand", pipelinesByHand},
		contender{"ours", withListener(kafkalistener.OrderKey, 0)},
		contender{"ours@256", withListener(kafkalistener.OrderKey, pollSize)}, contender{"plain", withWorkers(plain)})
	fmt.Printf("\nMedian of %d interleaved runs of %v or of the whole topic, with values of 200 bytes.\n", *runCount, *runTime)
}

const (
	workers    = 32 // the default of kafkalistener.Options.Parallel
	pollSize   = 256
	partitions = 8
)

// orderNo returns the business key of a record, with which its value begins.
func orderNo(value []byte) []byte { return value[:len("order-00000000")] }

func businessKey(m *key.Message) (string, error) { return string(orderNo(m.Body)), nil }

// fillTopic returns a new topic with n orders of 200 bytes. They take the Kafka keys and the partitions in turn.
func fillTopic(b *testing.B, kafka string, n, keys int) string {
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
		records[i] = kgo.KeyStringRecord(fmt.Sprint("key-", i%keys), fmt.Sprintf("order-%08d%186s", i, ""))
		records[i].Partition = int32(i % partitions)
	}
	check(producer.ProduceSync(b.Context(), records...).FirstErr())
	return topic
}

// load is what the consumers of one comparison have in common.
type load struct {
	name, kafka, topic, redisAddress string
	records                          int // in the topic
	work                             func()
}

// consumeFunc consumes until ctx ends.
type consumeFunc func(ctx context.Context, r *benchRun) error

type contender struct {
	name    string
	consume consumeFunc
}

// compare prints a row for each contender. It divides each rate by that of the first contender in the same round.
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
		var ratios []float64
		for round, rate := range rates[i] {
			ratios = append(ratios, rate/rates[0][round])
		}
		ratio := fmt.Sprintf("%.2f", median(ratios))
		if low, high := slices.Min(ratios), slices.Max(ratios); low < high {
			ratio += fmt.Sprintf(" (%.2f–%.2f)", low, high)
		}
		fmt.Printf("\n| %s | %s | %.0f | %.0f–%.0f | %s | %d |\n",
			l.name, c.name, median(rates[i]), slices.Min(rates[i]), slices.Max(rates[i]), ratio, handlers[i])
	}
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[len(sorted)/2] + sorted[(len(sorted)-1)/2]) / 2
}

// measure runs a consumer in a new group, until the time is over or it has read the topic. It returns its rate, and the
// most handlers that ran at once.
func (l load) measure(b *testing.B, consume consumeFunc) (rate float64, handlers int) {
	r := &benchRun{load: l, group: "bench-" + store.NewOwner().String()}
	r.started = make(chan time.Time, 1)
	r.atEnd = make(chan struct{})
	r.redis = redis.NewClient(&redis.Options{Addr: l.redisAddress})
	defer r.close()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- consume(ctx, r) }()
	var began time.Time
	select {
	case began = <-r.started:
	case err := <-ended:
		b.Fatalf("the consumer has ended early: %v", err)
	}
	rate = r.rate(began)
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
func (r *benchRun) rate(began time.Time) float64 {
	var handled [2]int64
	var at [2]time.Time
	for i, wait := range []time.Duration{time.Second, *runTime} {
		select {
		case <-r.atEnd:
			return float64(r.records) / time.Since(began).Seconds()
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
func (r *benchRun) handleByHand(order []byte) {
	ctx := context.Background()
	name := r.group + ":" + string(order)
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
	var keys []string
	scan := r.redis.Scan(ctx, 0, r.group+"*", 10_000).Iterator()
	for scan.Next(ctx) {
		keys = append(keys, scan.Val())
	}
	for part := range slices.Chunk(keys, 10_000) {
		check(r.redis.Unlink(ctx, part...).Err())
	}
	check(errors.Join(scan.Err(), r.redis.Close()))
}

// withListener fails if more handlers have run at once than parallel allows. With 0 it keeps the default.
func withListener(order kafkalistener.Order, parallel int) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		o := kafkalistener.Options{Key: businessKey, Order: order, Parallel: parallel, DeadLetterTopic: r.topic + "-dead"}
		l, err := kafkalistener.New(r.group, r.store(), o)
		check(err)
		check(l.Subscribe(r.topic, func(context.Context, *kgo.Record) error { return r.handle() }))
		err = l.Run(ctx, kgo.SeedBrokers(r.kafka))
		if most := int(r.mostRunning.Load()); most > cmp.Or(parallel, workers) {
			return fmt.Errorf("%d handlers ran at once", most)
		}
		return err
	}
}

// recordHandler handles the record with this business key, without our library.
type recordHandler func(r *benchRun, order []byte)

// poll passes the records to use until ctx ends. It spends no time on safe commits.
func (r *benchRun) poll(ctx context.Context, use func([]*kgo.Record)) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka), kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(r.topic))
	check(err)
	defer client.Close()
	for ctx.Err() == nil {
		use(client.PollRecords(ctx, pollSize).Records())
	}
}

// withWorkers keeps all workers busy. It spends no time on order.
func withWorkers(handle recordHandler) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		queue := make(chan *kgo.Record, pollSize)
		var all sync.WaitGroup
		for range workers {
			all.Go(func() {
				for record := range queue {
					handle(r, orderNo(record.Value))
				}
			})
		}
		r.poll(ctx, func(records []*kgo.Record) {
			for _, record := range records {
				queue <- record
			}
		})
		close(queue)
		all.Wait()
		return nil
	}
}

// pipelinesByHand sends one pipeline of SETNX for each poll, runs the handlers, and sends one pipeline of SET.
func pipelinesByHand(ctx context.Context, r *benchRun) error {
	r.poll(ctx, func(records []*kgo.Record) {
		ctx := context.WithoutCancel(ctx)
		pipe := r.redis.Pipeline()
		claims := make([]*redis.BoolCmd, len(records))
		for i, record := range records {
			claims[i] = pipe.SetNX(ctx, r.group+":"+string(orderNo(record.Value)), "CONSUMING", time.Minute)
		}
		_, err := pipe.Exec(ctx)
		check(err)
		for i, record := range records {
			if claims[i].Val() {
				check(r.handle())
				pipe.Set(ctx, r.group+":"+string(orderNo(record.Value)), "CONSUMED", 24*time.Hour)
			}
		}
		_, err = pipe.Exec(ctx)
		check(err)
	})
	return nil
}

func saramaRecipe(ctx context.Context, r *benchRun) error {
	client, err := sarama.NewClient([]string{r.kafka}, clients.SaramaConfig())
	check(err)
	defer client.Close()
	saveDeadLetter := clients.KafkaGoDeadLetter([]string{r.kafka}, r.topic+"-dead")
	l, err := anylistener.New(r.group, r.store(), saveDeadLetter, anylistener.Options{
		Topics: []key.Topic{{Name: r.topic, Key: businessKey}},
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
		h.handle(h.run, orderNo(record.Value))
		s.MarkMessage(record, "")
	}
	return nil
}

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
)

var (
	farRedis = flag.String("far-redis", "", "for the benchmark: the address that \"dedupbench proxy REDIS 1ms\" prints")
	runCount = flag.Int("runs", 5, "for the benchmark: how often each consumer runs")
	runTime  = flag.Duration("run-time", 3*time.Second, "for the benchmark: how long each run is measured")
)

// BenchmarkAgainstSETNX prints the rows of "scripts/bench.sh kafka". It compares consumers with default settings
// to hand-written ones. They take turns on the same 8 partitions, and each rate is a median.
func BenchmarkAgainstSETNX(b *testing.B) {
	if *farRedis == "" {
		b.Skip("run scripts/bench.sh kafka, or set -far-redis")
	}
	kafka := testserver.Shared(b, "DEDUP_TEST_KAFKA")
	topic := fillTopic(b, kafka, int(15_000*(runTime.Seconds()+1)))
	fixed := func() { time.Sleep(time.Millisecond) }
	varying := func() { time.Sleep(time.Millisecond + rand.N(8*time.Millisecond)) }
	b.Run("workers", func(b *testing.B) {
		load{kafka, topic, *farRedis, varying}.compare(b, workersByHand,
			contender{"Kafka listener, 32 workers, handlers of 1 to 9 ms", withListener(kafkalistener.OrderKey)})
	})
	b.Run("ordered", func(b *testing.B) {
		load{kafka, topic, *farRedis, fixed}.compare(b, saramaByHand,
			contender{"Kafka listener, 8 partitions in order, 1 ms handler", withListener(kafkalistener.OrderPartition)},
			contender{"Sarama recipe, 8 partitions in order, 1 ms handler", saramaRecipe})
	})
	b.Run("local", func(b *testing.B) {
		load{kafka, topic, testserver.Shared(b, "DEDUP_TEST_REDIS"), fixed}.compare(b, saramaByHand,
			contender{"the same with a local Redis", saramaRecipe})
	})
}

// fillTopic returns a new topic with n records of 200 bytes and distinct keys.
func fillTopic(b *testing.B, kafka string, n int) string {
	topic := "bench-" + store.NewOwner().String()
	producer, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.DefaultProduceTopic(topic), kgo.UnknownTopicRetries(-1))
	check(err)
	b.Cleanup(producer.Close)
	admin := kadm.NewClient(producer)
	created, err := admin.CreateTopics(b.Context(), 8, 1, nil, topic, topic+"-dead")
	check(errors.Join(err, created.Error()))
	b.Cleanup(func() {
		_, err := admin.DeleteTopics(context.Background(), topic, topic+"-dead")
		check(err)
	})
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = kgo.KeyStringRecord(fmt.Sprint("order-", i), fmt.Sprintf("%0200d", i))
	}
	check(producer.ProduceSync(b.Context(), records...).FirstErr())
	return topic
}

// load is what the consumers of one comparison have in common.
type load struct {
	kafka, topic, redisAddress string
	work                       func()
}

// consumeFunc consumes until ctx ends.
type consumeFunc func(ctx context.Context, r *benchRun) error

type contender struct {
	name    string
	consume consumeFunc
}

func (l load) compare(b *testing.B, byHand consumeFunc, ours ...contender) {
	all := append([]contender{{"by hand", byHand}}, ours...)
	rates := make([][]float64, len(all))
	for round := range *runCount {
		for turn := range all {
			i := (round + turn) % len(all)
			rates[i] = append(rates[i], l.rate(b, all[i].consume))
		}
	}
	median := func(i int) float64 { return slices.Sorted(slices.Values(rates[i]))[*runCount/2] }
	for i, c := range ours {
		fmt.Printf("\n| %s | %.0f | %.0f | %.2f |\n", c.name, median(0), median(i+1), median(i+1)/median(0))
	}
	b.Logf("all rates: %.0f", rates)
}

// rate runs a consumer in a new group, and returns its messages per second after a warm-up.
func (l load) rate(b *testing.B, consume consumeFunc) float64 {
	r := &benchRun{load: l, group: "bench-" + store.NewOwner().String(), warm: make(chan struct{})}
	r.redis = redis.NewClient(&redis.Options{Addr: l.redisAddress})
	defer r.close()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- consume(ctx, r) }()
	select {
	case <-r.warm:
	case err := <-ended:
		b.Fatalf("the consumer has ended early: %v", err)
	}
	before := r.handled.Load()
	began := time.Now()
	time.Sleep(*runTime)
	rate := float64(r.handled.Load()-before) / time.Since(began).Seconds()
	stop()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		b.Fatal(err)
	}
	return rate
}

// benchRun is one run of one consumer.
type benchRun struct {
	load
	group   string // also the prefix of its Redis keys
	redis   *redis.Client
	handled atomic.Int64
	warm    chan struct{} // closed after the warm-up
}

func (r *benchRun) handle() error {
	const warmUp = 500
	r.work()
	if r.handled.Add(1) == warmUp {
		close(r.warm)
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
	check(errors.Join(scan.Err(), r.redis.Unlink(ctx, keys...).Err(), r.redis.Close()))
}

func withListener(order kafkalistener.Order) consumeFunc {
	return func(ctx context.Context, r *benchRun) error {
		o := kafkalistener.Options{Key: key.Keys(), Order: order, DeadLetterTopic: r.topic + "-dead"}
		l, err := kafkalistener.New(r.group, r.store(), o)
		check(err)
		check(l.Subscribe(r.topic, func(context.Context, *kgo.Record) error { return r.handle() }))
		return l.Run(ctx, kgo.SeedBrokers(r.kafka))
	}
}

// workersByHand keeps 32 workers busy. It spends no time on order or on safe commits.
func workersByHand(ctx context.Context, r *benchRun) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.kafka), kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(r.topic))
	check(err)
	defer client.Close()
	records := make(chan *kgo.Record, 256)
	var workers sync.WaitGroup
	for range 32 {
		workers.Go(func() {
			for record := range records {
				r.handleByHand(record.Key)
			}
		})
	}
	for ctx.Err() == nil {
		client.PollRecords(ctx, 256).EachRecord(func(record *kgo.Record) { records <- record })
	}
	close(records)
	workers.Wait()
	return nil
}

func saramaRecipe(ctx context.Context, r *benchRun) error {
	client, err := sarama.NewClient([]string{r.kafka}, clients.SaramaConfig())
	check(err)
	defer client.Close()
	saveDeadLetter := clients.KafkaGoDeadLetter([]string{r.kafka}, r.topic+"-dead")
	l, err := anylistener.New(r.group, r.store(), saveDeadLetter, anylistener.Options{
		Topics: []key.Topic{{Name: r.topic, Key: key.Keys()}},
	})
	check(err)
	h := clients.SaramaHandler{Listener: l, Charge: func(context.Context, *sarama.ConsumerMessage) error { return r.handle() }}
	return l.Run(ctx, func(ctx context.Context) error { return h.Consume(ctx, client, r.group, []string{r.topic}) })
}

func saramaByHand(ctx context.Context, r *benchRun) error {
	group, err := sarama.NewConsumerGroup([]string{r.kafka}, r.group, clients.SaramaConfig())
	check(err)
	defer group.Close()
	return group.Consume(ctx, []string{r.topic}, setNXHandler{run: r})
}

type setNXHandler struct {
	clients.SaramaHandler // for Setup and Cleanup
	run                   *benchRun
}

func (h setNXHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		if s.Context().Err() != nil {
			break
		}
		h.run.handleByHand(record.Key)
		s.MarkMessage(record, "")
	}
	return nil
}

package kafka_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// BenchmarkConsume takes b.N records of 200 bytes from 8 partitions: with the client alone, and with
// this library and Redis.
func BenchmarkConsume(b *testing.B) {
	seeds := kgo.SeedBrokers(testserver.Shared(b, "DEDUP_TEST_KAFKA"))
	remote := redis.NewClient(redisstore.ClientOptions(testserver.Shared(b, "DEDUP_TEST_REDIS")))
	b.Cleanup(func() { _ = remote.Close() })
	records, err := redisstore.New(remote, redisstore.Options{Prefix: "bench:" + store.NewOwner().String() + ":"})
	if err != nil {
		b.Fatal(err)
	}
	b.Run("plain", func(b *testing.B) {
		consume(b, seeds, func(ctx context.Context, topic, group string, ran func()) error {
			c, err := kgo.NewClient(seeds, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
			if err != nil {
				return err
			}
			defer c.Close()
			for ctx.Err() == nil {
				c.PollFetches(ctx).EachRecord(func(*kgo.Record) { ran() })
			}
			return nil
		})
	})
	b.Run("ours", func(b *testing.B) {
		consume(b, seeds, func(ctx context.Context, topic, group string, ran func()) error {
			l, err := kafkalistener.New(group, records, kafkalistener.Options{
				Key: body, Policy: dedup.Policy{Retention: 2 * time.Minute}, Retries: []time.Duration{},
				Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
			})
			if err != nil {
				return err
			}
			if err := l.Subscribe(topic, func(context.Context, *kgo.Record) error { ran(); return nil }); err != nil {
				return err
			}
			return l.Run(ctx, seeds)
		})
	})
}

func consume(b *testing.B, seeds kgo.Opt, run func(ctx context.Context, topic, group string, ran func()) error) {
	topic := "bench-" + store.NewOwner().String()
	producer, err := kgo.NewClient(seeds, kgo.DefaultProduceTopic(topic))
	if err != nil {
		b.Fatal(err)
	}
	defer producer.Close()
	admin := kadm.NewClient(producer)
	if _, err := admin.CreateTopic(b.Context(), 8, 1, nil, topic); err != nil {
		b.Fatal(err)
	}
	defer func() { _, _ = admin.DeleteTopics(context.Background(), topic) }()
	for i := range b.N {
		body := []byte(fmt.Sprintf("%0200d", i))
		producer.Produce(b.Context(), kgo.KeySliceRecord(body[190:], body), func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	if err := producer.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	var n atomic.Int64
	done := make(chan struct{})
	ended := make(chan error, 1)
	b.ResetTimer()
	go func() {
		ended <- run(ctx, topic, topic, func() {
			if n.Add(1) == int64(b.N) {
				close(done)
			}
		})
	}()
	<-done
	b.StopTimer()
	cancel()
	if err := <-ended; err != nil {
		b.Error(err)
	}
}

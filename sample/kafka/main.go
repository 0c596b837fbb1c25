// Command kafka charges every order once, with orders from Kafka and records in Redis. Use this
// when you consume from Kafka and want code to copy: you need consume and charge.
//
//	go run . -kafka 127.0.0.1:9092 -redis 127.0.0.1:6379
//
// It sends each order twice and runs two consumers, of which one stops half way. The last line
// counts the charges: extra charges were made twice, lost orders were never charged. If either is
// not 0, the exit code is 1.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// consume charges the orders of a topic until ctx ends.
func consume(ctx context.Context, kafka, redisAddress, topic string, charge kafkalistener.Handler) error {
	records, err := redisstore.New(redis.NewClient(redisstore.ClientOptions(redisAddress)), redisstore.Options{})
	if err != nil {
		return err
	}
	l, err := kafkalistener.New("billing", records, kafkalistener.Options{
		Key:        key.JSON("order.no"),  // records with the same order number are duplicates
		MissingKey: key.MissingDeadLetter, // a record without one is not charged
	})
	if err != nil {
		return err
	}
	if err := l.Subscribe(topic, charge); err != nil {
		return err
	}
	return l.Run(ctx, kgo.SeedBrokers(kafka)) // lets running charges finish
}

func main() {
	kafka := flag.String("kafka", "127.0.0.1:9092", "`host:port` of a broker")
	redisAddress := flag.String("redis", "127.0.0.1:6379", "`host:port` of Redis")
	orders := flag.Int("orders", 1000, "how many orders there are")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *kafka, *redisAddress, *orders); err != nil {
		log.Print(err)
		os.Exit(1)
	}
}

// ledger counts the charges of each order.
type ledger struct {
	mu      sync.Mutex
	charges map[string]int
}

func (b *ledger) charge(_ context.Context, r *kgo.Record) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.charges[string(r.Key)]++
	return nil
}

func (b *ledger) charged() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.charges)
}

func run(ctx context.Context, kafka, redisAddress string, orders int) error {
	topic := "orders-" + store.NewOwner().String()
	if err := send(ctx, kafka, topic, orders); err != nil {
		return err
	}
	books := &ledger{charges: map[string]int{}}
	all, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()
	half, stopHalf := context.WithCancel(all)
	defer stopHalf()
	ended := make(chan error, 2)
	for _, life := range []context.Context{half, all} {
		go func() { ended <- consume(life, kafka, redisAddress, topic, books.charge) }()
	}
	for all.Err() == nil && books.charged() < orders {
		if books.charged() >= orders/2 {
			stopHalf()
		}
		time.Sleep(10 * time.Millisecond)
	}
	stop()
	err := errors.Join(<-ended, <-ended)
	extra := 0
	for _, n := range books.charges {
		extra += n - 1
	}
	lost := orders - books.charged()
	fmt.Printf("orders=%d extra=%d lost=%d\n", orders, extra, lost)
	if extra != 0 || lost != 0 {
		err = errors.Join(err, errors.New("not every order was charged once"))
	}
	return err
}

// send publishes each order twice.
func send(ctx context.Context, kafka, topic string, orders int) error {
	p, err := kgo.NewClient(kgo.SeedBrokers(kafka), kgo.AllowAutoTopicCreation())
	if err != nil {
		return err
	}
	defer p.Close()
	var records []*kgo.Record
	for i := range 2 * orders {
		no := fmt.Sprint("A", i%orders)
		body := fmt.Appendf(nil, `{"order":{"no":%q}}`, no)
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(no), Value: body})
	}
	return p.ProduceSync(ctx, records...).FirstErr()
}

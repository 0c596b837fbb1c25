// Command consumer is the program of README.md: it charges every order once and keeps its
// records in Redis. Use this when you want a short program to copy.
package main

import (
	"context"
	"log"
	"os/signal"
	"syscall"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func charge(ctx context.Context, m *primitive.MessageExt) error {
	log.Printf("charging %s", m.Body)
	return nil // return an error to get the message again later
}

func observe(ctx context.Context, e dedup.Event) { log.Println(e.Key, e.Outcome) } // for your metrics

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	records, err := redisstore.New(redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379")), redisstore.Options{})
	check(err)
	check(records.Check(ctx))
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key:        key.JSON("order.no"),  // messages with the same order number are duplicates
		MissingKey: key.MissingDeadLetter, // a message without one is not charged
		Guard:      dedup.Options{Observer: dedup.ObserverFunc(observe)},
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer(primitive.NamesrvAddr{"127.0.0.1:9876"}))
	check(err)
	check(l.Subscribe(c, "orders", consumer.MessageSelector{}, charge))
	check(c.Start())
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	check(l.Shutdown(ctx, c)) // lets running charges finish
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

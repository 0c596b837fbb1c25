// Command consumer is the example from README.md. It charges each order once and stores its records in Redis. Start
// here if you want a short program to copy.
package main

import (
	"context"
	"log"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

func charge(ctx context.Context, m *primitive.MessageExt) error {
	log.Printf("charging %s", m.Body)
	return nil // return an error to get the message again later
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	records, err := redisstore.New(redis.NewClient(&redis.Options{Addr: "127.0.0.1:6379"}), redisstore.Options{})
	check(err)
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge)))
	check(l.Run(ctx)) // until Ctrl-C; running charges can finish
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

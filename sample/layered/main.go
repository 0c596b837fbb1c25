// Command layered charges each order once, storing its records in MySQL or MariaDB with a Redis cache in front. Use it
// if most messages are duplicates and the database is your bottleneck.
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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
const dsn = "root@tcp(127.0.0.1:3306)/shop?timeout=5s"

func charge(_ context.Context, m *primitive.MessageExt) error {
	log.Printf("charging %s", m.Body)
	return nil // return an error to retry the message later
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	index, err := mysqlstore.Open(ctx, dsn, mysqlstore.Options{}) // works as a store on its own, too
	check(err)
	client := redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379"))
	recent, err := redisstore.New(client, redisstore.Options{AllowEviction: true}) // a lost key costs one query
	check(err)
	records, err := layeredstore.New(index, recent, layeredstore.Options{})
	check(err)

	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge)))
	check(l.Run(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

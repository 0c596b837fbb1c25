// Command oldservice is the consumer of TestAnOldServiceKeepsItsVersionsAndSkipsDuplicates. At every start it sends
// each order twice. It prints a line when a handler starts and when a message is acknowledged.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strconv"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	_ "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"
	_ "github.com/spf13/viper"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

var (
	nameServer = flag.String("namesrv", "", "host:port of the name server")
	address    = flag.String("redis", "", "host:port of Redis")
	name       = flag.String("name", "", "the topic and the group")
	orders     = flag.Int("orders", 0, "how many orders to send")
	hang       = flag.String("hang", "", "the order whose handler never returns")
)

func charge(_ context.Context, m *primitive.MessageExt) error {
	fmt.Println("run", m.GetKeys())
	if m.GetKeys() == *hang {
		select {}
	}
	return nil
}

func observe(_ context.Context, e dedup.Event) {
	if e.Outcome.Finished() {
		fmt.Println("acknowledged", e.Key.ID)
	}
}

// allQueues leaves no queue to the process that was killed before, which the broker may list for two more minutes.
func allQueues(_, _ string, all []*primitive.MessageQueue, _ []string) []*primitive.MessageQueue {
	return all
}

func main() {
	flag.Parse()
	ctx := context.Background()
	nameServers := []string{*nameServer}
	check(rmqadmin.CreateTopic(ctx, *name, 4, nameServers, rmqadmin.Options{}))
	records, err := redisstore.New(redis.NewClient(&redis.Options{Addr: *address}), redisstore.Options{})
	check(err)
	l, err := listener.NewDedupConcurrentListener(*name, records, listener.Options{
		Key: key.Keys(), Policy: dedup.Policy{Lease: 5 * time.Second},
		Guard: dedup.Options{Observer: dedup.ObserverFunc(observe)},
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer(nameServers), consumer.WithStrategy(allQueues))
	check(err)
	check(c.Subscribe(*name, consumer.MessageSelector{}, l.Each(charge)))
	go func() {
		<-l.Ready()
		send(ctx, nameServers)
	}()
	check(l.Run(ctx))
}

func send(ctx context.Context, nameServers []string) {
	p, err := rocketmq.NewProducer(producer.WithNameServer(nameServers), producer.WithGroupName(*name))
	check(err)
	check(p.Start())
	for i := range 2 * *orders {
		order := strconv.Itoa(i / 2)
		_, err := p.SendSync(ctx, primitive.NewMessage(*name, []byte(order)).WithKeys([]string{order}))
		check(err)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Command newconsumer creates a consumer in both ways, and prints the listener's log. It starts neither.
package main

import (
	"context"
	"log"
	"log/slog"
	"os"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func main() {
	nameServer := consumer.WithNameServer([]string{"127.0.0.1:1"})
	_, err := newListener().NewPushConsumer(nameServer)
	check(err)
	c, err := rocketmq.NewPushConsumer(nameServer, consumer.WithGroupName("billing"))
	check(err)
	check(newListener().Attach(context.Background(), c))
}

func newListener() listener.Listener {
	records, err := memstore.New(memstore.Options{})
	check(err)
	o := listener.Options{Logger: slog.New(slog.NewTextHandler(os.Stdout, nil))}
	l, err := listener.NewDedupConcurrentListener("billing", records, o)
	check(err)
	return l
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Command gettingstarted is the example from docs/getting-started.md. It charges each order once, stores its records in
// SQLite, and dead-letters any order that it cannot charge. Start "dedupctl dev-broker" first.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	_ "modernc.org/sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqadmin"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

var currencies = map[string]bool{"USD": true, "CNY": true}

func charge(ctx context.Context, m *primitive.MessageExt) error {
	var order struct {
		No, Currency string
		Amount       int
	}
	if err := json.Unmarshal(m.Body, &order); err != nil {
		return err
	}
	if !currencies[order.Currency] {
		return dedup.Permanent(fmt.Errorf("unknown currency %s", order.Currency))
	}
	log.Printf("charged %s: %d %s", order.No, order.Amount, order.Currency)
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	nameServers := []string{"127.0.0.1:9876"}
	check(rmqadmin.CreateTopic(ctx, "orders", 4, nameServers, rmqadmin.Options{}))

	records, err := sqlitestore.Open(ctx, "dedup.db", sqlitestore.Options{})
	check(err)
	defer records.Close()

	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key:    key.JSON("no"),                          // messages with the same "no" are duplicates
		Policy: dedup.Policy{BusyWait: 2 * time.Second}, // a duplicate waits while its order is being charged
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer(nameServers))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge)))
	check(l.Run(ctx)) // until Ctrl-C
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

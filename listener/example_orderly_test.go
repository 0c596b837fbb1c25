// The RocketMQ client races with itself in its orderly loop.
//go:build !race

package listener_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// The events of an order run in order and once each, although one fails and one is sent twice.
func ExampleDedupOrderlyListener() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	broker, err := rmqtest.New(rmqtest.Options{Queues: 1})
	check(err)
	defer broker.Close()
	for _, event := range []string{"created", "paid", "created", "shipped"} {
		m := primitive.NewMessage("orders", []byte("{}")).WithKeys([]string{"A-1"}).WithTag(event)
		check(broker.Produce("orders", m))
	}
	records, err := memstore.New(memstore.Options{})
	check(err)
	options := listener.Options{Key: key.Keys(), Logger: slog.New(slog.DiscardHandler)}

	l, err := listener.NewDedupOrderlyListener("billing", records, options)
	check(err)
	fromFirst := consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{broker.NameServer()}), fromFirst)
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(func(_ context.Context, m *primitive.MessageExt) error {
		if m.GetTags() == "paid" && m.ReconsumeTimes == 0 {
			fmt.Println("paid fails")
			return errors.New("the bank is not responding")
		}
		fmt.Println(m.GetTags())
		if m.GetTags() == "shipped" {
			stop()
		}
		return nil
	})))
	for range 10 { // after a timeout at the start, it is safe to try again
		if err = l.Run(ctx); !errors.Is(err, context.DeadlineExceeded) {
			break
		}
	}
	check(err)
	// Output:
	// created
	// paid fails
	// paid
	// shipped
}

package main

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The crash points of listenertest are those of the engine, which all listeners share. So a Kafka handler is tested
// with messages of RocketMQ.
func TestAKafkaHandlerThatRepeatsItsEffectIsFound(t *testing.T) {
	for repeats, want := range map[bool]bool{false: true, true: false} {
		err := listenertest.TestCrashes(func(r *listenertest.Run) error {
			charges := map[string]int{}
			charge := func(ctx context.Context, m *kgo.Record) error {
				return r.Effect(ctx, "charge", func() error {
					if repeats || charges[string(m.Value)] == 0 { // the bank knows the order
						charges[string(m.Value)]++
					}
					return nil
				})
			}
			r.Start(func(c *listenertest.Consumer, records store.Store) error { return subscribe(c, records, charge) })
			r.Deliver(primitive.NewMessage("orders", []byte(`{"order":{"no":"A1"}}`)))
			for order, n := range charges {
				if n != 1 {
					return fmt.Errorf("%s was charged %d times", order, n)
				}
			}
			return nil
		})
		if (err == nil) != want {
			t.Errorf("a bank that repeats: %v: got %v", repeats, err)
		}
	}
}

func subscribe(c *listenertest.Consumer, records store.Store, charge kafkalistener.Handler) error {
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key: key.JSON("order.no"), Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		return err
	}
	return c.Subscribe("orders", consumer.MessageSelector{}, l.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		return charge(ctx, &kgo.Record{Topic: m.Topic, Value: m.Body})
	}))
}

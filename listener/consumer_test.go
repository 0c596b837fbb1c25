package listener_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/rmqtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// unstarted are the options of a consumer that never connects.
func unstarted(more ...consumer.Option) []consumer.Option {
	return append([]consumer.Option{
		consumer.WithNameServer([]string{"127.0.0.1:1"}), consumer.WithGroupName("billing"),
		consumer.WithInstance(store.NewOwner().String()),
	}, more...)
}

func TestRunRefusesClientOptionsThatTheListenerCannotWorkWith(t *testing.T) {
	t.Parallel()
	r := newFixture(t, listener.Options{})
	for want, option := range map[string]consumer.Option{
		"NewDedupConcurrentListener":           consumer.WithGroupName("other"),
		"Options.Namespace":                    consumer.WithNamespace("shop"),
		"Options.BatchSize":                    consumer.WithConsumeMessageBatchMaxSize(32),
		"Options.MaxReconsumeTimes":            consumer.WithMaxReconsumeTimes(3),
		"Options.ConsumeTimeout":               consumer.WithConsumeTimeout(1),
		"one consumer group for each instance": consumer.WithConsumerModel(consumer.BroadCasting),
		"NewDedupOrderlyListener, or remove":   consumer.WithConsumerOrder(true),
		"resetOffsetByTime":                    consumer.WithConsumeFromWhere(consumer.ConsumeFromTimestamp),
	} {
		passed := r.ConsumerOptions(nil, unstarted(option)...)
		appended := append(r.ConsumerOptions(nil, unstarted()...), option)
		for _, options := range [][]consumer.Option{passed, appended} {
			wantError(t, r.Run(t.Context(), newPushConsumer(t, options...)), want)
		}
	}
	c := newPushConsumer(t, r.ConsumerOptions(nil, unstarted(consumer.WithMaxReconsumeTimes(-1))...)...)
	wantError(t, r.Run(t.Context(), c), "subscribe to a topic first")
	if err := c.Subscribe("orders", consumer.MessageSelector{Expression: "已支付"}, r.Each(succeed)); err != nil {
		t.Fatal(err)
	}
	wantError(t, r.Run(t.Context(), c), "listener.Tags")
	if err := r.Shutdown(t.Context(), c); err != nil {
		t.Errorf("got %v, want a consumer that never started to shut down", err)
	}
	wantError(t, newFixture(t, listener.Options{}).Run(t.Context(), newPushConsumer(t, unstarted()...)), "ConsumerOptions")
}

func TestSubscribeRefusesABroadcastingConsumer(t *testing.T) {
	t.Parallel()
	c, err := rocketmq.NewPushConsumer(unstarted(consumer.WithConsumerModel(consumer.BroadCasting))...)
	if err != nil {
		t.Fatal(err)
	}
	err = newFixture(t, listener.Options{}).Subscribe(c, "orders", consumer.MessageSelector{}, succeed)
	wantError(t, err, "one consumer group for each instance")
}

func TestASecondSubscriptionToATopicIsRefused(t *testing.T) {
	t.Parallel()
	r := newFixture(t, listener.Options{Namespace: "shop"})
	created := consumer.MessageSelector{Expression: "created"}
	paid := consumer.MessageSelector{Expression: "paid"}
	c := newPushConsumer(t, r.ConsumerOptions(nil, unstarted()...)...)
	if err := c.Subscribe("orders", created, r.Each(succeed)); err != nil {
		t.Fatal(err)
	}
	wantError(t, r.Subscribe(c, "orders", paid, succeed), "created || paid")
	if err := errors.Join(c.Unsubscribe("orders"), r.Subscribe(c, "orders", paid, succeed)); err != nil {
		t.Errorf("got %v, want a new subscription after Unsubscribe", err)
	}
}

func TestEveryWayToStartAConsumerGetsItsMessages(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Full)
	for name, ownStart := range map[string]bool{"Run": false, "the consumer's own Start": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			skipRacyClient(t, "Shutdown")
			broker := rmqtest.Start(t)
			group := store.NewOwner().String()
			order := primitive.NewMessage("orders", []byte("A1")).WithKeys([]string{"A1"}).WithTag("已支付")
			records, err := memstore.New(memstore.Options{})
			err = errors.Join(err, broker.CreateTopic("orders", 1), broker.Produce("orders", order, order))
			l, errNew := listener.NewDedupConcurrentListener(group, records, listener.Options{Key: key.Keys(), Guard: quiet()})
			if err := errors.Join(err, errNew); err != nil {
				t.Fatal(err)
			}
			first := consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset)
			c := newPushConsumer(t, append(l.ConsumerOptions([]string{strings.Replace(broker.NameServer(), "127.0.0.1", "localhost", 1)}), first)...)
			if err := c.Subscribe("orders", listener.Tags("已支付"), l.Each(succeed)); err != nil {
				t.Fatal(err)
			}
			started := make(chan error, 1)
			go func() {
				if ownStart {
					started <- c.Start()
				} else {
					started <- l.Run(context.Background(), c)
				}
			}()
			wait.Until(t, "the duplicate is skipped", func() bool { return l.Stats().Duplicates == 1 })
			if err := errors.Join(l.Shutdown(t.Context(), c), <-started); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestAConsumerThatTheListenerRefusesGetsNoMessages(t *testing.T) {
	t.Parallel()
	tier.Require(t, tier.Full)
	skipRacyClient(t, "Shutdown")
	broker := rmqtest.Start(t)
	group := store.NewOwner().String()
	log := make(logLines, 100)
	records, err := memstore.New(memstore.Options{})
	err = errors.Join(err, broker.CreateTopic("orders", 1), broker.Produce("orders", primitive.NewMessage("orders", []byte("A1"))))
	l, errNew := listener.NewDedupConcurrentListener(group, records, listener.Options{
		Guard: dedup.Options{Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}))},
	})
	if err := errors.Join(err, errNew); err != nil {
		t.Fatal(err)
	}
	c := newPushConsumer(t, l.ConsumerOptions([]string{broker.NameServer()}, consumer.WithConsumerModel(consumer.BroadCasting))...)
	if err := errors.Join(c.Subscribe("orders", listener.Tags(), l.Each(succeed)), c.Start()); err != nil {
		t.Fatal(err)
	}
	wantError(t, errors.New(<-log), "broadcasting")
	if err := l.Shutdown(t.Context(), c); err != nil || len(broker.DeliveriesTo(group)) > 0 {
		t.Errorf("got %v and the deliveries %v, want none", err, broker.DeliveriesTo(group))
	}
}

// logLines passes on the lines of a log.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestMiddlewareMayCallTheCallbackTwice(t *testing.T) {
	t.Parallel()
	r := newFixture(t, listener.Options{})
	newPushConsumer(t, r.ConsumerOptions(nil, unstarted()...)...)
	runs := 0
	callback := r.Each(func(context.Context, *primitive.MessageExt) error {
		runs++
		return errBoom
	})
	m := &primitive.MessageExt{OffsetMsgId: "place", ReconsumeTimes: 1}
	m.Topic = "orders"
	m.WithKeys([]string{"A1"})
	ctx := primitive.WithConcurrentlyCtx(t.Context(), primitive.NewConsumeConcurrentlyContext())
	for range 2 {
		if result, _ := callback(ctx, m); result != consumer.ConsumeRetryLater {
			t.Errorf("got %v, want a retry", result)
		}
	}
	if runs != 2 || m.ReconsumeTimes != 1 {
		t.Errorf("got %d runs and %d retries, want 2 and 1", runs, m.ReconsumeTimes)
	}
}

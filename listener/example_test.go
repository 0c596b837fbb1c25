package listener_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// An existing callback is adopted in one line: wrap it where it is subscribed.
func ExampleDedupConcurrentListener_Wrap() {
	records, _ := memstore.New(memstore.Options{})
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Topics: []key.Topic{{
			Name: "orders", Key: key.JSON("order.no"), MissingKey: key.MissingDeadLetter,
		}},
		Logger: quiet(),
	})
	if err != nil {
		panic(err)
	}
	charge := func(_ context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		fmt.Printf("charge %s\n", msgs[0].Body)
		return consumer.ConsumeSuccess, nil
	}
	callback := l.Wrap(charge) // pushConsumer.Subscribe("orders", selector, l.Wrap(charge))

	// The broker delivers the message, and later a copy of it.
	for range 2 {
		result, err := callback(context.Background(), example(`{"order":{"no":7}}`))
		fmt.Println(result == consumer.ConsumeSuccess, err)
	}
	// Output:
	// charge {"order":{"no":7}}
	// true <nil>
	// true <nil>
}

// Each gives every message of a batch its own outcome: the failed message is retried, and the others are skipped on
// redelivery.
func ExampleDedupConcurrentListener_Each() {
	records, _ := memstore.New(memstore.Options{})
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key: key.JSON("no"), BatchSize: 32, BatchParallel: 1, Logger: quiet(),
	})
	if err != nil {
		panic(err)
	}
	failed := false
	callback := l.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		running, _ := dedup.FromContext(ctx)
		fmt.Println("run", running.Key, "attempt", running.Attempt)
		if running.Key.ID == "2" && !failed {
			failed = true
			return errors.New("warehouse is closed")
		}
		return nil
	})
	batch := []*primitive.MessageExt{example(`{"no":1}`), example(`{"no":2}`), example(`{"no":3}`)}
	for range 2 {
		result, _ := callback(context.Background(), batch...)
		fmt.Println("acknowledged:", result == consumer.ConsumeSuccess)
	}
	// Output:
	// run billing:orders::1 attempt 1
	// run billing:orders::2 attempt 1
	// run billing:orders::3 attempt 1
	// acknowledged: false
	// run billing:orders::2 attempt 2
	// acknowledged: true
}

// The tag is part of the key: a created and a paid order are two events. Where a
// producer may send one order again under another tag, KeyWithoutTag has it run once.
func ExampleTopic() {
	records, _ := memstore.New(memstore.Options{})
	number := key.JSON("no")
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Topics: []key.Topic{
			{Name: "events", Key: number, MissingKey: key.MissingDeadLetter},
			{Name: "orders", Key: number, MissingKey: key.MissingDeadLetter, KeyWithoutTag: true},
		},
		Logger: quiet(),
	})
	if err != nil {
		panic(err)
	}
	callback := l.Each(func(_ context.Context, m *primitive.MessageExt) error {
		fmt.Println("run", m.Topic, m.GetTags())
		return nil
	})
	for _, topic := range []string{"events", "orders"} {
		for _, tag := range []string{"created", "paid"} {
			m := example(`{"no":"A-1"}`)
			m.Topic = topic
			m.WithTag(tag)
			_, _ = callback(context.Background(), m) // the error is always nil
		}
	}
	// Output:
	// run events created
	// run events paid
	// run orders created
}

// A handler that hits a rate limit asks for a delay. RocketMQ gets the first delay level that is long enough.
func Example_retryAfter() {
	records, _ := memstore.New(memstore.Options{})
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("no"), Logger: quiet()})
	if err != nil {
		panic(err)
	}
	errRateLimit := errors.New("too many requests")
	charge := func(context.Context, []byte) error { return errRateLimit }
	callback := l.Each(func(ctx context.Context, m *primitive.MessageExt) error {
		err := charge(ctx, m.Body)
		if errors.Is(err, errRateLimit) {
			return dedup.RetryAfter(err, 90*time.Second)
		}
		return err
	})

	client := primitive.NewConsumeConcurrentlyContext() // The client passes this to the callback.
	_, _ = callback(primitive.WithConcurrentlyCtx(context.Background(), client), example(`{"no":1}`))
	fmt.Println("retried after", listener.DefaultDelayLevels()[client.DelayLevelWhenNextConsume-1])
	// Output: retried after 2m0s
}

// groupOfInstance returns a consumer group for one host. It replaces the characters that RocketMQ rejects.
func groupOfInstance(service, host string) string {
	return service + "-" + regexp.MustCompile(`[^a-zA-Z0-9-]`).ReplaceAllString(host, "_")
}

// Instead of broadcasting, give each instance a consumer group of its own. Each then runs every key once, although
// all share one store.
func Example_groupForEachInstance() {
	records, _ := memstore.New(memstore.Options{})
	for _, host := range []string{"web-0.example.com", "web-1.example.com"} { // In a service, this is os.Hostname.
		group := groupOfInstance("cache", host)
		l, err := listener.NewDedupConcurrentListener(group, records, listener.Options{Key: key.JSON("no"), Logger: quiet()})
		if err != nil {
			panic(err)
		}
		callback := l.Each(func(_ context.Context, m *primitive.MessageExt) error {
			fmt.Printf("%s evicts %s\n", group, m.Body)
			return nil
		})
		for range 2 { // The broker delivers the message and its duplicate to every group.
			_, _ = callback(context.Background(), example(`{"no":7}`))
		}
	}
	// Output:
	// cache-web-0_example_com evicts {"no":7}
	// cache-web-1_example_com evicts {"no":7}
}

func example(body string) *primitive.MessageExt {
	m := &primitive.MessageExt{}
	m.Topic = "orders"
	m.Body = []byte(body)
	return m
}

func quiet() *slog.Logger { return slog.New(slog.DiscardHandler) }

package open_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	c := config.Default() // or config.Load("consumer.yaml")
	c.Application = "billing"
	c.RocketMQ.Group = "billing"
	c.RocketMQ.NameServers = []string{"127.0.0.1:9876"}
	c.Store.Type = "memory"
	c.Topics = []config.Topic{{Name: "orders", Key: "json:order.no", MissingKey: "dead_letter"}}

	ctx := context.Background()
	records, closeRecords, err := open.Store(ctx, c)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = closeRecords() }() // memory has nothing to fail
	l, err := open.Listener(c, records, open.Options{})
	if err != nil {
		fmt.Println(err)
		return
	}
	callback := l.Each(func(_ context.Context, m *primitive.MessageExt) error {
		fmt.Printf("charging for %s\n", m.Body)
		return nil
	})
	// The client would call it so, for a message and for the producer's resend.
	for range 2 {
		m := &primitive.MessageExt{Message: *primitive.NewMessage("orders", []byte(`{"order":{"no":"A1"}}`))}
		result, _ := callback(ctx, m) // the error is always nil
		fmt.Println("acknowledged:", result == 0)
	}
	// Output:
	// charging for {"order":{"no":"A1"}}
	// acknowledged: true
	// acknowledged: true
}

func ExampleListener_keyFunction() {
	cfg := config.Default() // or config.Load("consumer.yaml")
	cfg.Application = "billing"
	cfg.RocketMQ.Group = "billing"
	cfg.RocketMQ.NameServers = []string{"127.0.0.1:9876"}
	cfg.Store.Type = "memory"
	cfg.Topics = []config.Topic{{Name: "orders", Key: "custom"}}

	orderNo := key.Func(func(m *key.Message) (string, error) {
		number, size := binary.Uvarint(m.Body) // or proto.Unmarshal
		if size <= 0 {
			return "", errors.New("the body does not start with an order number")
		}
		return fmt.Sprint(number), nil
	})
	records, _ := memstore.New(memstore.Options{}) // These options cannot fail.
	l, err := open.Listener(cfg, records, open.Options{Keys: map[string]*key.Extractor{"orders": orderNo}})
	if err != nil {
		fmt.Println(err)
		return
	}
	callback := l.Each(func(ctx context.Context, _ *primitive.MessageExt) error {
		run, _ := dedup.FromContext(ctx)
		fmt.Println("charging for order", run.Key.ID)
		return nil
	})
	for _, number := range []uint64{17, 17, 18} {
		m := &primitive.MessageExt{Message: *primitive.NewMessage("orders", binary.AppendUvarint(nil, number))}
		_, _ = callback(context.Background(), m) // The error is always nil.
	}
	// Output:
	// charging for order 17
	// charging for order 18
}

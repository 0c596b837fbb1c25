package docs_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// printKeys delivers each body as a new message, and prints the keys that run and the results.
func printKeys(options listener.Options, topic string, bodies ...string) {
	c := subscribed(options, func(ctx context.Context, _ *primitive.MessageExt) error {
		run, _ := dedup.FromContext(ctx)
		fmt.Println("run", run.Key)
		return nil
	})
	for _, body := range bodies {
		fmt.Println(c.Deliver(c.Message(primitive.NewMessage(topic, []byte(body)))).Disposition)
	}
}

func Example_key() {
	options := listener.Options{Key: key.JSON("order.no")} // {"order":{"no":"A1"}} has the key A1
	printKeys(options, "orders", `{"order":{"no":"A1"}}`, `{"order":{"no":"A1"}}`, `{}`, `no JSON`)
	// Output:
	// run billing:orders::A1
	// acknowledged
	// acknowledged
	// sent back
	// sent back
}

func Example_renamedField() {
	options := listener.Options{Key: key.FirstOf(key.JSON("order.id"), key.JSON("order.no"))}
	printKeys(options, "orders", `{"order":{"no":"A1"}}`, `{"order":{"id":"A1"}}`, `{"order":{"id":0}}`)
	// Output:
	// run billing:orders::A1
	// acknowledged
	// acknowledged
	// sent back
}

func Example_unsetID() {
	options := listener.Options{Key: key.JSON("id"), Policy: dedup.Policy{OnConflict: dedup.SkipConflict}}
	printKeys(options, "orders", `{"id":0,"sku":1}`, `{"id":0,"sku":1}`, `{"id":0,"sku":2}`)
	// Output:
	// run billing:orders::0
	// acknowledged
	// acknowledged
	// dead
}

func Example_twoKeys() {
	orders := key.Topic{Name: "orders", Key: key.JSON("order.no")}
	refunds := key.Topic{Name: "refunds", Key: key.JSON("refund.id")}
	options := listener.Options{Topics: []key.Topic{orders, refunds}}
	printKeys(options, "orders", `{"order":{"no":"A1"}}`)
	printKeys(options, "refunds", `{"order":{"no":"A1"},"refund":{"id":"R1"}}`)
	// Output:
	// run billing:orders::A1
	// acknowledged
	// run billing:refunds::R1
	// acknowledged
}

func Example_keyOfEachTopic() {
	options := listener.Options{
		Key: key.JSON("order.no"),
		Topics: []key.Topic{
			{Name: "orders", Policy: dedup.Policy{Retention: 7 * 24 * time.Hour}},
			{Name: "refunds", Key: key.Template("{json:shop}/{json:refund.no}")},
		},
	}
	printKeys(options, "orders", `{"order":{"no":"A1"}}`)
	printKeys(options, "refunds", `{"shop":7,"refund":{"no":"R1"}}`)
	// Output:
	// run billing:orders::A1
	// acknowledged
	// run billing:refunds::7/R1
	// acknowledged
}

func Example_fingerprint() {
	options := listener.Options{Key: key.JSON("order.no"), Fingerprint: key.JSON("order.amount")}
	printKeys(options, "orders", `{"order":{"no":"A1","amount":10}}`, `{"order":{"no":"A1","amount":"10"}}`,
		`{"order":{"no":"A1","amount":99}}`)
	// Output:
	// run billing:orders::A1
	// acknowledged
	// acknowledged
	// dead
}

func Example_keyFunction() {
	orderNo := key.JSON("order.no")
	afterPrefix := key.Func(func(m *key.Message) (string, error) {
		if len(m.Body) == 0 {
			return "", nil // A tombstone has no key.
		}
		if len(m.Body) < 5 || m.Body[0] != 0 {
			return "", errors.New("the body has no schema prefix")
		}
		return orderNo.Extract(&key.Message{Body: m.Body[5:]})
	})
	options := listener.Options{Key: afterPrefix}
	printKeys(options, "orders", "\x00\x00\x00\x00\x07"+`{"order":{"no":"A1"}}`, `{"order":{"no":"A2"}}`, "")
	// Output:
	// run billing:orders::A1
	// acknowledged
	// sent back
	// sent back
}

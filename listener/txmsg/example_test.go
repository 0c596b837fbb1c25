package txmsg_test

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	clientproducer "github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The handler books an order and returns a message for the next service. That message is published only if the
// transaction commits, and a duplicate of the order publishes none.
func ExamplePublisher() {
	ctx := context.Background()
	nameServers := []string{"127.0.0.1:9876"}
	var records store.Store // Use a store of mysqlstore, pgstore or sqlitestore, in the database of the orders.

	l, err := listener.NewDedupConcurrentListener("booking", records, listener.Options{Key: key.Keys()})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer(nameServers))
	check(err)
	out, err := txmsg.New(l)
	check(err)
	p, err := rocketmq.NewTransactionProducer(out, clientproducer.WithNameServer(nameServers),
		clientproducer.WithGroupName("booking-out"), clientproducer.WithInstanceName("booking-out-1"))
	check(err)
	check(out.Start(ctx, p, "shipments"))
	defer p.Shutdown()

	book := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?)", m.GetKeys()); err != nil {
			return nil, err
		}
		next := primitive.NewMessage("shipments", []byte("ship it")).WithKeys([]string{m.GetKeys()})
		return []*primitive.Message{next}, nil
	}
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(out.Wrap(p, book))))
	check(l.Run(ctx))
}

// The order and its message exist together or not at all, however often the client repeats the request.
func ExampleRequests() {
	ctx := context.Background()
	var records store.Store // Use a store of mysqlstore, pgstore or sqlitestore, in the database of the orders.

	requests, err := txmsg.NewRequests(records, "shop", txmsg.Options{})
	check(err)
	check(requests.Start(ctx, []string{"orders"}, clientproducer.WithNameServer([]string{"127.0.0.1:9876"})))
	defer requests.Close()

	request := txmsg.Request{Endpoint: "POST /orders", Key: "order-7", Fingerprint: "3 apples"}
	outcome, err := requests.Do(ctx, request, func(ctx context.Context, tx *sql.Tx) ([]*primitive.Message, error) {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?)", request.Key)
		return []*primitive.Message{primitive.NewMessage("orders", []byte("3 apples")).WithKeys([]string{request.Key})}, err
	})
	switch outcome {
	case txmsg.Ran, txmsg.Duplicate:
		fmt.Println("the order is placed")
	case txmsg.Conflict:
		fmt.Println("the key belongs to another order")
	default:
		fmt.Println("repeat the request with the same key:", err)
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

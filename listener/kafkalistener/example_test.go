package kafkalistener_test

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/kafkalistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func Example() {
	records, err := memstore.New(memstore.Options{}) // use redisstore or mysqlstore in production
	if err != nil {
		panic(err)
	}
	l, err := kafkalistener.New("billing", records, kafkalistener.Options{Key: key.JSON("order.no")})
	if err != nil {
		panic(err)
	}
	err = l.Subscribe("orders", func(_ context.Context, r *kgo.Record) error {
		fmt.Printf("charging %s\n", r.Value)
		return nil
	})
	if err != nil {
		panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	stop() // a real consumer waits for SIGTERM
	fmt.Println(l.Run(ctx, kgo.SeedBrokers("127.0.0.1:9092")))
	// Output: <nil>
}

func ExampleListener_SubscribeTx() {
	var l *kafkalistener.Listener // over mysqlstore, pgstore or sqlitestore
	subscribe := func() (err error) {
		err = l.SubscribeTx("orders", func(ctx context.Context, tx *sql.Tx, r *kgo.Record) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", r.Value)
			return err
		})
		return err
	}
	_ = subscribe
}

func ExampleTransform() {
	kafka := "127.0.0.1:9092"
	ctx := context.Background()
	invoice := func() error {
		err := kafkalistener.Transform{
			Group: "invoicing", ID: "invoicing-1", Topics: []string{"orders"},
			Make: func(_ context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				return []*kgo.Record{{Topic: "invoices", Key: r.Key, Value: r.Value}}, nil
			},
		}.Run(ctx, kgo.SeedBrokers(kafka))
		return err
	}
	_ = invoice
}

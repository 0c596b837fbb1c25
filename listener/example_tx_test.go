package listener_test

import (
	"context"
	"database/sql"
	"log"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Tx runs the handler in a transaction of the database that has both the records and the orders, so an order and its
// record are saved together or not at all. sample/recipes/orm has handlers that use sqlx and GORM.
func ExampleDedupConcurrentListener_Tx() {
	var records store.Store // a mysqlstore, pgstore or sqlitestore in the database of the orders
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("no")})
	if err != nil {
		log.Fatal(err)
	}
	c, err := rocketmq.NewPushConsumer(l.ConsumerOptions([]string{"127.0.0.1:9876"})...)
	if err != nil {
		log.Fatal(err)
	}
	save := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?)", m.Body)
		return err // An error rolls back the order and the record, and the message comes again.
	}
	if err := c.Subscribe("orders", listener.Tags(), l.Tx(save)); err != nil {
		log.Fatal(err)
	}
	if err := l.Run(context.Background(), c); err != nil {
		log.Fatal(err)
	}
}

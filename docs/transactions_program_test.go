package docs_test

import (
	"context"
	"database/sql"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// The first program of the page has a file of its own, because the page also shows its imports.

func _(ctx context.Context, dsn string) {
	saveOrder := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		run, _ := dedup.FromContext(ctx)
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", run.Key.ID); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, "UPDATE stock SET items = items - 1 WHERE id = 7")
		return err
	}

	records, err := mysqlstore.Open(ctx, dsn, mysqlstore.Options{})
	check(err)
	defer records.Close()
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(saveOrder)))
	check(l.Run(ctx))
}

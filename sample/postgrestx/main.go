// Command postgrestx saves each order exactly once: the order and its deduplication record are committed in
// one PostgreSQL transaction (the inbox pattern). Use it if your data is in such a database.
package main

import (
	"context"
	"database/sql"
	"log"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	_ "github.com/jackc/pgx/v5/stdlib" // lib/pq works, too

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/pgstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
const dsn = "postgres://postgres@127.0.0.1:5432/shop?connect_timeout=2"

// saveOrder writes only through tx. Returning nil commits the order together with its record.
func saveOrder(ctx context.Context, tx *sql.Tx, _ *primitive.MessageExt) error {
	run, _ := dedup.FromContext(ctx)
	_, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES ($1)", run.Key.ID)
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	db, err := sql.Open("pgx", dsn)
	check(err)
	db.SetMaxOpenConns(32) // one for each running handler, and a few more
	db.SetMaxIdleConns(32)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (no text NOT NULL)")
	check(err)
	records, err := pgstore.New(db, pgstore.Options{})
	check(err)
	check(records.Migrate(ctx)) // creates the tables of the records

	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key: key.JSON("order.no"), // messages with the same order number are duplicates
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(saveOrder)))
	check(l.Run(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

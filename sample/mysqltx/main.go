// Command mysqltx saves each order exactly once: the order and its deduplication record are committed in
// one MySQL or MariaDB transaction (the inbox pattern). Use it if your data is in such a database.
package main

import (
	"context"
	"database/sql"
	"log"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
//
// interpolateParams saves a round trip for each of the handler's statements that has arguments. Never combine it with a
// character set such as GBK.
const dsn = "root@tcp(127.0.0.1:3306)/shop?interpolateParams=true&timeout=5s"

// saveOrder writes only through tx. Returning nil commits the order together with its record.
func saveOrder(ctx context.Context, tx *sql.Tx, _ *primitive.MessageExt) error {
	run, _ := dedup.FromContext(ctx)
	_, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", run.Key.ID)
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	db := openDatabase()
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (no VARCHAR(64) NOT NULL)")
	check(err)
	records, err := mysqlstore.New(db, mysqlstore.Options{})
	check(err)
	check(records.Migrate(ctx)) // creates the table of the records

	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key: key.JSON("order.no"), // messages with the same order number are duplicates
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(saveOrder)))
	check(l.Run(ctx))
}

// openDatabase returns the pool that the store and the handlers share.
func openDatabase() *sql.DB {
	cfg, err := mysql.ParseDSN(dsn)
	if err != nil {
		log.Fatal("the DSN is malformed") // err can contain the password
	}
	connector, err := mysql.NewConnector(cfg)
	check(err)
	db := sql.OpenDB(mysqlstore.Connector(connector))
	db.SetMaxOpenConns(32) // one for each running handler, and a few more
	db.SetMaxIdleConns(32)
	return db
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

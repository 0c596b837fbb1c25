// Command outbox saves each order once in MySQL or MariaDB, and publishes a shipment message if and only if that
// transaction commits. Use it if one step of your work must trigger the next. The shipments consumer needs
// deduplication too; see sample/mysqltx.
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"log"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/go-sql-driver/mysql"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
const dsn = "root@tcp(127.0.0.1:3306)/shop?timeout=5s"

// saveOrder returns the messages to publish after the commit.
func saveOrder(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
	run, _ := dedup.FromContext(ctx)
	_, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", run.Key.ID)
	return []*primitive.Message{primitive.NewMessage("shipments", m.Body)}, err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	db := openDatabase()
	_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (no VARCHAR(64) NOT NULL)")
	check(err)
	records, err := mysqlstore.New(db, mysqlstore.Options{})
	check(err)
	check(records.Migrate(ctx))
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)

	out, err := txmsg.New(l)
	check(err)
	p, err := rocketmq.NewTransactionProducer(out,
		producer.WithNameServer(primitive.NamesrvAddr{"127.0.0.1:9876"}),
		producer.WithGroupName("billing-out"),  // the same in all processes of this consumer group
		producer.WithInstanceName(rand.Text()), // different for each producer
	)
	check(err)
	check(out.Start(ctx, p, "shipments")) // instead of p.Start()

	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(out.Wrap(p, saveOrder))))
	check(l.Run(ctx))
	check(p.Shutdown()) // last, because running handlers need the producer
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

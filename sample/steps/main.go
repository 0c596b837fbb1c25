// Command steps places an order in four steps, and the third one fails once. The retry resumes at that step, so the
// stock is locked only once. Use it if a handler calls several services, and some calls are not idempotent.
package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"flag"
	"log"
	"os/signal"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
const dsn = "root@tcp(127.0.0.1:3306)/shop?timeout=5s"

var (
	useRedis = flag.Bool("redis", false, "store the records in Redis instead of MySQL")
	noSteps  = flag.Bool("no-steps", false, "do the same work without steps, which locks the stock twice")
)

type shop struct{ db *sql.DB }

func (s shop) placeOrder(ctx context.Context, _ *primitive.MessageExt) error {
	run, _ := dedup.FromContext(ctx)
	no := run.Key.ID
	warehouse, err := dedup.Step(ctx, "check-stock", func(ctx context.Context) (string, error) {
		return call(ctx, "check-stock", no, "") // a retry gets the saved result
	})
	if err != nil {
		return err
	}
	// The stock service is not idempotent. If this call fails or is interrupted, the message becomes a dead letter.
	lock, err := dedup.StepOnce(ctx, "lock-stock", func(ctx context.Context) (string, error) {
		return call(ctx, "lock-stock", no, warehouse)
	})
	if err != nil {
		return err
	}
	_, err = dedup.StepTx(ctx, "insert-order", func(ctx context.Context, tx *sql.Tx) (int64, error) {
		return insertOrder(ctx, tx, no, lock) // the row and the step are committed together
	})
	if errors.Is(err, dedup.ErrTxUnsupported) { // with Redis a crash can repeat the insert, so add a unique index
		_, err = dedup.Step(ctx, "insert-order", func(ctx context.Context) (int64, error) {
			return insertOrder(ctx, s.db, no, lock)
		})
	}
	if err != nil {
		return err
	}
	_, err = dedup.Step(ctx, "ship", func(ctx context.Context) (string, error) {
		return call(ctx, "ship", no, dedup.StepKey(ctx, "ship")) // this service recognizes a repeat by the key
	})
	return err
}

// placeOrderWithoutSteps starts from the top at every retry.
func (s shop) placeOrderWithoutSteps(ctx context.Context, _ *primitive.MessageExt) error {
	run, _ := dedup.FromContext(ctx)
	no := run.Key.ID
	warehouse, err := call(ctx, "check-stock", no, "")
	if err != nil {
		return err
	}
	lock, err := call(ctx, "lock-stock", no, warehouse)
	if err != nil {
		return err
	}
	if _, err := insertOrder(ctx, s.db, no, lock); err != nil {
		return err
	}
	_, err = call(ctx, "ship", no, no)
	return err
}

// call simulates an RPC. It returns a new random ID each time, which the sample uses as the ID of a warehouse, a stock
// lock or a parcel.
func call(ctx context.Context, method, no, argument string) (id string, err error) {
	id = rand.Text()[:8]
	log.Printf("order %s: %s(%s) = %s", no, method, argument, id)
	return id, ctx.Err()
}

// executor is a *sql.DB or a *sql.Tx.
type executor interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

func insertOrder(ctx context.Context, db executor, no, lock string) (rows int64, err error) {
	if run, _ := dedup.FromContext(ctx); run.Attempt == 1 {
		return 0, errors.New("the first attempt fails on purpose, to show the retry")
	}
	log.Printf("order %s: insert-order(%s)", no, lock)
	result, err := db.ExecContext(ctx, "INSERT INTO placed_orders (no, stock_lock) VALUES (?, ?)", no, lock)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cfg, err := mysql.ParseDSN(dsn)
	if err != nil {
		log.Fatal("the DSN is malformed") // err can contain the password
	}
	connector, err := mysql.NewConnector(cfg)
	check(err)
	db := sql.OpenDB(mysqlstore.Connector(connector))
	db.SetMaxOpenConns(48) // one for each running handler, and a few more
	db.SetMaxIdleConns(48)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS placed_orders (no VARCHAR(64), stock_lock VARCHAR(64))")
	check(err)
	handler := shop{db}.placeOrder
	if *noSteps {
		handler = shop{db}.placeOrderWithoutSteps
	}

	l, err := listener.NewDedupConcurrentListener("billing", openStore(ctx, db), listener.Options{
		Key: key.JSON("order.no"),
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(handler)))
	check(l.Run(ctx))
}

func openStore(ctx context.Context, db *sql.DB) store.Store {
	if *useRedis {
		records, err := redisstore.New(redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379")), redisstore.Options{})
		check(err)
		return records
	}
	records, err := mysqlstore.New(db, mysqlstore.Options{})
	check(err)
	check(records.Migrate(ctx))
	return records
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

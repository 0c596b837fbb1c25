// Command reconcile stores its records in Redis and its orders in MySQL, so no transaction covers both.
// After a crash, a Verifier looks up whether the order was saved, and a reconciler finishes the orders whose
// message is never redelivered. Use it if your handler works in another system that you can query.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os/signal"
	"sync"
	"syscall"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	_ "github.com/go-sql-driver/mysql" // registers the driver
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// A real program reads the DSN from its environment or a secret file, because the DSN contains the password.
const dsn = "root@tcp(127.0.0.1:3306)/shop?timeout=5s"

// shop represents your business system, which knows whether an order was saved and can resend its message.
type shop struct {
	db       *sql.DB
	producer rocketmq.Producer
}

func (s shop) saveOrder(ctx context.Context, _ *primitive.MessageExt) error {
	run, _ := dedup.FromContext(ctx)
	_, err := s.db.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", run.Key.ID)
	return err
}

// verify reports whether a handler that was interrupted, for example by a crash, had saved its order.
func (s shop) verify(ctx context.Context, k dedup.Key) (dedup.Verdict, error) {
	var saved bool
	err := s.db.QueryRowContext(ctx, "SELECT COUNT(*) > 0 FROM orders WHERE no = ?", k.ID).Scan(&saved)
	switch {
	case err != nil:
		return dedup.Unknown, err
	case saved:
		return dedup.Happened, nil
	}
	return dedup.NotHappened, nil
}

// resend publishes the message of an unsaved order again. The tag is part of the key, so it must be the same.
func (s shop) resend(ctx context.Context, k dedup.Key) error {
	body, err := json.Marshal(map[string]any{"order": map[string]string{"no": k.ID}})
	if err != nil {
		return err
	}
	_, err = s.producer.SendSync(ctx, primitive.NewMessage(k.Topic, body).WithTag(k.Tag))
	return err
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	s := openShop(ctx)
	records, err := redisstore.New(redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379")), redisstore.Options{})
	check(err)
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
		Key:    key.JSON("order.no"),
		Policy: dedup.Policy{Verifier: s.verify},
	})
	check(err)
	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
	check(err)
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Each(s.saveOrder)))

	r, err := reconcile.New(records, reconcile.Options{Application: "billing", Verifier: s.verify, Retry: s.resend})
	check(err)
	var wg sync.WaitGroup
	wg.Go(func() {
		check(r.Run(ctx))
	})
	check(l.Run(ctx))
	wg.Wait()
	check(s.producer.Shutdown())
}

func openShop(ctx context.Context) shop {
	db, err := sql.Open("mysql", dsn)
	if err != nil {
		log.Fatal("the DSN is malformed") // err can contain the password
	}
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS orders (no VARCHAR(64) NOT NULL, KEY (no))")
	check(err)
	p, err := rocketmq.NewProducer(producer.WithNameServer(primitive.NamesrvAddr{"127.0.0.1:9876"}))
	check(err)
	check(p.Start())
	return shop{db, p}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

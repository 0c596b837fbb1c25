package docs_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/txmsg"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/reconcile"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// They are compiled and never run. The code for pools, ORMs and pgx runs in sample/recipes/orm/manual_test.go.
var _ = []any{configuredTx, idempotent, afterTx, indexed, chain, verify}

func configuredTx(ctx context.Context, cfg config.Config, l listener.Listener, saveOrder listener.TxHandler) {
	c, err := open.PushConsumer(cfg, l)
	check(err)
	for _, topic := range cfg.Topics {
		check(c.Subscribe(topic.Name, consumer.MessageSelector{}, l.Tx(saveOrder)))
	}
	check(l.Run(ctx))
}

func idempotent(bank interface {
	Charge(ctx context.Context, idempotencyKey string, order []byte) error
}) listener.Handler {
	return func(ctx context.Context, m *primitive.MessageExt) error {
		run, _ := dedup.FromContext(ctx)
		return bank.Charge(ctx, run.Key.ID, m.Body)
	}
}

func afterTx(ctx context.Context, cache *redis.Client) error {
	err := dedup.AfterTx(ctx, func(end dedup.TxEnd) {
		if end == dedup.TxRolledBack {
			return
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if err := cache.Del(ctx, "stock:7").Err(); err != nil {
			slog.Warn("the cached stock is stale until it expires", "error", err)
		}
	})
	return err
}

func indexed(ctx context.Context, tx *sql.Tx, no string) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO payments (order_no) VALUES (?)", no) // UNIQUE (order_no)
	var e *mysql.MySQLError
	if errors.As(err, &e) && e.Number == 1062 {
		return dedup.AlreadyDone(err)
	}
	return err
}

func chain(ctx context.Context, l *listener.DedupConcurrentListener, c rocketmq.PushConsumer, name producer.Option) {
	saveOrder := func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) ([]*primitive.Message, error) {
		_, err := tx.ExecContext(ctx, "INSERT INTO orders (no) VALUES (?)", m.GetKeys())
		next := primitive.NewMessage("shipments", m.Body).WithKeys([]string{m.GetKeys()})
		return []*primitive.Message{next}, err
	}
	out, err := txmsg.New(l)
	check(err)
	p, err := rocketmq.NewTransactionProducer(out,
		producer.WithNameServer(primitive.NamesrvAddr{"127.0.0.1:9876"}),
		producer.WithGroupName("billing-out"), producer.WithInstanceName("billing-out-1"))
	check(err)
	check(out.Start(ctx, p, "shipments")) // instead of p.Start()
	check(c.Subscribe("orders", consumer.MessageSelector{}, l.Tx(out.Wrap(p, saveOrder))))
}

func verify(ctx context.Context, records *redisstore.Store, charged func(ctx context.Context, order string) (bool, error)) {
	lookUp := func(ctx context.Context, k dedup.Key) (dedup.Verdict, error) {
		done, err := charged(ctx, k.ID)
		switch {
		case err != nil:
			return dedup.Unknown, err
		case done:
			return dedup.Happened, nil
		}
		return dedup.NotHappened, nil
	}
	policy := dedup.Policy{Verifier: lookUp}
	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Policy: policy})
	check(err)
	_ = l // the consumer is left out
	r, err := reconcile.New(records, reconcile.Options{Application: "billing", Verifier: lookUp})
	check(err)
	check(r.Run(ctx))
}

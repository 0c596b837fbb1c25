// Command layered plays a promotion, in which nine of ten messages are duplicates. Redis
// answers them, so that the database sees each order once. Use this when you want code to
// copy: you need openStore and newConsumer.
//
//	go run ./sample/layered -namesrv 127.0.0.1:9876 -redis 127.0.0.1:6379 -dsn 'root@tcp(127.0.0.1:3306)/orders'
//
// The line before the last tells how many of the messages reached the database. The last
// line counts the charges, without asking the store: extra charges were made twice, lost
// orders were never charged. If either is not 0, the exit code is 1.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/internal/stage"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/sample/mysql/database"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/layeredstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
)

// settings are the flags. The name of the run is that of topic and group.
type settings struct {
	stage.Run
	dsn, redis string
	orders     int
}

func main() {
	dsn := stage.DSN("dsn", "of the `database`", "MYSQL_DSN")
	address := flag.String("redis", "127.0.0.1:6379", "`host:port` of Redis")
	orders := flag.Int("orders", 200, "how many orders there are; each is sent ten times")
	stage.Main(func(ctx context.Context, r stage.Run) error { return run(ctx, settings{r, *dsn, *address, *orders}) })
}

func run(ctx context.Context, s settings) (err error) {
	records, index, closeStore, err := openStore(ctx, s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeStore()) }()
	if err := s.CreateTopics(ctx, s.Name); err != nil {
		return err
	}
	numbers := s.numbers()
	books := stage.NewLedger(numbers, nil)
	start := func() (stop func() error, err error) { return newConsumer(s, records, books) }
	send := func() error { return s.Send(ctx, numbers, s.message) }
	if err := books.RestartHalfWay(ctx, start, send); err != nil {
		return err
	}
	fmt.Printf("messages=%d reached_the_database=%d\n", len(numbers), index.claims.Load())
	return books.Conclude()
}

// openStore puts Redis in front of the database. An application that runs for days also needs
// a sweep.Loop over the index, as sample/mysql has.
func openStore(ctx context.Context, s settings) (*layeredstore.Store, *counted, func() error, error) {
	db, records, err := database.Records(ctx, s.dsn, 16)
	if err != nil {
		return nil, nil, nil, err
	}
	client := redis.NewClient(redisstore.ClientOptions(s.redis))
	index := &counted{Index: records}
	recent, err := redisstore.New(client, redisstore.Options{Prefix: "sample:", AllowEviction: true})
	if err == nil {
		err = recent.Check(ctx)
	}
	var layers *layeredstore.Store
	if err == nil {
		layers, err = layeredstore.New(index, recent, layeredstore.Options{})
	}
	if err != nil {
		return nil, nil, nil, errors.Join(err, client.Close(), db.Close())
	}
	return layers, index, func() error {
		return errors.Join(layers.Wait(ctx), client.Close(), records.Wait(ctx), db.Close())
	}, nil
}

// counted counts the claims that reach the index. All other methods are those of the store
// inside.
type counted struct {
	layeredstore.Index
	claims atomic.Int64
}

func (c *counted) Claim(ctx context.Context, claims []store.Claim) {
	c.claims.Add(int64(len(claims)))
	c.Index.Claim(ctx, claims)
}

// Unwrap lets store.As find what the store inside can do.
func (c *counted) Unwrap() store.Store { return c.Index }

// batch is how many messages the client gives to the listener at once, which
// claims them in one call. It is told to both.
const batch = 32

// newConsumer starts a consumer that charges orders, each once, until stop is called.
func newConsumer(s settings, records store.Store, books *stage.Ledger) (stop func() error, err error) {
	l, err := listener.NewDedupConcurrentListener(s.Name, records, listener.Options{
		Key:        key.Keys(),            // what makes two messages the same order
		MissingKey: key.MissingDeadLetter, // without a number nobody could tell
		BatchSize:  batch,
		Guard:      dedup.Options{Observer: books, Logger: slog.New(slog.DiscardHandler)},
	})
	if err != nil {
		return nil, err
	}
	c, err := l.NewPushConsumer(
		consumer.WithNameServer(primitive.NamesrvAddr{s.NameServer}),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithConsumeGoroutineNums(4), // of batches, of which up to 16 messages run at once
	)
	if err != nil {
		return nil, err
	}
	charge := func(_ context.Context, m *primitive.MessageExt) error { return books.Charge(m.GetKeys()) }
	if err := l.Subscribe(c, s.Name, consumer.MessageSelector{}, charge); err != nil {
		return nil, err
	}
	stop = func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		return l.Shutdown(ctx, c) // running callbacks end before the consumer leaves its group
	}
	return stop, c.Start()
}

// numbers are those of every order in turn. When 50 more orders have come, customers who
// have lost patience send theirs nine times more.
func (s settings) numbers() (numbers []string) {
	const later = 50
	for i := range s.orders + later {
		if i < s.orders {
			numbers = append(numbers, stage.Number(i))
		}
		for range 9 {
			if i >= later {
				numbers = append(numbers, stage.Number(i-later))
			}
		}
	}
	return numbers
}

func (s settings) message(no string) *primitive.Message {
	return primitive.NewMessage(s.Name, []byte(no)).WithKeys([]string{no})
}

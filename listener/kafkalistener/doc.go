// Package kafkalistener runs a Kafka consumer group's handlers once per business key. It uses the franz-go client; to
// use a different client, see package anylistener.
//
// Start with [New], subscribe a [Handler] for each topic, and call [Listener.Run]:
//
//	records, err := redisstore.New(redis.NewClient(redisstore.ClientOptions("127.0.0.1:6379")), redisstore.Options{})
//	…
//	l, err := kafkalistener.New("billing", records, kafkalistener.Options{
//		Key:         key.JSON("order.no"),     // records with the same order number are duplicates
//		Fingerprint: key.JSON("order.amount"), // the same number with a different amount is dead-lettered
//	})
//	…
//	err = l.Subscribe("orders", func(ctx context.Context, r *kgo.Record) error {
//		return charge(ctx, r.Value) // nil: done; an error: retry
//	})
//	…
//	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
//	defer stop()
//	err = l.Run(ctx, kgo.SeedBrokers("127.0.0.1:9092")) // after a signal, running handlers finish first
//
// Package redis is github.com/redis/go-redis/v9, and kgo is github.com/twmb/franz-go/pkg/kgo. All processes of the
// consumer group must share the store.
//
// The listener creates the Kafka client and commits the offsets. Create the subscribed topics yourself; Run waits for
// them. To consume in the background, call [Listener.Start] and [Listener.Close] instead of Run.
//
// # Duplicates and failures
//
// Records with the same business key are duplicates, even across partitions. A Kafka record's key often identifies a
// customer rather than an order, so choose Options.Key carefully. Duplicates of a key that is done are skipped. If a
// handler fails, panics or crashes, the record is retried.
//
// Up to Options.Parallel handlers run concurrently. An offset is committed only after all earlier records have
// finished, so no record is lost, whatever order they finish in. At a clean stop or a rebalance, the commit also lists
// the finished records after its offset, which are not delivered again. After a crash they are redelivered, and skipped
// as duplicates. A successful record counts as finished only once the store has recorded it, however long that takes.
//
// Depending on the [Order], a failed record is either retried before the records that must follow it, or moved
// to a retry topic. Once Options.Retries is exhausted, or immediately after a [dedup.Permanent] error, it goes to the
// dead-letter topic (billing-dead in this example).
//
// # Transactions
//
// A handler runs again if its process dies after doing the work but before the store records it. To prevent that for
// database changes, keep the deduplication records in the same database, using package store/mysqlstore, store/pgstore
// or store/sqlitestore. [Listener.SubscribeTx] then commits your changes together with the key's record:
//
//	err = l.SubscribeTx("orders", func(ctx context.Context, tx *sql.Tx, r *kgo.Record) error {
//		_, err := tx.ExecContext(ctx, "INSERT INTO orders (body) VALUES (?)", r.Value)
//		return err // The listener commits or rolls back.
//	})
//
// [Transform] needs no store: it consumes and produces records within Kafka's own transactions.
//
// # With RocketMQ
//
// If a RocketMQ consumer of the same group and topic uses the same store and has no tag in its keys, an order that
// arrives through both brokers is processed only once.
package kafkalistener

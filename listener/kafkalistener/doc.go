// Package kafkalistener makes the handlers of a Kafka consumer group run once per business
// key. Use this when you consume from Kafka with Go; the client is franz-go.
//
// Start with [New], subscribe a [Handler] for each topic, and call [Listener.Run]:
//
//	l, err := kafkalistener.New("billing", records, kafkalistener.Options{Key: key.JSON("order.no")})
//	…
//	err = l.Subscribe("orders", charge)
//	…
//	err = l.Run(ctx, kgo.SeedBrokers("127.0.0.1:9092")) // until ctx ends
//
// To consume in the background, call [Listener.Start] and [Listener.Close] instead of Run.
//
// Records with the same business key (idempotency key) are duplicates, also in other partitions.
// A duplicate of a finished record is skipped. A handler that fails, panics or crashes runs again.
//
// Up to Options.Parallel handlers run at once. An offset is committed only when all records
// before it are finished, so none is lost whatever ends first. After a crash or a rebalance
// Kafka delivers the records behind the committed offset again; those that were finished are
// skipped. A success is finished only when the store has recorded it, however long that takes.
//
// What happens with a record that fails depends on the [Order]: either it is tried again
// before the next record with its Kafka key, or it moves to a retry topic.
//
// [Transform] needs no store: it reads records and publishes others in Kafka's own transactions.
//
// [Listener.SubscribeTx] commits your changes in a database together with the record of the
// key, as package listener does for RocketMQ. The stores, policies and key functions are the
// same. If a RocketMQ consumer of the same group uses the same store, an order that comes
// through both brokers runs once.
package kafkalistener

// Package listener makes the callbacks of a RocketMQ push consumer run once per
// business key. Use this when you consume with rocketmq-client-go/v2; for other
// consumers package dedup has the engine alone.
//
// Start with [NewDedupConcurrentListener], then wrap an existing callback with
// [DedupConcurrentListener.Wrap] or write a [Handler] per message and use
// [DedupConcurrentListener.Each]:
//
//	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
//		Topics: []listener.Topic{{
//			Name: "orders", Key: key.JSON("order.no"), MissingKey: key.MissingDeadLetter,
//		}},
//	})
//	…
//	c, err := l.NewPushConsumer(consumer.WithNameServer(nameServers))
//	…
//	err = l.Subscribe(c, "orders", consumer.MessageSelector{}, charge)
//	…
//	err = c.Start()
//
// Messages with the same business key are duplicates. Order A-1 with the tag created
// and order A-1 with the tag paid are two pieces of work, unless [Topic].KeyWithoutTag
// is set. Without a business key only the broker's redeliveries are recognised, not an
// order that the producer sends again; see Options.MissingKey.
//
// A duplicate of a finished message is acknowledged without a call. A duplicate of a
// running message comes again when the lease of the running one is over. A callback that
// fails, panics or crashes runs again.
//
// While the store is down, messages wait up to 100 s, or as long as the consumer's
// timeout allows, and use up no retry. A success waits as long for its record. Only if the
// store has not taken it by then is the message acknowledged first and recorded later.
//
// If the records are in the database of your business data, [DedupConcurrentListener.Tx]
// commits both together. Package txmsg publishes messages if that transaction commits, and
// only then.
//
// Test your handler with package listener/listenertest: it sends duplicates and crashes
// the consumer at every point.
//
// A callback that failed half way runs again from the start. Orderly and broadcasting
// consumers are not supported.
package listener

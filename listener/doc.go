// Package listener makes the handlers of a RocketMQ push consumer run once per business key. Use this when you
// consume with rocketmq-client-go/v2; for other clients, use package anylistener.
//
// Start with [NewDedupConcurrentListener]. A whole consumer, with errors left out:
//
//	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
//	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
//	err = c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge))
//	err = l.Run(ctx)
//
// Here records is a store, such as one from redisstore.New, and charge is a [Handler]. The listener has one method for
// each kind of function that you can subscribe with:
//
//   - [DedupConcurrentListener.Each] takes a handler for one message.
//   - [DedupConcurrentListener.Wrap] takes the callback that you have today.
//   - [DedupConcurrentListener.Tx] takes a handler whose database changes are committed together with the record.
//   - [DedupConcurrentListener.TxBatch] does the same for a batch.
//
// Run blocks. An existing service keeps its client options and its calls of c.Start and c.Shutdown. Only if a framework
// makes and starts the consumer do you need [DedupConcurrentListener.ConsumerOptions] and
// [DedupConcurrentListener.Attach].
//
// If messages must run in the order of their queue, use [NewDedupOrderlyListener] in the same way.
//
// Messages with the same topic, tag and business key are duplicates. Order A-1 with the tag created
// and order A-1 with the tag paid are two pieces of work, unless [Options].KeyWithoutTag
// is set. Without a business key only the broker's redeliveries are recognised, not an
// order that the producer sends again; see Options.MissingKey.
//
// A duplicate of a finished message is acknowledged without a call. A duplicate of a
// running message comes again when the lease of the running one is over. A handler that
// fails, panics or crashes runs again.
//
// While the store is down, messages wait up to 100 s, or as long as the consumer's
// timeout allows, and use up no retry. After a handler has succeeded, the listener tries equally long to record that.
// Only if the store has not taken it by then is the message acknowledged first and recorded later.
//
// Package txmsg publishes messages if the transaction of a handler commits, and only then.
//
// Test your handler with package listener/listenertest: it sends duplicates and crashes
// the consumer at every point.
//
// A handler that failed half way runs again, but skips each [dedup.Step] that has returned.
// Broadcasting consumers are not supported.
package listener

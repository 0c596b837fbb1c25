// Package listener makes the handlers of a RocketMQ push consumer run once per business key. Use this when you consume
// with rocketmq-client-go/v2. For RocketMQ's gRPC protocol, use package grpclistener.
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
// Run blocks. An existing service can keep its client options and its calls of c.Start and c.Shutdown.
//
// If messages must run in the order of their queue, use [NewDedupOrderlyListener] in the same way. If a framework
// creates the consumer, see [DedupConcurrentListener.Attach]. Broadcasting consumers are not supported.
//
// # Duplicates and failures
//
// Messages with the same topic, tag and business key are duplicates. Order A-1 with the tag created and order A-1 with
// the tag paid are two pieces of work, unless [Options].KeyWithoutTag is set. Without a business key only the broker's
// redeliveries are recognized, not an order that the producer sends again. If you set a key, a message
// that lacks it does not run; see Options.MissingKey.
//
// A duplicate of a done key is acknowledged without a run. A duplicate of a running key comes again when the lease is
// over. A handler that fails, panics or crashes runs again, but skips each [dedup.Step] that has returned.
//
// While the store is down, messages wait up to 100 s, or as long as the consumer's
// timeout allows, and use up no retry. After a handler has succeeded, the listener tries equally long to record that.
// Only if the store has not taken it by then is the message acknowledged first and recorded later.
//
// # Related packages
//
// Package listenertest tests your handler with duplicates and crashes. Package txmsg publishes messages if a handler's
// transaction commits, and only then.
package listener

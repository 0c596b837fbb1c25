// Package listener makes the handlers of a RocketMQ push consumer run once per business key. Use this when you
// consume with rocketmq-client-go/v2; for other clients, use package anylistener.
//
// Start with [NewDedupConcurrentListener]. A whole consumer, with errors left out:
//
//	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
//	c, err := rocketmq.NewPushConsumer(l.ConsumerOptions(nameServers)...)
//	err = l.Subscribe(c, "orders", consumer.MessageSelector{}, charge)
//	err = l.Run(ctx, c)
//
// In an existing consumer, wrap your callback with [DedupConcurrentListener.Wrap] instead of calling Subscribe.
// Run blocks. To consume in the background, call [DedupConcurrentListener.Start] and [DedupConcurrentListener.Close].
//
// If messages must run in the order of their queue, use [NewDedupOrderlyListener] in the same way.
//
// Messages with the same business key are duplicates. Order A-1 with the tag created
// and order A-1 with the tag paid are two pieces of work, unless [Options].KeyWithoutTag
// is set. Without a business key only the broker's redeliveries are recognised, not an
// order that the producer sends again; see Options.MissingKey.
//
// A duplicate of a finished message is acknowledged without a call. A duplicate of a
// running message comes again when the lease of the running one is over. A handler that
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
// A handler that failed half way runs again, but skips each [dedup.Step] that has returned.
// Broadcasting consumers are not supported.
package listener

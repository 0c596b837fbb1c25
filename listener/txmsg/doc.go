// Package txmsg publishes RocketMQ messages if and only if a handler's database transaction commits. It implements the
// outbox pattern with RocketMQ's transactional messages. Use it to split long work into stages with short transactions:
// each stage saves its part of the work and sends a message to the next stage's topic.
//
// In an HTTP handler, or wherever there is no listener, use [Requests]. In a consumer, pass a [Publisher] to
// the transactional producer as its listener:
//
//	out, err := txmsg.New(l)
//	…
//	p, err := rocketmq.NewTransactionProducer(out, producer.WithGroupName("orders-out"), …)
//	…
//	err = out.Start(ctx, p, "shipments")
//	…
//	err = c.Subscribe("orders", selector, l.Tx(out.Wrap(p, book)))
//
// Use the same producer group in all processes of the consumer group, and nowhere else: if a sender dies, the
// broker checks with another member of the producer group. Give each producer its own instance name.
//
// A message can be published twice. Set a business key on the messages that the handler returns, and deduplicate
// in the next stage too. A message is lost only if the broker loses it, or if the broker misses the commit and
//
//   - the database or all members of the group are down until the broker stops checking, after about 25 hours on
//     RocketMQ 5, or after its fileReservedTime. A broker that ignores our count of checks stops after 7 minutes;
//   - or the record is lost or has expired before the broker checks.
package txmsg

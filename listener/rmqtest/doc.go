// Package rmqtest provides an in-process RocketMQ name server and broker. Use it to run rocketmq-client-go/v2 consumers
// and producers in a test or demo, without a JVM, a container or a network.
//
//	b := rmqtest.Start(t, rmqtest.Options{})
//	err := b.Produce("orders", primitive.NewMessage("orders", body).WithKeys([]string{"A-1"}))
//	c, err := consumer.NewPushConsumer(
//		consumer.WithNameServer(primitive.NamesrvAddr{b.NameServer()}), …)
//	…
//	err = c.Start()
//
// The topic must exist before a consumer starts. Create it with [Broker.Produce] or [Broker.CreateTopic].
//
// Use [Start] in tests and [New] in programs. The [Broker] listens on the loopback interface only. Give every consumer
// and producer its own instance name. To run the broker as a separate process, use "dedupctl dev-broker".
//
// It emulates these features of broker 5.3.3: topics with multiple queues, created through the admin API or by the
// first message; single, batch, one-way and version 2 sends; long polling with a tag filter; offsets; rebalancing when
// members join and leave; queue locks for orderly consumers; sending messages back with delay levels, retry topics and
// dead-letter queues; delayed messages; and transactions with check-back. Message IDs and properties match the real
// broker's. Contract tests compare the two brokers using the Go and Java clients.
//
// # Faults
//
// These methods simulate failures, so that you can test how your consumer or producer handles them:
//
//   - [Broker.DuplicateDeliveries] stores some messages twice, as if the producer had resent them.
//   - [Broker.DropReplies] and [Broker.DelayReplies] process a request, but lose or delay its response.
//   - [Broker.RejectRequests] responds with an error. [Broker.RejectSendBack] does so for the messages that a consumer
//     sends back.
//   - [Broker.ClearFaults] ends all of the above.
//   - [Broker.CutConnections] disconnects clients.
//   - [Broker.ForgetOffsets] loses a group's committed offsets, so that its next consumer starts as in a new group.
//
// # Intentional differences
//
//   - Delays are 1000 times shorter than RocketMQ's, unless overridden in [Options].
//   - A retry topic is created when a client asks for its route, so that the first
//     retry of a new group is not 40 s late.
//   - An automatically created topic has [Options.Queues] queues, regardless of how many the producer requests.
//   - Delayed messages are delivered exactly when they are due; the real broker checks
//     every 100 ms.
//   - A transaction check-back only counts if one of the group's producers is connected.
//   - Offsets can be committed for a group that no consumer has joined yet.
//   - Nothing can be sent to TBW102, whose route new topics inherit.
//   - A waiting pull returns on any new message in its queue, even one that its tag filter drops; the real broker keeps
//     it waiting.
//   - A commit ends the check-backs immediately. The real broker records it up to three seconds later, and may check
//     back meanwhile.
//   - A query about a consumer returns only the subscriptions from its last heartbeat. The real broker queries the
//     consumer itself.
//   - Nothing is written to disk and no credentials are checked. Frames with binary
//     headers are not supported; clients send them only if configured to.
//
// SQL filters are rejected, as they are by a real broker with default settings. Pop consumption, message queries,
// offset resets and request-reply are not supported; like all unknown requests, they get response code 3.
//
// # Memory
//
// The broker stores up to 256 MiB, and then drops the oldest messages whether or not they were consumed. Messages
// waiting for a delay or for their transaction to end do not count toward this limit. The last 65,536 deliveries are
// recorded.
package rmqtest

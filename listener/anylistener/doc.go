// Package anylistener adds deduplication to a consumer that keeps its own client, such as Sarama or a RabbitMQ client.
// It imports no client.
//
// Create a [Listener] with [New], run your receiving loop in [Listener.Run], and pass each message to
// [Listener.Handle]. Acknowledge the message if Handle returns nil, and otherwise stop:
//
//	err := l.Handle(ctx, anylistener.Message{Topic: m.Topic, Body: m.Value}, func(ctx context.Context) error {
//		return charge(ctx, m)
//	})
//
// Handle skips duplicates, retries a handler that fails, and in the end gives the message to [Options].DeadLetter.
// All of that happens inside the call, so the messages behind it wait.
//
// Offsets remain the business of your client. This package cannot notice that the client commits too early or skips
// messages. docs/clients.md has a recipe for each client, with the settings that matter.
//
// Handle fits Kafka. If your broker acknowledges each message and redelivers by itself, as RabbitMQ, JetStream and the
// gRPC client of RocketMQ 5 do, set [Options].OneTry and call [Listener.Try] instead; see docs/redelivery.md.
package anylistener

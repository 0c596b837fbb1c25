// Package rocketmqdedup gives an overview of this module and contains no code. The module makes message consumers
// idempotent: a handler runs once for each business key, such as an order number, even when brokers and producers send
// duplicates. A record in a store tracks whether a key is running or done, by default for 24 hours. Each consumer
// group, topic and RocketMQ tag has its own keys.
//
// # A consumer
//
// You choose three things: a store for the records, a key, and the listener for your broker. Here is a complete
// RocketMQ consumer, without error handling:
//
//	records, err := redisstore.New(redis.NewClient(&redis.Options{Addr: "127.0.0.1:6379"}), redisstore.Options{})
//	l, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{Key: key.JSON("order.no")})
//	c, err := l.NewPushConsumer(consumer.WithNameServer([]string{"127.0.0.1:9876"}))
//	err = c.Subscribe("orders", consumer.MessageSelector{}, l.Each(charge))
//	err = l.Run(ctx)
//
// Package redis is github.com/redis/go-redis/v9; consumer and primitive belong to
// github.com/apache/rocketmq-client-go/v2. The topic must exist. On RocketMQ a new group starts with the next
// new message, unless the broker still retains the topic's first message. On Kafka it starts with the oldest message.
//
// The handler returns nil when its work is done, an error to have the message retried, or dedup.Permanent(err) to send
// it to the dead-letter queue:
//
//	func charge(ctx context.Context, m *primitive.MessageExt) error
//
// # Where to start
//
// There is one listener per client library. Paths are relative to this module, and a star marks a separate module.
//
//	listener                    RocketMQ with rocketmq-client-go/v2, also for an existing consumer
//	listener/grpclistener *     RocketMQ 5 over gRPC
//	listener/kafkalistener *    Kafka with franz-go
//	listener/anylistener        Kafka with any other client, such as Sarama or kafka-go
//
// Package dedup/key extracts the business key from a message. Then choose a store:
//
//	store/redisstore            the usual choice for several machines
//	store/mysqlstore            MySQL and MariaDB
//	store/pgstore               PostgreSQL; for a pgxpool, store/pgstore/pgxstore *
//	store/sqlitestore           one machine, no server
//	store/memstore              tests
//
// # If the process crashes in a handler
//
// If the process crashes after the work but before it is recorded, the handler runs again. If the work is in your SQL
// database, keep the records there too, and subscribe with Tx (on Kafka, SubscribeTx): your rows and the record are
// then committed together. Otherwise pass the business key to the service that you call, and use dedup.Step to skip the
// parts of a handler that already finished.
//
// # Other packages
//
//	dedup                       errors and steps for handlers; Guard.Do for work that is not a message
//	listener/listenertest       tests your handler with duplicates and crashes
//	listener/rmqadmin           creates RocketMQ topics
//	listener/txmsg              publishes RocketMQ messages if a handler's transaction commits
//	config, config/open         create the store and the listener from a YAML file; for Kafka, config/openkafka *
//	metrics/prommetrics *       metrics for Prometheus; for OpenTelemetry, metrics/otelmetrics *
//	store/layeredstore          puts Redis and a Bloom filter in front of a database
//	store/reconcile             queries your service about keys left unfinished by a crash
//	cmd/dedupctl *              shows and replays orders; package admin finds and changes them from Go
//
// CHANGELOG.md says what is stable, under "Compatibility".
package rocketmqdedup

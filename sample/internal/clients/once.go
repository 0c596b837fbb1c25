// Package clients has consumers for clients that have no listener in this library: Sarama and
// kafka-go for Kafka, and the gRPC client of RocketMQ 5. Use this when you consume with one of them:
// copy its file and once.go.
package clients

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// once runs work unless the order was already processed, and retries until it succeeds or ctx ends. Commit the Kafka
// offset when once returns nil.
func once(ctx context.Context, guard *dedup.Guard, order string, work func(context.Context) error) error {
	key := store.Key{Application: "billing", Topic: "orders", ID: order}
	for {
		outcome, _ := guard.Do(ctx, key, dedup.Policy{}, work) // the guard has logged the error
		if outcome.Finished() {
			return nil
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

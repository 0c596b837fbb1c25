package clients

import (
	"context"

	"github.com/segmentio/kafka-go"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// ConsumeKafkaGo charges each order once until ctx ends. The reader needs a GroupID.
func ConsumeKafkaGo(
	ctx context.Context, r *kafka.Reader, guard *dedup.Guard, charge func(context.Context, kafka.Message) error,
) error {
	for {
		m, err := r.FetchMessage(ctx)
		if err != nil {
			return err
		}
		work := func(ctx context.Context) error { return charge(ctx, m) }
		if err := once(ctx, guard, string(m.Key), work); err != nil {
			return err
		}
		if err := r.CommitMessages(ctx, m); err != nil {
			return err
		}
	}
}

package clients

import (
	"context"

	"github.com/IBM/sarama"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// SaramaHandler charges each order once. Pass it to Consume of a sarama.ConsumerGroup, and call Consume again
// whenever it returns, as it does at every rebalance. Sarama calls ConsumeClaim in a separate goroutine for each
// partition.
type SaramaHandler struct {
	Guard  *dedup.Guard
	Charge func(context.Context, *sarama.ConsumerMessage) error
}

// Setup does nothing.
func (h SaramaHandler) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup does nothing.
func (h SaramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim charges the orders of one partition.
func (h SaramaHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		work := func(ctx context.Context) error { return h.Charge(ctx, m) }
		if err := once(s.Context(), h.Guard, string(m.Key), work); err != nil {
			return nil // the partition goes to another consumer
		}
		s.MarkMessage(m, "")
	}
	return nil
}

package clients

import (
	"context"
	"fmt"

	"github.com/IBM/sarama"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
)

// SaramaHandler charges each order once. Pass it to Consume of a sarama.ConsumerGroup, and call Consume again
// whenever it returns, as it does at every rebalance.
type SaramaHandler struct {
	Listener *anylistener.Listener
	Charge   func(context.Context, *sarama.ConsumerMessage) error
}

// Setup does nothing.
func (SaramaHandler) Setup(sarama.ConsumerGroupSession) error { return nil }

// Cleanup does nothing.
func (SaramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim charges the orders of one partition.
func (h SaramaHandler) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for r := range claim.Messages() {
		m := anylistener.Message{Topic: r.Topic, Key: string(r.Key), Body: r.Value, Headers: map[string]string{}}
		m.ID = fmt.Sprintf("%d@%d@%d", r.Partition, r.Offset, r.Timestamp.UnixMilli())
		for _, header := range r.Headers {
			m.Headers[string(header.Key)] = string(header.Value)
		}
		err := h.Listener.Handle(s.Context(), m, func(ctx context.Context) error { return h.Charge(ctx, r) })
		if err != nil {
			return nil // The session is ending. The next owner of the partition gets this record.
		}
		s.MarkMessage(r, "")
	}
	return nil
}

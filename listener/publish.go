package listener

import (
	"context"

	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// publish sends m with Options.Producer. The first message to a topic goes alone: the client learns the
// queues of a topic before the addresses of their brokers, and a send in between fails.
func (l *DedupConcurrentListener) publish(ctx context.Context, m *primitive.Message) error {
	own := make(chan struct{})
	defer close(own)
	if first, later := l.firstSends.LoadOrStore(m.Topic, own); later {
		select {
		case <-first.(chan struct{}):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	_, err := l.options.Producer.SendSync(ctx, m)
	return err
}

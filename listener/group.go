package listener

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// ErrGroup is wrapped when the consumer has another group or namespace than the listener.
// Give both the same. Until then messages are deferred: the records of the other group
// could make the listener skip a message that never ran.
var ErrGroup = errors.New("listener: delivered for another consumer group")

// ownGroup is nil if the client delivers for the group of l, as far as it tells.
func (l *DedupConcurrentListener) ownGroup(ctx context.Context) error {
	c, ok := primitive.GetConsumerCtx(ctx)
	if !ok || c == nil || c.ConsumerGroup == "" || c.ConsumerGroup == rmq.InNamespace(l.options.Namespace, l.group) {
		return nil
	}
	if namespace, ok := strings.CutSuffix("%"+c.ConsumerGroup, "%"+l.group); ok {
		return fmt.Errorf("%w: %q is in the namespace %q, and Options.Namespace is %q: set Options.Namespace to "+
			"the consumer's WithNamespace", ErrGroup, c.ConsumerGroup, strings.TrimPrefix(namespace, "%"),
			l.options.Namespace)
	}
	return fmt.Errorf("%w: %q, not %q: give the listener the group of its push consumer, and each group its own listener",
		ErrGroup, c.ConsumerGroup, l.group)
}

// rejectAll defers all of a batch, and says so once for each topic.
func (l *DedupConcurrentListener) rejectAll(ctx context.Context, items []*item, err error) {
	for _, it := range items {
		if it.result.Outcome == 0 {
			l.once.fail(l.log, err, it, l.group)
			l.reject(ctx, it, err)
		}
	}
}

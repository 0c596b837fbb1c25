package listener

import (
	"context"
	"slices"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// deadLetter is the delay level that sends a message straight to the
// dead-letter queue.
const deadLetter = -1

// answer returns the single ConsumeResult that the client takes for a whole batch. If any message needs a retry, all
// are redelivered, and the done ones are then skipped. The batch is dead-lettered only if all its messages are dead.
func (l *DedupConcurrentListener) answer(ctx context.Context, items []*item) consumer.ConsumeResult {
	if len(items) > 1 {
		l.split(ctx, items)
	}
	if allFinished(items) {
		return consumer.ConsumeSuccess
	}
	open := slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return it.Finished() && !it.Result.Unrecorded })
	if orderly, ok := primitive.GetOrderlyCtx(ctx); ok && orderly != nil {
		l.core.Log.Error("dedup: "+errOrderlyConsumer.Error(), "consumerGroup", l.group)
		var msgs []*primitive.MessageExt
		for _, it := range items {
			msgs = append(msgs, it.Source)
		}
		return suspend(orderly, msgs, firstPause)
	}
	for _, it := range items {
		rmq.SetOrigin(it.Source)
	}
	if c, ok := primitive.GetConcurrentlyCtx(ctx); ok && c != nil {
		if level := l.level(items, open); level != 0 {
			c.DelayLevelWhenNextConsume = level
		}
	}
	return consumer.ConsumeRetryLater
}

// level returns the delay level for retrying a batch; open lists the messages that are not recorded as done. The
// delay outlasts other consumers' leases on their keys. It returns deadLetter if all messages are dead, and 0 (the
// broker or the handler chooses) if all open ones have failed.
func (l *DedupConcurrentListener) level(items, open []*item) int {
	if !slices.ContainsFunc(items, func(it *item) bool { return it.Finished() || !it.Result.Dead() }) {
		return deadLetter
	}
	deferred := func(it *item) bool { return it.Result.Outcome != dedup.Failed }
	if !slices.ContainsFunc(open, deferred) {
		return 0
	}
	table, longest := levels(l.options.DelayLevels), 0
	for _, it := range open {
		longest = table.longer(longest, table.forBusy(it.Result.RetryAfter, it.Source.ReconsumeTimes))
	}
	return longest
}

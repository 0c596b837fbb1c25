package listener

import (
	"context"
	"slices"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// answer returns the single ConsumeResult that the client takes for a whole batch. If any message needs a retry, all
// are redelivered, and the done ones are then skipped. The batch is dead-lettered only if all its messages are dead.
func (l *DedupConcurrentListener) answer(ctx context.Context, r route, items []*item) consumer.ConsumeResult {
	if allFinished(items) {
		return consumer.ConsumeSuccess
	}
	if orderly, ok := primitive.GetOrderlyCtx(ctx); ok && orderly != nil {
		l.core.Log.Error("dedup: "+push.ErrOrderlyConsumer.Error(), "consumerGroup", l.group)
		var msgs []*primitive.MessageExt
		for _, it := range items {
			msgs = append(msgs, it.Source)
		}
		return push.Suspend(orderly, msgs, firstPause)
	}
	for _, it := range items {
		rmq.SetOrigin(it.Source)
	}
	if c, ok := primitive.GetConcurrentlyCtx(ctx); ok && c != nil && !r.regrouped {
		c.DelayLevelWhenNextConsume = l.level(ctx, items, openItems(items))
	}
	return consumer.ConsumeRetryLater
}

// level returns the delay level for retrying a batch; open lists the messages that are not recorded as done. The delay
// outlasts other consumers' leases on their keys. It is at least as long as [dedup.RetryAfter] has asked for. level
// returns push.DeadLetterLevel if all messages are dead. It returns the level that the handler has set if all open
// messages have failed and none has asked for a delay.
func (l *DedupConcurrentListener) level(ctx context.Context, items, open []*item) int {
	if !slices.ContainsFunc(items, func(it *item) bool { return it.Finished() || it.Result.Outcome != dedup.Dead }) {
		return push.DeadLetterLevel
	}
	deferred := func(it *item) bool { return !it.Result.HandlerFailed }
	chosen := push.HandlersLevel(ctx)
	if !slices.ContainsFunc(open, deferred) && (chosen < 0 || !slices.ContainsFunc(open, isDelayed)) {
		return chosen
	}
	table := levels(l.options.DelayLevels)
	longest := min(max(chosen, 0), len(table))
	for _, it := range open {
		longest = table.longer(longest, table.forRetry(&it.Result, it.Source.ReconsumeTimes))
	}
	return longest
}

// openItems returns the messages that are not recorded as done.
func openItems(items []*item) []*item {
	return slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return it.Finished() && !it.Result.Unrecorded })
}

// isDelayed reports whether the message must wait because of [dedup.RetryAfter].
func isDelayed(it *item) bool { return core.RequestedDelay(&it.Result) > 0 }

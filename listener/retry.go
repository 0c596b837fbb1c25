package listener

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// retryUnfinished ensures that each unfinished message in a batch is retried or dead-lettered, and returns
// the result for the client. Call it after rescueAll. The functions in retryplan.go make the decisions.
func (l *DedupConcurrentListener) retryUnfinished(ctx context.Context, r route, items []*item) consumer.ConsumeResult {
	plan := l.sendBackAlone(ctx, r, items)
	l.markDead(ctx, items, plan.dead)
	l.publishRetries(ctx, r, items, plan)
	return l.batchResult(ctx, r, items, plan.level)
}

// rescueAll carries out planRescue's decision for each message. A message whose wait ends in the grace period before a
// takeover waits again and longer, so that it eventually outlasts that period. The result is that of process.
func (l *DedupConcurrentListener) rescueAll(ctx context.Context, r route, items []*item) bool {
	for r.err == nil && len(items) > 0 { // Another group's messages must not reach our retry topic.
		items = l.rescue(ctx, r, items)
		if slices.ContainsFunc(items, func(it *item) bool { return it.Result.Attempt > 0 }) {
			sleep.For(ctx, retry.FailureDelay) // The handler or the Verifier may just have failed.
		}
		if !l.process(ctx, r, items) {
			return false
		}
		items = slices.DeleteFunc(items, func(it *item) bool {
			return ctx.Err() != nil || !errors.Is(it.Result.Err, retry.ErrGracePeriod)
		})
	}
	return true
}

// rescue sends the messages that planRescue wants sent, and returns those that must be processed again here.
func (l *DedupConcurrentListener) rescue(ctx context.Context, r route, items []*item) (waiting []*item) {
	b := l.stateOf(ctx, r, items)
	for i, it := range items {
		m := b.messages[i]
		m.failedInOutage = b.isLast(m) && l.core.FailedInOutage(l.handlerContext, it) // This may query the store.
		plan := planRescue(b, m)
		switch plan.action {
		case resend:
			it.Moved = l.sender.SendRetry(ctx, it.Source, plan.level, m.retries)
		case republish:
			it.Moved = l.sender.Republish(ctx, it.Source, plan.level)
		case sendNothing:
		}
		if plan.runHere && !it.Moved {
			it.Delivery.MaxWait += l.options.lastWait(it.Delivery.Policy.Lease)
			waiting = append(waiting, it)
		}
	}
	return waiting
}

// sendBackAlone sends the messages back that planRetry takes out of their batch, and returns the final plan.
func (l *DedupConcurrentListener) sendBackAlone(ctx context.Context, r route, items []*item) retryPlan {
	b := l.stateOf(ctx, r, items)
	for plan := planRetry(b); len(plan.alone) > 0; plan = planRetry(b) {
		for _, request := range plan.alone {
			it, m := items[request.index], &b.messages[request.index]
			sent := l.sendAlone(ctx, r, push.Retry{Message: it.Source, Level: request.level})
			it.Moved, m.moved, m.triedAlone = sent.Sent, sent.Sent, true
			if sent.Dead {
				m.result.Outcome = dedup.Dead
			}
		}
	}
	b.draining = l.draining(items) // Shutdown may have canceled the handlers during the sends.
	return planRetry(b)
}

func (l *DedupConcurrentListener) sendAlone(ctx context.Context, r route, m push.Retry) push.Retry {
	if r.retrier != nil {
		r.retrier.SendAlone(ctx, &m)
	} else {
		m.Sent = l.sender.SendBack(ctx, m.Message, m.Level)
	}
	return m
}

// publishRetries sends the unfinished messages back in place of the client, unless the [push.Retrier] leaves them to
// it. After shutdown has interrupted the batch, or a rebalance has moved its queue, another member gets the originals.
func (l *DedupConcurrentListener) publishRetries(ctx context.Context, r route, items []*item, plan retryPlan) {
	abandoned := func() bool { return l.draining(items) || r.isAbandoned() }
	if r.retrier == nil || allFinished(items) || abandoned() {
		return
	}
	batch := make([]push.Retry, len(items))
	for i, it := range items {
		batch[i] = push.Retry{
			Message: it.Source, Level: plan.level, Finished: it.Finished(), InFlight: isInFlightDuplicate(it.Result),
		}
	}
	r.retrier.SendBatch(ctx, batch, abandoned)
	var dead []int
	for i, it := range items {
		it.Moved = it.Moved || batch[i].Sent
		if batch[i].Dead && !slices.Contains(plan.dead, i) {
			dead = append(dead, i)
		}
	}
	l.markDead(ctx, items, dead)
}

// isInFlightDuplicate reports whether a message did not run because another one with its key is running.
func isInFlightDuplicate(r dedup.Result) bool {
	return r.Outcome == dedup.Deferred && errors.Is(r.Err, dedup.ErrBusy) && !errors.Is(r.Err, retry.ErrGracePeriod) &&
		!r.Unrecorded
}

// stateOf collects the input of planRescue and planRetry.
func (l *DedupConcurrentListener) stateOf(ctx context.Context, r route, items []*item) batchState {
	messages := make([]messageState, len(items))
	for i, it := range items {
		messages[i] = messageState{
			result: it.Result, deliveryErr: it.Delivery.Err, retries: it.Source.ReconsumeTimes,
			republished: push.TimesRepublished(it.Source), direct: isDirect(it.Source), moved: it.Moved,
		}
	}
	_, fromClient := primitive.GetConcurrentlyCtx(ctx)
	return batchState{
		messages: messages, delays: l.options.DelayLevels, maxRetries: l.options.MaxReconsumeTimes,
		handlerLevel: push.HandlersLevel(ctx), mayMove: fromClient, regrouped: r.regrouped, otherGroup: r.err != nil,
		draining: l.draining(items),
	}
}

// markDead reports and records the messages with the given indexes as dead letters.
func (l *DedupConcurrentListener) markDead(ctx context.Context, items []*item, dead []int) {
	var marking sync.WaitGroup
	defer marking.Wait()
	for _, i := range dead {
		it := items[i]
		it.Report(true)
		d := l.core.Rules.DeadDelivery(it)
		d.Message = rmq.StoredNumber(it.Source)
		marking.Go(func() { l.core.Guard.MarkDead(ctx, d, it.Result) })
	}
}

// batchResult returns the single ConsumeResult that the client expects for a whole batch. If any message is still
// unfinished, all are redelivered with the given delay level, and the done ones are then skipped.
func (l *DedupConcurrentListener) batchResult(
	ctx context.Context, r route, items []*item, level int,
) consumer.ConsumeResult {
	if allFinished(items) {
		return consumer.ConsumeSuccess
	}
	if orderly, ok := primitive.GetOrderlyCtx(ctx); ok && orderly != nil {
		l.core.Log.Error("dedup: "+push.ErrOrderlyConsumer.Error(), "consumerGroup", l.group)
		var msgs []*primitive.MessageExt
		for _, it := range items {
			msgs = append(msgs, it.Source)
		}
		return push.Suspend(orderly, msgs, firstDelay)
	}
	for _, it := range items {
		rmq.SetOrigin(it.Source)
	}
	if c, ok := primitive.GetConcurrentlyCtx(ctx); ok && c != nil && !r.regrouped {
		c.DelayLevelWhenNextConsume = level
	}
	return consumer.ConsumeRetryLater
}

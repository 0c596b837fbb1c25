package listener

import (
	"context"
	"errors"
	"slices"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// rescueLastDeliveries keeps a message out of the dead-letter queue if its last retry met a busy key or a store
// outage. It republishes the message with fresh retries, or else waits a while to run it here. A message
// that [dedup.RetryAfter] has delayed never runs here.
//
// A message without a handler is republished on any delivery, and keeps its retry count. That separates it from its
// batch, so the client of this or another member can choose its callback. The same happens if a deadline of middleware
// has ended a message's wait, because a store outage would otherwise use up its retries within minutes.
func (l *DedupConcurrentListener) rescueLastDeliveries(ctx context.Context, r route, items []*item) {
	var waiting []*item
	for _, it := range items {
		timedOut := isExpired(ctx) && !r.expired && worthWaiting(it) && it.Result.Attempt == 0 && !isDirect(it.Source)
		if timedOut || errors.Is(it.Delivery.Err, core.ErrNoHandler) {
			retries := it.Source.ReconsumeTimes
			level := levels(l.options.DelayLevels).forRetry(&it.Result, retries)
			it.Moved = mayMove(ctx) && l.sender.SendRetry(ctx, it.Source, level, retries)
			continue
		}
		blameless := l.isLast(it) && (worthWaiting(it) || l.core.FailedInOutage(l.handlerContext, it))
		if blameless && !l.republish(ctx, it) && !isDelayed(it) {
			it.Delivery.MaxWait = l.options.lastWait(it.Delivery.Policy.Lease)
			waiting = append(waiting, it)
		}
	}
	if slices.ContainsFunc(waiting, func(it *item) bool { return it.Result.Attempt > 0 }) {
		sleep.For(ctx, retry.FailurePause) // The handler or the Verifier may just have failed.
	}
	if len(waiting) > 0 {
		l.core.Process(ctx, waiting, l.options.BatchParallel)
	}
}

// mayMove reports whether the listener may republish a message and answer success. It may only if ctx comes from the
// client. Otherwise the caller may be an outer handler, which would take that success as its own and record the key.
func mayMove(ctx context.Context) bool {
	_, fromClient := primitive.GetConcurrentlyCtx(ctx)
	return fromClient
}

// isLast reports whether one more failure may make the message a dead letter. That includes the second-to-last
// delivery, because the client counts an extra retry if the broker refuses its retry request.
func (l *DedupConcurrentListener) isLast(it *item) bool {
	return it.Source.ReconsumeTimes >= l.options.MaxReconsumeTimes-1
}

// deadWithBatch returns the messages that the answer for the whole batch will make dead letters. A message that has
// failed permanently is not among them as long as it is retried with its batch.
func (l *DedupConcurrentListener) deadWithBatch(ctx context.Context, r route, items []*item) []*item {
	if l.draining(items) {
		return nil
	}
	level := push.HandlersLevel(ctx)
	if !r.regrouped {
		level = l.level(ctx, items, openItems(items))
	}
	return slices.DeleteFunc(slices.Clone(items), func(it *item) bool { return it.Finished() || l.getsRetry(it, level) })
}

// getsRetry reports whether a message comes again after it is sent back with this delay level.
func (l *DedupConcurrentListener) getsRetry(it *item, level int) bool {
	return level >= 0 && it.Source.ReconsumeTimes < l.options.MaxReconsumeTimes && !isDirect(it.Source)
}

// markDead reports messages as dead letters.
func (l *DedupConcurrentListener) markDead(ctx context.Context, dead []*item) {
	var marking backport.WaitGroup
	defer marking.Wait()
	for _, it := range dead {
		it.Report(true)
		d := l.core.Rules.DeadDelivery(it)
		d.Message = storedNumber(it.Source)
		marking.Go(func() { l.core.Guard.MarkDead(ctx, d, it.Result) })
	}
}

// worthWaiting reports whether the handler did not run for a temporary reason, such as another consumer's claim.
func worthWaiting(it *item) bool {
	if it.Result.Outcome != dedup.Deferred || it.Delivery.Err != nil {
		return false
	}
	err := it.Result.Err
	for _, lasting := range []error{dedup.ErrCorrupt, dedup.ErrExhausted, dedup.ErrDraining, dedup.ErrNested} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return true
}

// maxRepublished is how often a message on its last retry may be republished with fresh retries. Without a limit,
// two duplicates that always fail could find each other's claim and escape the dead-letter queue for ever.
const maxRepublished = 3

// republish sends the message to the group's retry topic with its retry count reset, and reports whether that worked.
func (l *DedupConcurrentListener) republish(ctx context.Context, it *item) bool {
	if !mayMove(ctx) || push.TimesRepublished(it.Source) >= maxRepublished {
		return false
	}
	it.Moved = l.sender.Republish(ctx, it.Source, levels(l.options.DelayLevels).forRetry(&it.Result, 0))
	return it.Moved
}

// split sends the unfinished messages of a batch back one by one, so that the batch can be acknowledged. It returns the
// dead letters that it has sent.
//
// A message that has failed permanently always leaves its batch. Otherwise it could run again, because a failed
// transaction may leave no record. The other messages follow if middleware has regrouped the batch, or if mustSplit
// says so.
func (l *DedupConcurrentListener) split(ctx context.Context, r route, items []*item) (dead []*item) {
	if !mayMove(ctx) || l.draining(items) {
		return nil
	}
	isDead := func(it *item) bool { return it.Result.Outcome == dedup.Dead }
	if !isDirect(items[0].Source) {
		dead = l.sendBack(ctx, items, isDead)
	}
	if r.regrouped || l.mustSplit(items) {
		dead = append(dead, l.sendBack(ctx, items, func(it *item) bool { return !isDead(it) })...)
	}
	return dead
}

// sendBack sends each unfinished message that matches to the retry topic or the dead-letter queue. It returns the dead
// letters that it has sent.
func (l *DedupConcurrentListener) sendBack(ctx context.Context, items []*item, matches func(*item) bool) []*item {
	var dead []*item
	for i, it := range items {
		if it.Finished() || !matches(it) {
			continue
		}
		level := l.level(ctx, items[i:i+1], items[i:i+1])
		it.Moved = l.sender.SendBack(ctx, it.Source, level)
		if it.Moved && !l.getsRetry(it, level) {
			dead = append(dead, it)
		}
	}
	return dead
}

// mustSplit reports whether the client's retry of the whole batch would do harm: a message has been sent on and would
// be doubled, or a done message has no retries left and would become a dead letter. It is also true after
// [dedup.RetryAfter], because the client drops the delay level when its own request for a retry fails.
func (l *DedupConcurrentListener) mustSplit(items []*item) bool {
	atRisk := func(it *item) bool { return it.Moved || (it.Finished() && l.isLast(it)) }
	harmful := len(items) > 1 && slices.ContainsFunc(items, atRisk)
	delayed := slices.ContainsFunc(items, isDelayed) && !isDirect(items[0].Source)
	return harmful || delayed
}

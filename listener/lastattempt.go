package listener

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// insist keeps messages out of the dead-letter queue that were deferred or hit by an outage on
// their last delivery, through no fault of their own. They are published again if the listener can send, up to
// maxCopies times, and otherwise wait here, up to LastWait.
func (l *DedupConcurrentListener) insist(ctx context.Context, items []*item) {
	var waiting []*item
	for _, it := range items {
		if l.last(it) && (worthWaiting(it) || l.failedInOutage(ctx, it)) && !l.republish(ctx, it) {
			it.result, it.delivery.MaxWait = dedup.Result{}, l.options.LastWait
			waiting = append(waiting, it)
		}
	}
	if len(waiting) > 0 {
		l.deliver(ctx, waiting)
	}
}

// last reports whether sending the message back may bury it. The broker does so
// from the maximum on. When the client's own send-back fails it publishes the
// message with one retry more, which may count against the maximum as well.
func (l *DedupConcurrentListener) last(it *item) bool {
	return it.msg.ReconsumeTimes >= l.options.MaxReconsumeTimes-1
}

// markDead shows operators the messages that are about to become dead letters.
func (l *DedupConcurrentListener) markDead(ctx context.Context, items []*item) {
	if !slices.ContainsFunc(items, func(it *item) bool { return !it.finished() }) || l.draining(items) {
		return
	}
	c, _ := primitive.GetConcurrentlyCtx(ctx)
	givenUp := c != nil && c.DelayLevelWhenNextConsume < 0 // by the callback itself
	var marking sync.WaitGroup
	defer marking.Wait()
	for _, it := range items {
		final := givenUp || it.result.Dead() || it.msg.ReconsumeTimes >= l.options.MaxReconsumeTimes || direct(it.msg)
		if final && !it.finished() {
			d := it.delivery
			d.Message = storedNumber(it.msg)
			marking.Go(func() { l.guard.MarkDead(ctx, d, it.result) })
		}
	}
}

// worthWaiting reports whether a later claim may be answered differently.
func worthWaiting(it *item) bool {
	if it.result.Outcome != dedup.Deferred {
		return false
	}
	err := it.result.Err
	for _, lasting := range []error{
		ErrKey, ErrGroup, errNoRoute, errCompressed,
		dedup.ErrDeadLettered, dedup.ErrCorrupt, dedup.ErrExhausted, dedup.ErrDraining,
	} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return true
}

// failedInOutage reports whether the handler has failed because it lost its lease, or its transaction's database.
func (l *DedupConcurrentListener) failedInOutage(ctx context.Context, it *item) bool {
	if it.result.Outcome != dedup.Failed || it.result.Dead() || ctx.Err() != nil {
		return false
	}
	return errors.Is(it.result.Err, dedup.ErrLeaseLost) || it.route.runTx != nil && l.health.StoreIsDown(ctx)
}

// maxCopies is how often a message is published again. Without a limit, two copies of an
// order that always fails would keep each other out of the dead-letter queue for ever.
const maxCopies = 3

// copies is the count of m. The broker keeps it when it sends a copy back.
func copies(m *primitive.MessageExt) int {
	if !rmq.IsSentBack(m) {
		return 0
	}
	n, _ := strconv.Atoi(m.GetProperty(rmq.RepublishedProperty)) // 0 for a message that is no copy
	return n
}

// republish puts a copy into the group's retry topic with all its retries ahead.
func (l *DedupConcurrentListener) republish(ctx context.Context, it *item) bool {
	before := copies(it.msg)
	if before >= maxCopies {
		return false
	}
	m := l.copyOf(it.msg, rmq.RetryPrefix)
	m.WithProperty(rmq.RepublishedProperty, strconv.Itoa(before+1))
	m.WithDelayTimeLevel(levels(l.options.DelayLevels).forBusy(it.result.RetryAfter, 0))
	it.moved = l.publish(ctx, it.msg, m, 0)
	return it.moved
}

// split sends the unfinished messages of a batch back one by one, so that the batch can be acknowledged. The
// client can only retry a whole batch. That is wrong if a finished message has no retries left and would become
// a dead letter, or if all unfinished messages have failed permanently. In other cases split does nothing.
func (l *DedupConcurrentListener) split(ctx context.Context, items []*item) {
	alive := func(it *item) bool { return !it.finished() && !it.result.Dead() }
	atRisk := func(it *item) bool { return it.finished() && l.last(it) }
	if l.draining(items) || slices.ContainsFunc(items, alive) && !slices.ContainsFunc(items, atRisk) {
		return
	}
	for i, it := range items {
		if !it.finished() {
			it.moved = l.sendBack(ctx, it.msg, l.level(items[i:i+1], items[i:i+1]))
		}
	}
}

package listener

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/dedup"
)

const (
	retryPrefix = "%RETRY%"
	deadPrefix  = "%DLQ%"
)

// insist keeps messages out of the dead-letter queue that were deferred for no fault of their
// own on their last delivery: they are published again if there is a producer, up to
// maxCopies times, and otherwise wait here, up to LastWait.
func (l *DedupConcurrentListener) insist(ctx context.Context, items []*item) {
	var waiting []*item
	for _, it := range items {
		if l.last(it) && worthWaiting(it) && !l.republish(ctx, it) {
			it.result, it.delivery.Patience = dedup.Result{}, l.options.LastWait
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

// worthWaiting reports whether a later claim may be answered differently.
func worthWaiting(it *item) bool {
	if it.result.Outcome != dedup.Deferred {
		return false
	}
	err := it.result.Err
	for _, lasting := range []error{
		ErrKey, ErrGroup, errNoRoute, dedup.ErrParked, dedup.ErrCorrupt, dedup.ErrExhausted, dedup.ErrDraining,
	} {
		if errors.Is(err, lasting) {
			return false
		}
	}
	return true
}

// maxCopies is how often a message is published again. Without a limit, two copies of an
// order that always fails would keep each other out of the dead-letter queue for ever.
const maxCopies = 3

// copiesProperty counts how often a message has been published again.
const copiesProperty = "DEDUP_COPIES"

// copies is the count of m. The broker keeps it when it sends a copy back.
func copies(m *primitive.MessageExt) int {
	if !sentBack(m) {
		return 0
	}
	n, _ := strconv.Atoi(m.GetProperty(copiesProperty)) // 0 for a message that is no copy
	return n
}

// republish puts a copy into the group's retry topic with all its retries ahead.
func (l *DedupConcurrentListener) republish(ctx context.Context, it *item) bool {
	before := copies(it.msg)
	if l.options.Producer == nil || before >= maxCopies {
		return false
	}
	level := levels(l.options.DelayLevels).forBusy(it.result.Left, 0)
	m := l.copyOf(it, retryPrefix)
	m.WithProperty(copiesProperty, strconv.Itoa(before+1))
	m.WithProperty(primitive.PropertyDelayTimeLevel, strconv.Itoa(level))
	return l.move(ctx, it, m)
}

// bury publishes the dead messages of a batch to the dead-letter queue, because a
// negative level would bury their siblings too. It waits until the siblings are
// finished: as long as one brings the batch back, the dead ones come back with
// it. Without a producer they come back until all messages of a batch are dead.
func (l *DedupConcurrentListener) bury(ctx context.Context, items []*item) {
	alive := func(it *item) bool { return !it.finished() && !it.result.Dead() }
	if l.options.Producer == nil || slices.ContainsFunc(items, alive) {
		return
	}
	for _, it := range items {
		if it.result.Dead() {
			l.move(ctx, it, l.copyOf(it, deadPrefix))
		}
	}
}

func (l *DedupConcurrentListener) move(ctx context.Context, it *item, m *primitive.Message) bool {
	if err := l.publish(context.WithoutCancel(ctx), m); err != nil {
		l.log.ErrorContext(ctx, "dedup: the message could not be published again by Options.Producer", "topic", m.Topic,
			"key", it.delivery.Key.String(), "error", err)
		return false
	}
	it.moved = true
	return true
}

// copyOf is the message as the broker itself would send it back: its identity
// and the user's properties stay, the marks of its last journey do not.
func (l *DedupConcurrentListener) copyOf(it *item, prefix string) *primitive.Message {
	m := primitive.NewMessage(prefix+inNamespace(l.options.Namespace, l.group), it.msg.Body)
	m.Flag = it.msg.Flag
	keepOrigin(it.msg)
	properties := maps.Clone(it.msg.GetProperties())
	for _, mark := range []string{
		primitive.PropertyDelayTimeLevel, primitive.PropertyRealTopic, primitive.PropertyRealQueueId,
		primitive.PropertyReconsumeTime, primitive.PropertyMaxReconsumeTimes, primitive.PropertyConsumeStartTime,
		primitive.PropertyTransactionPrepared, primitive.PropertyMinOffset, primitive.PropertyMaxOffset, copiesProperty,
	} {
		delete(properties, mark)
	}
	m.WithProperties(properties)
	if !strings.HasPrefix(it.msg.Topic, retryPrefix) { // else the client did not restore it
		m.WithProperty(primitive.PropertyRetryTopic, it.msg.Topic)
	}
	if it.msg.GetProperty(primitive.PropertyOriginMessageId) == "" {
		m.WithProperty(primitive.PropertyOriginMessageId, it.msg.OffsetMsgId)
	}
	return m
}

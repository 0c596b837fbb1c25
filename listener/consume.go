package listener

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	errRetryLater = errors.New("listener: the callback did not answer ConsumeSuccess")
	errNoRoute    = errors.New("listener: the callback of this topic is not known yet")
)

// item is one message of a batch on its way to an outcome.
type item struct {
	msg      *primitive.MessageExt
	view     key.Message // msg as key functions see it; here it costs no allocation
	delivery dedup.Delivery
	route    *route
	result   dedup.Result
	moved    bool // a copy was published elsewhere: this one may be acknowledged
}

// finished reports whether the message may be acknowledged.
func (it *item) finished() bool { return it.result.Outcome.Finished() || it.moved }

// settled reports whether the message has its outcome.
func (it *item) settled() bool { return it.result.Outcome != 0 }

// consume ends every message of a batch, and the batch. drained tells that a
// message was cut off by a drain and must not be answered before the consumer
// has stopped: the answer would cost it a retry.
func (l *DedupConcurrentListener) consume(
	ctx context.Context, msgs []*primitive.MessageExt,
) (_ consumer.ConsumeResult, drained bool) {
	all := l.spare.items.Take(len(msgs))
	defer l.spare.items.Give(all)
	items := l.items(ctx, msgs, *all)
	l.deliver(ctx, items)
	l.insist(ctx, items)
	l.markDead(ctx, items)
	result := l.verdict(ctx, items)
	if result == consumer.ConsumeSuccess {
		return result, false
	}
	return result, l.draining(items)
}

// draining reports whether a drain has cut off a handler or a wait of this batch.
func (l *DedupConcurrentListener) draining(items []*item) bool {
	return l.gate.life.Err() != nil ||
		slices.ContainsFunc(items, func(it *item) bool { return errors.Is(it.result.Err, dedup.ErrDraining) })
}

// items finds the key and the callback of every message. A message without
// either is deferred here.
func (l *DedupConcurrentListener) items(ctx context.Context, msgs []*primitive.MessageExt, all []item) []*item {
	items := make([]*item, len(msgs))
	for i, m := range msgs {
		it := &all[i]
		items[i], it.msg = it, m
		topic := l.topicOf(m)
		it.route = l.routes.find(topic)
		err := l.address(it, topic)
		if err == nil && it.route == nil {
			err = errNoRoute
		}
		if err != nil {
			l.reject(ctx, it, err)
		}
	}
	if err := l.ownGroup(ctx); err != nil {
		l.rejectAll(ctx, items, err)
	}
	return items
}

func (l *DedupConcurrentListener) reject(ctx context.Context, it *item, err error) {
	d := it.delivery
	d.Err = err
	it.result = l.guard.Deliver(ctx, d, nil)
}

// address gives it its delivery. The key is computed once, before anything can
// change the message.
func (l *DedupConcurrentListener) address(it *item, topic string) error {
	r, ok := l.ruleOf(topic)
	m := it.msg
	undecoded := l.decode(m)
	it.view = key.Message{Topic: m.Topic, Tag: m.GetTags(), Keys: m.GetKeys(), ID: m.MsgId, Body: m.Body, Source: m}
	it.delivery = dedup.Delivery{
		Key:         store.Key{Application: l.options.Application, Topic: topic, Tag: it.view.Tag},
		Policy:      r.policy,
		Redelivered: m.ReconsumeTimes > 0,
		Message:     sending(m),
		Properties:  m,
	}
	if !ok && len(l.rules) > 0 {
		l.once.warn(l.log, "Options.Topics does not name this topic: it takes Options.Key and Options.Policy", it, l.group)
	}
	if r.withoutTag {
		it.delivery.Key.Tag = ""
	}
	if undecoded != nil && m.ReconsumeTimes >= l.options.MaxReconsumeTimes {
		return dedup.Permanent(undecoded)
	}
	if undecoded != nil {
		return undecoded
	}
	id, err := callKey(r.key, &it.view)
	if err != nil || id == "" {
		return l.unkeyed(it, r, err)
	}
	it.delivery.Key.ID = id
	return nil
}

// ruleOf is the rule for a topic. own tells whether it is one of Options.Topics.
func (l *DedupConcurrentListener) ruleOf(topic string) (r rule, own bool) {
	if r, own = l.rules[topic]; !own {
		r = l.other
	}
	return r, own
}

// Delivery returns the key that m gets and the policy of its topic. Fallback is true if
// m has no business key. An error says why m would not run. Like a delivery, it
// decompresses m in place.
func (l *DedupConcurrentListener) Delivery(m *primitive.MessageExt) (dedup.Delivery, error) {
	it := &item{msg: m}
	err := l.address(it, l.topicOf(m))
	return it.delivery, err
}

func callKey(f key.Func, m *key.Message) (id string, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %w", &dedup.PanicError{Value: v})
		}
	}()
	return f(m)
}

// deliver gives an outcome to the items that have none.
func (l *DedupConcurrentListener) deliver(ctx context.Context, items []*item) {
	if slices.ContainsFunc(items, (*item).settled) {
		items = slices.DeleteFunc(slices.Clone(items), (*item).settled)
	}
	switch {
	case len(items) == 1:
		it := items[0]
		it.result = l.guard.Deliver(ctx, it.withTx(), func(ctx context.Context) error { return it.route.runOne(ctx, it.msg) })
	case slices.ContainsFunc(items, func(it *item) bool { return it.route.runAll != nil }):
		l.deliverByRoute(ctx, items)
	default:
		l.deliverBatch(ctx, items, nil)
	}
}

// deliverByRoute delivers the messages of each route as a batch of their own.
func (l *DedupConcurrentListener) deliverByRoute(ctx context.Context, items []*item) {
	groups := map[*route][]*item{}
	for _, it := range items {
		groups[it.route] = append(groups[it.route], it)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for r, group := range groups {
		wg.Go(func() { l.deliverBatch(ctx, group, r.batchHandler(group)) })
	}
}

func (l *DedupConcurrentListener) deliverBatch(
	ctx context.Context, group []*item, batchHandler func(context.Context, []int) error,
) {
	ds := l.deliveries(group)
	defer l.spare.deliveries.Give(ds)
	results := l.guard.DeliverBatch(ctx, *ds, dedup.BatchOptions{
		Handler:      func(ctx context.Context, n int) error { return group[n].route.runOne(ctx, group[n].msg) },
		BatchHandler: batchHandler, Parallel: l.options.Parallel,
	})
	for i, it := range group {
		it.result = results[i]
	}
}

// batchHandler returns nil unless the route has a callback for whole batches.
func (r *route) batchHandler(group []*item) func(context.Context, []int) error {
	if r.runAll == nil {
		return nil
	}
	return func(ctx context.Context, acquired []int) error {
		msgs := make([]*primitive.MessageExt, len(acquired))
		for i, n := range acquired {
			msgs[i] = group[n].msg
		}
		err := answer(r.runAll(ctx, msgs...))
		if len(msgs) > 1 && (dedup.IsAlreadyDone(err) || dedup.IsNotStarted(err) || dedup.IsPermanent(err)) {
			err = unmarked{err}
		}
		return err
	}
}

// withTx returns the item's delivery, with the transactional handler if its route has one.
func (it *item) withTx() dedup.Delivery {
	d := it.delivery
	if it.route.runTx != nil {
		d.Tx = func(ctx context.Context, tx *sql.Tx) error { return it.route.runTx(ctx, tx, it.msg) }
	}
	return d
}

func (l *DedupConcurrentListener) deliveries(group []*item) *[]dedup.Delivery {
	ds := l.spare.deliveries.Take(len(group))
	for i, it := range group {
		(*ds)[i] = it.withTx()
	}
	return ds
}

// answer is the client's pair of results as one error: whatever is not plain
// success is none.
func answer(r consumer.ConsumeResult, err error) error {
	if err == nil && r != consumer.ConsumeSuccess {
		return errRetryLater
	}
	return err
}

// unmarked is an error without its marks, such as [dedup.Permanent]: having no Unwrap
// hides them.
type unmarked struct{ err error }

func (u unmarked) Error() string        { return u.err.Error() }
func (u unmarked) Is(target error) bool { return errors.Is(u.err, target) }

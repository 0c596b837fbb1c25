package kafkalistener

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Reasons for which a record fails without a run.
var (
	// ErrKey is wrapped when a record has no business key, or its key function failed.
	ErrKey = errors.New("kafkalistener: no business key")
	// ErrTopic is wrapped when a record in the retry topic is of a topic without a handler. It
	// waits until its partition goes to a process that has one.
	ErrTopic = errors.New("kafkalistener: no handler for this topic: " +
		"subscribe all processes of the group to the same topics")
)

// rule is how records of one topic become deliveries.
type rule struct {
	key       key.Func
	missing   key.Missing
	policy    dedup.Policy
	sameKeyAs []string
}

// deliver runs the handler of an item, unless that is a duplicate.
func (l *Listener) deliver(ctx context.Context, it *item) dedup.Result {
	d, err := l.address(it)
	if err != nil {
		d.Err = err
		return l.guard.Deliver(ctx, d, nil)
	}
	h := l.handlers[it.record.Topic]
	if h.tx == nil {
		return l.guard.Deliver(ctx, d, func(ctx context.Context) error { return l.handle(ctx, it) })
	}
	d.Tx = func(ctx context.Context, tx *sql.Tx) error { return h.tx(ctx, tx, it.record) }
	result := l.guard.Deliver(ctx, d, nil)
	it.interrupted = result.Outcome == dedup.Failed && (ctx.Err() != nil || l.status.StoreIsDown(ctx))
	return result
}

func (l *Listener) handle(ctx context.Context, it *item) error {
	err := l.handlers[it.record.Topic].one(ctx, it.record)
	if err != nil {
		cause := context.Cause(ctx)
		it.interrupted = errors.Is(cause, dedup.ErrLeaseLost) || errors.Is(cause, dedup.ErrDraining)
	}
	return err
}

// address is keyed for a record that is to run. Without a handler its key function is unknown, too.
func (l *Listener) address(it *item) (dedup.Delivery, error) {
	const noKey = "dedup: a record has no business key: it runs, and runs again if the producer sends it again: " +
		"correct the key, or set key.MissingDeadLetter"
	r := it.record
	d, err := l.keyed(r, it.retries)
	switch _, subscribed := l.handlers[r.Topic]; {
	case r.Topic == l.options.RetryTopic:
		err = dedup.Permanent(errors.New("kafkalistener: a record in the retry topic lacks the header " + headerTopic))
	case !subscribed:
		err = fmt.Errorf("%w: %s", ErrTopic, r.Topic)
	case d.Fallback && l.warned.First(noKey, r.Topic):
		l.log.Warn(noKey, "consumerGroup", l.group, "topic", r.Topic, "partition", r.Partition, "offset", r.Offset)
	}
	return d, err
}

// keyed finds the key and the policy of a record.
func (l *Listener) keyed(r *kgo.Record, retries int) (dedup.Delivery, error) {
	to, ok := l.rules[r.Topic]
	if !ok {
		to = l.other
	}
	d := dedup.Delivery{
		Key: store.Key{Application: l.options.Application, Topic: r.Topic}, Policy: to.policy,
		Redelivered: retries > 0, Message: Record{r}.messageNumber(), Properties: Record{r},
	}
	m := key.Message{Topic: r.Topic, Keys: string(r.Key), WholeKeys: true, Body: r.Value, Source: Record{r}}
	id, err := callKey(to.key, &m)
	if err == nil && id != "" {
		d.Key.ID = id
		return d, nil
	}
	if err == nil && to.missing == key.MissingDefault || to.policy.Mode == dedup.Shadow {
		d.Fallback, d.Key.ID = true, Record{r}.position()
		return d, nil
	}
	expression, _ := to.key.Expression()
	err = fmt.Errorf("%w: %s finds none: %w", ErrKey, cmp.Or(expression, "the key function"), cmp.Or(err, errNothing))
	if to.missing == key.MissingDeadLetter {
		err = dedup.Permanent(err)
	}
	return d, err
}

var errNothing = errors.New("the field is missing or empty")

func callKey(f key.Func, m *key.Message) (id string, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &dedup.PanicError{Value: v}
		}
	}()
	return f(m)
}

// fate is what becomes of a record after a run.
type fate uint8

const (
	finished fate = iota + 1
	again         // here, after a pause
	moved         // to the retry topic, after a pause
	dead          // to the dead-letter topic
)

// judge says what becomes of an item after a run. It counts a failure in the item's retries.
func (o *Options) judge(r *dedup.Result, it *item) (fate, time.Duration) {
	interrupted := it.interrupted
	it.interrupted = false
	switch {
	case r.Unrecorded && !r.Unprotected && !r.Shadow: // its offset and its successors wait for the record
		return again, shortPause
	case r.Outcome.Finished():
		return finished, 0
	case r.Dead():
		return dead, 0
	case errors.Is(r.Err, ErrTopic):
		return again, foreignPause
	case errors.Is(r.Err, dedup.ErrBusy) && o.Order == OrderNone:
		return moved, r.RetryAfter
	case interrupted, r.Outcome != dedup.Failed && !lasting(r.Err):
		return again, min(max(r.RetryAfter, shortPause), longPause)
	case dedup.IsNotStarted(r.Err):
		return o.retry(), longPause
	case it.retries >= len(o.Retries):
		return dead, 0
	}
	it.retries++
	return o.retry(), o.Retries[it.retries-1]
}

// How long a record waits that was deferred for no fault of its own.
const (
	shortPause   = 50 * time.Millisecond
	longPause    = time.Second
	foreignPause = time.Minute // for another process of the group that knows its topic
)

func (o *Options) retry() fate {
	if o.Order == OrderNone {
		return moved
	}
	return again
}

// lasting reports whether waiting alone mends nothing, so that it counts as a failure.
func lasting(err error) bool {
	return errors.Is(err, ErrKey) || errors.Is(err, dedup.ErrCorrupt)
}

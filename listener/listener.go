package listener

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Callback is the function type that a push consumer subscribes with.
type Callback = func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error)

// Handler runs one message. Return nil when the work is done, and an error to get the
// message again. An error marked by [dedup.Permanent] sends it to the dead-letter queue.
//
// The context is cancelled when another consumer may run the key, after MaxConsumeTime, and
// when [DedupConcurrentListener.Shutdown] runs out of time. [dedup.FromContext] returns
// the key and the number of the attempt.
type Handler func(context.Context, *primitive.MessageExt) error

// DedupConcurrentListener makes the callbacks of one consumer group run once
// per key. It is safe for concurrent use and starts no goroutine that outlives
// a callback. One listener serves all topics of one push consumer.
type DedupConcurrentListener struct {
	group   string
	options Options
	records store.Store
	guard   *dedup.Guard
	log     *slog.Logger
	gate    *gate
	rules   map[string]rule // by topic
	other   rule            // for topics without their own

	routes routes
	once   notices
	spare  struct {
		items      pool.Slices[item]
		deliveries pool.Slices[dedup.Delivery]
	}

	health *health.Reporter
	send   atomic.Pointer[sendFunc] // nil unless NewPushConsumer was called
	warned sync.Once                // calls warnOfClientConsumer
}

// rule is how messages of one topic become deliveries.
type rule struct {
	key        key.Func
	withoutTag bool
	missing    key.Missing
	policy     dedup.Policy
	sameKeyAs  []string
}

// NewDedupConcurrentListener returns a listener for the push consumer of group. Pass the
// same name to both: messages for another group are deferred; see [ErrGroup].
//
// The error lists every bad option, and settings that together would lose or repeat
// messages; see [Options.Conflicts]. Settings that only fit badly are logged; see
// [Options.Warnings]. The store is not contacted.
func NewDedupConcurrentListener(group string, s store.Store, o Options) (*DedupConcurrentListener, error) {
	given := o
	o = o.withDefaults(group)
	if err := o.validate(group, s); err != nil {
		return nil, err
	}
	o.Application = o.application(s)
	log := cmp.Or(o.Guard.Logger, slog.Default())
	reporter := health.NewReporter(o.Application, group, s, log)
	o.Guard.Gaugers = append(slices.Clip(o.Guard.Gaugers), reporter)
	l := &DedupConcurrentListener{
		group: group, options: o, records: s, log: log, health: reporter,
		gate: newGate(), rules: map[string]rule{},
		other: rule{key: o.Key, missing: o.MissingKey, policy: o.complete(o.Policy)},
	}
	var err error
	l.guard, err = dedup.New(reporter.ProtectKeys(s, l.keySetting), o.Guard)
	if err != nil {
		return nil, err
	}
	for _, t := range o.Topics {
		policy := o.complete(t.Policy.Over(o.Policy))
		r := rule{t.Key, t.KeyWithoutTag, cmp.Or(t.MissingKey, o.MissingKey), policy, t.SameKeyAs}
		if r.key == nil {
			r.key = o.Key
		}
		l.rules[t.Name] = r
	}
	if !sharesWithJava(s) && given.Application != "" && given.Application != group {
		l.log.Warn("dedup: Options.Application is not the consumer group: groups with the same Application and store skip "+
			"each other's messages; leave it empty unless they are to share the work",
			"application", given.Application, "consumerGroup", group)
	}
	for _, w := range given.Warnings() {
		l.log.Warn("dedup: "+w, "consumerGroup", group)
	}
	return l, nil
}

// keySetting describes how the topic's business keys are made, so that a changed setting can be noticed. The property KEYS gives the same keys as key.Keys.
func (l *DedupConcurrentListener) keySetting(topic string) health.KeySetting {
	r, _ := l.ruleOf(topic)
	name := keysProperty.ReplaceAllString(health.KeyName(r.key, DefaultKey(), r.withoutTag), "${1}keys$2")
	return health.KeySetting{Name: name, SameAs: r.sameKeyAs, Policy: r.policy}
}

var keysProperty = regexp.MustCompile(`(^|\{)property:KEYS($|\}| without tag$)`)

// Subscriber is the part of a push consumer that [DedupConcurrentListener.Subscribe]
// needs; rocketmq.PushConsumer is one.
type Subscriber interface {
	Subscribe(topic string, selector consumer.MessageSelector, f func(context.Context,
		...*primitive.MessageExt) (consumer.ConsumeResult, error)) error
}

// Subscribe subscribes c to topic with Each(h). It accepts tags that are not ASCII, and refuses a
// broadcasting consumer and a second subscription to a topic.
//
// Prefer it to c.Subscribe when the batch size is above 1 and there are several topics.
// The client can put retries of several topics into one batch and gives it to the callback
// of the first message. The listener then passes each message to the handler of its topic.
// It learns of a callback given to c.Subscribe only with the first message of its topic;
// until then it defers that topic's messages in such a batch.
func (l *DedupConcurrentListener) Subscribe(
	c Subscriber, topic string, selector consumer.MessageSelector, h Handler,
) error {
	if h == nil {
		return errors.New("listener: subscribe: the handler is nil")
	}
	return l.subscribe(c, topic, selector, &route{runOne: h})
}

// SubscribeTx is Subscribe with Tx(h) instead of Each(h).
func (l *DedupConcurrentListener) SubscribeTx(
	c Subscriber, topic string, selector consumer.MessageSelector, h TxHandler,
) error {
	switch {
	case h == nil:
		return errors.New("listener: subscribe: the handler is nil")
	case !l.guard.Transacts():
		return fmt.Errorf("listener: subscribe to %s: %w", topic, dedup.ErrTxUnsupported)
	}
	if r, _ := l.ruleOf(topic); r.policy.Mode == dedup.Shadow {
		return fmt.Errorf("listener: subscribe to %s: shadow mode has no transactions: "+
			"use Subscribe, or dedup.Enforce", topic)
	}
	return l.subscribe(c, topic, selector, &route{runTx: h})
}

func (l *DedupConcurrentListener) subscribe(
	c Subscriber, topic string, selector consumer.MessageSelector, r *route,
) error {
	selector, err := l.admit(c, topic, selector)
	if err == nil {
		err = c.Subscribe(topic, selector, l.callback(r))
	}
	if err != nil {
		return fmt.Errorf("listener: subscribe to %s: %w", topic, err)
	}
	l.routes.add(r)
	l.routes.set(topic, r)
	return nil
}

// admit makes the checks of NewPushConsumer that are possible for a consumer of the client's own, and returns
// the selector to subscribe with.
func (l *DedupConcurrentListener) admit(
	c Subscriber, topic string, selector consumer.MessageSelector,
) (consumer.MessageSelector, error) {
	selector, err := brokerSelector(selector)
	client, ok := c.(interface{ GetModel() string })
	if err != nil || !ok {
		return selector, err
	}
	if client.GetModel() == consumer.BroadCasting.String() {
		return selector, errBroadcasting
	}
	if hasSubscription(c, rmq.InNamespace(l.options.Namespace, topic)) {
		return selector, errSubscribed
	}
	if l.send.Load() == nil {
		l.log.Warn("dedup: the client's own consumer can skip messages in silence when a topic grows or is trimmed: "+
			"make it with the listener's NewPushConsumer", "consumerGroup", l.group, "topic", topic)
	}
	return selector, nil
}

// Wrap returns a callback to subscribe with instead of cb. It leaves duplicates out of
// the batch and calls cb once with the other messages. They all succeed if cb returns
// ConsumeSuccess and a nil error; otherwise they all come again. It never returns an error.
//
// Messages that come again are passed to cb one by one, up to Options.Parallel at once, so
// that one that always fails holds up no others. [dedup.AlreadyDone], [dedup.Permanent] and
// [dedup.NotStarted] count only in a call with one message. In a call with several they are
// plain failures, because they cannot tell which message they mean.
func (l *DedupConcurrentListener) Wrap(cb Callback) Callback {
	if cb == nil {
		return l.refuse("Wrap was given a nil callback")
	}
	return l.added(&route{runAll: cb, runOne: func(ctx context.Context, m *primitive.MessageExt) error {
		return answer(cb(ctx, m))
	}})
}

// Each returns a callback that calls h for every message of a batch that is no duplicate.
// Up to Options.Parallel messages run at once, and each has its own outcome: when the
// broker delivers a batch again because one failed, those that succeeded are skipped.
func (l *DedupConcurrentListener) Each(h Handler) Callback {
	if h == nil {
		return l.refuse("Each was given a nil handler")
	}
	return l.added(&route{runOne: h})
}

// TxHandler handles one message in a transaction. Write through tx and return nil: your
// changes and the message's record are then committed together. After an error both are
// rolled back. Never commit or roll back yourself, and run no statement that commits, such
// as CREATE TABLE: it would commit the record with half of the work.
type TxHandler func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error

// Tx returns a callback that calls h for every message that is no duplicate, each in its
// own transaction. Your changes and the message's record are committed together: either
// both are there or neither is.
//
// The store must be a [store.Transactor], such as mysqlstore, and h must write only through
// tx. Anything else that h does, such as a call to another service, can happen again.
// [dedup.Guard.DoTx] tells which fields of the policy count. sample/internal/orm has handlers
// with sqlx and GORM.
//
// Up to Options.Parallel messages of a batch run at once; each has its own outcome.
func (l *DedupConcurrentListener) Tx(h TxHandler) Callback {
	switch {
	case h == nil:
		return l.refuse("Tx was given a nil handler")
	case !l.guard.Transacts():
		return l.refuse("Tx needs a store with transactions, such as mysqlstore")
	}
	return l.added(&route{runTx: h})
}

// Stats returns the gauges of the engine.
func (l *DedupConcurrentListener) Stats() dedup.Stats { return l.guard.Stats() }

// Gauges returns the numbers of the engine and the store for metrics; see [dedup.Guard.Gauges].
func (l *DedupConcurrentListener) Gauges() []store.Gauge { return l.guard.Gauges() }

// refuse is the callback of a programming error: nothing is acknowledged.
func (l *DedupConcurrentListener) refuse(what string) Callback {
	l.log.Error("dedup: "+what+": every message will be sent back", "consumerGroup", l.group)
	return func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		return consumer.ConsumeRetryLater, nil
	}
}

func (l *DedupConcurrentListener) added(r *route) Callback {
	l.routes.add(r)
	return l.callback(r)
}

// callback is the one entrance of the client.
func (l *DedupConcurrentListener) callback(r *route) Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		pool.Stack()
		if len(msgs) == 0 || !l.gate.enter() {
			return consumer.ConsumeRetryLater, nil
		}
		if l.send.Load() == nil {
			l.warned.Do(l.warnOfClientConsumer)
		}
		l.routes.learn(l.topicOf(msgs[0]), r)
		result, drained := l.inside(ctx, msgs)
		if drained {
			<-l.gate.over
		}
		return result, nil
	}
}

func (l *DedupConcurrentListener) inside(
	ctx context.Context, msgs []*primitive.MessageExt,
) (result consumer.ConsumeResult, drained bool) {
	defer l.gate.leave()
	ctx, done := l.gate.attach(ctx)
	defer done()
	return l.consume(ctx, msgs)
}

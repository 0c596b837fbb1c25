package kafkalistener

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/notice"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Handler runs one record. Return nil when the work is done, and an error to get the record
// again. An error marked by [dedup.Permanent] sends it to the dead-letter topic. Do not change
// the record.
//
// The context is cancelled when another consumer may run the key, after MaxConsumeTime, and when
// [Listener.Run] runs out of time at its end. [dedup.FromContext] returns the key and the
// number of the attempt.
type Handler func(context.Context, *kgo.Record) error

// TxHandler handles one record in a transaction. Write through tx and return nil: your changes
// and the record of the key are then committed together. After an error both are rolled back.
// Never commit or roll back yourself, and run no statement that commits, such as CREATE TABLE.
type TxHandler func(context.Context, *sql.Tx, *kgo.Record) error

// handler has one of its fields.
type handler struct {
	one Handler
	tx  TxHandler
}

// Listener runs the handlers of one consumer group once per key.
type Listener struct {
	group    string
	options  Options
	guard    *dedup.Guard
	log      *slog.Logger
	rules    map[string]rule // by topic
	other    rule
	handlers map[string]handler // by topic
	started  atomic.Bool
	status   *status
	warned   notice.Set
}

// New returns a listener for a consumer group. The error lists every bad option. Neither the
// store nor Kafka is contacted.
func New(group string, s store.Store, o Options) (*Listener, error) {
	o = o.withDefaults(group)
	errs := []error{o.validate()}
	if group == "" {
		errs = append(errs, errors.New("kafkalistener: the consumer group is empty"))
	}
	l := &Listener{
		group: group, rules: map[string]rule{}, handlers: map[string]handler{},
		other: rule{key: o.Key, missing: o.MissingKey, policy: o.complete(o.Policy)},
	}
	errs = append(errs, o.check("Options", l.other))
	for i, t := range o.Topics {
		r := rule{t.Key, cmp.Or(t.MissingKey, o.MissingKey), o.complete(t.Policy.Over(o.Policy)), t.SameKeyAs}
		if r.key == nil {
			r.key = o.Key
		}
		if _, twice := l.rules[t.Name]; twice || t.Name == "" {
			errs = append(errs, fmt.Errorf(
				"kafkalistener: Options.Topics[%d].Name is %q, want a name that no other has", i, t.Name))
		}
		errs = append(errs, o.check("Options.Topics: "+t.Name, r))
		l.rules[t.Name] = r
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	l.options, l.log = o, cmp.Or(o.Guard.Logger, slog.Default())
	l.status = newStatus(health.NewReporter(o.Application, group, s, l.log))
	o.Guard.Gaugers = append(slices.Clip(o.Guard.Gaugers), l.status.Reporter)
	var err error
	l.guard, err = dedup.New(l.status.ProtectKeys(s, l.keySetting), o.Guard)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// keySetting describes how the topic's business keys are made, so that a changed setting can be noticed.
func (l *Listener) keySetting(topic string) health.KeySetting {
	r, ok := l.rules[topic]
	if !ok {
		r = l.other
	}
	return health.KeySetting{Name: health.KeyName(r.key, DefaultKey(), false), SameAs: r.sameKeyAs, Policy: r.policy}
}

// Subscribe has h run the records of topic. Call it before Run.
func (l *Listener) Subscribe(topic string, h Handler) error {
	if h == nil {
		return errors.New("kafkalistener: subscribe: the handler is nil")
	}
	return l.subscribe(topic, handler{one: h})
}

// SubscribeTx has h run the records of topic, each in a transaction of its own. The store must
// be a [store.Transactor], such as mysqlstore, and h must write only through tx. Anything else
// that h does can happen again. [dedup.Guard.DoTx] tells which fields of the policy count.
func (l *Listener) SubscribeTx(topic string, h TxHandler) error {
	if h == nil {
		return errors.New("kafkalistener: subscribe: the handler is nil")
	}
	if !l.guard.Transacts() {
		return fmt.Errorf("kafkalistener: subscribe to %s: %w", topic, dedup.ErrTxUnsupported)
	}
	if r, ok := l.rules[topic]; ok && r.policy.Mode == dedup.Shadow || !ok && l.other.policy.Mode == dedup.Shadow {
		return fmt.Errorf("kafkalistener: subscribe to %s: shadow mode has no transactions: "+
			"use Subscribe, or dedup.Enforce", topic)
	}
	return l.subscribe(topic, handler{tx: h})
}

func (l *Listener) subscribe(topic string, h handler) error {
	_, twice := l.handlers[topic]
	switch {
	case l.started.Load():
		return fmt.Errorf("kafkalistener: subscribe to %s: Run was called before", topic)
	case !topicPattern.MatchString(topic) || topic == l.options.RetryTopic || topic == l.options.DeadLetterTopic:
		return fmt.Errorf("kafkalistener: subscribe to %q: want a topic of letters, digits and . _ - that is neither "+
			"Options.RetryTopic nor DeadLetterTopic", topic)
	case twice:
		return fmt.Errorf("kafkalistener: subscribe to %s: it has a handler already", topic)
	}
	l.handlers[topic] = h
	return nil
}

// Ready returns a channel that is closed when Run has joined the group and can read all subscribed topics.
// Later problems show in the log and in the gauge broker_problems.
func (l *Listener) Ready() <-chan struct{} { return l.status.ready }

// Stats returns the gauges of the engine.
func (l *Listener) Stats() dedup.Stats { return l.guard.Stats() }

// Gauges returns the numbers of the engine and the store for metrics; see [dedup.Guard.Gauges].
func (l *Listener) Gauges() []store.Gauge { return l.guard.Gauges() }

// Watch checks every second whether the store has lost records, and saves the counts for dedupctl; see
// [dedup.Guard.Watch]. Run it once, beside Run. It returns nil when ctx ends, and an error at once if
// the store cannot be watched.
func (l *Listener) Watch(ctx context.Context) error { return l.guard.Watch(ctx, l.options.Application) }

// Healthy returns the [dedup.Loss] that Watch saw within the last minute, or nil.
func (l *Listener) Healthy() error { return l.guard.Healthy() }

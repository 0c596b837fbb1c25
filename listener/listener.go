package listener

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"sync"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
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
//
// Each call gets its own copy of the message, and may change or keep it.
type Handler func(context.Context, *primitive.MessageExt) error

// TxHandler handles one message in a transaction. Write through tx and return nil: your changes and the
// message's record are then committed together. After an error both are rolled back. Never commit or roll back
// yourself, and run no statement that commits, such as CREATE TABLE: it would commit the record with half of the work.
type TxHandler func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error

// ErrKey is wrapped when a message does not run because it has no business key, or because its key function
// failed or panicked.
var ErrKey = core.ErrKey

// These are the shared consumer's types for RocketMQ messages.
type (
	item    = core.Item[*primitive.MessageExt]
	handler = core.Handler[*primitive.MessageExt]
)

// Listener is a [DedupConcurrentListener] or a [DedupOrderlyListener], for code that works with both. Do not
// implement it: it may get more methods.
type Listener interface {
	ConsumerOptions(nameServers []string, more ...consumer.Option) []consumer.Option
	Subscribe(c Subscriber, topic string, selector consumer.MessageSelector, h Handler) error
	SubscribeTx(c Subscriber, topic string, selector consumer.MessageSelector, h TxHandler) error
	Wrap(Callback) Callback
	Each(Handler) Callback
	Tx(TxHandler) Callback
	Run(context.Context, rocketmq.PushConsumer) error
	Ready() <-chan struct{}
	Watch(context.Context) error
	Shutdown(context.Context, Stopper) error
	Probes() http.Handler
	Healthy() error
	Stats() dedup.Stats
	Gauges() []store.Gauge
	configured
	keyed
}

// DedupConcurrentListener makes the handlers of one consumer group run once per business key. One listener serves
// all topics of one push consumer. It is safe for concurrent use.
type DedupConcurrentListener struct {
	base
	warned sync.Once // makes sure that warnOfPlainConsumer is called only once
}

// base is the part that the concurrent and the orderly listener share.
type base struct {
	configured
	keyed
	group   string
	options Options
	store   store.Store
	core    *core.Consumer[*primitive.MessageExt]
	gate    *gate
	ready   chan struct{} // closed when Run has started the consumer
	done    chan struct{} // closed when Shutdown has ended

	consumers *push.Factory
	sender    *push.Sender
	copies    push.Copies

	callback func(*handler) Callback // registers a handler and returns the function that the client calls
}

// NewDedupConcurrentListener returns a listener for a consumer group. Make the push consumer with
// [DedupConcurrentListener.ConsumerOptions], subscribe, and call [DedupConcurrentListener.Run].
//
// The error lists every bad option, and settings that together would lose or repeat messages; see
// [Options.Conflicts]. Settings that only fit badly are logged. The store is not contacted.
func NewDedupConcurrentListener(group string, s store.Store, o Options) (*DedupConcurrentListener, error) {
	l := new(DedupConcurrentListener)
	if err := l.init(group, s, o, l.newCallback); err != nil {
		return nil, err
	}
	return l, nil
}

func (l *base) init(group string, s store.Store, o Options, callback func(*handler) Callback) error {
	o = o.withDefaults()
	shared := o.shared(group)
	if err := errors.Join(shared.Validate("listener", s), o.validate(group)); err != nil {
		return err
	}
	l.group = group
	l.options = o
	l.store = s
	l.callback = func(h *handler) Callback { return l.copies.OnOriginals(callback(h)) }
	l.gate = newGate()
	l.ready = make(chan struct{})
	l.done = make(chan struct{})
	var err error
	l.core, err = core.New(core.Broker[*primitive.MessageExt]{
		Name: "listener", DefaultKey: DefaultKey(), Decode: l.decode, FitPolicy: o.fitPolicy, KeyAlias: keyAlias,
		MaxRetryAfter: shared.MaxRetryAfter(o.DelayLevels, o.DelayLevels, o.retains), Ordered: o.orderly,
		CopyFields: cloneFields,
	}, s, shared)
	if err != nil {
		return err
	}
	l.keyed = l.core
	l.configured = l.sharedSettings()
	l.initPush()
	for _, w := range o.warnings(true) {
		l.core.Log.Warn("dedup: "+w, "consumerGroup", group)
	}
	if push.IsOldClient() {
		l.core.Log.Warn("dedup: rocketmq-client-go v2.1.2 loses a message if the broker refuses to store its retry, and "+
			"this library cannot see that: remove the client's replace line from your go.mod", "consumerGroup", group)
	}
	return nil
}

// initPush gives package push what it needs of the listener.
func (l *base) initPush() {
	o := &l.options
	settings := rmq.SettingsOf(l)
	l.sender = push.NewSender(settings, o.MaxReconsumeTimes, levels(o.DelayLevels).brokerDefault)
	l.consumers = &push.Factory{
		Listener: settings,
		Limits: push.Limits{
			BatchSize: o.BatchSize, ConsumeTimeout: o.ConsumeTimeout,
			MaxReconsumeTimes: o.MaxReconsumeTimes, DefaultMaxReconsumeTimes: o.defaultMaxReconsumeTimes(),
		},
		Sender:        l.sender,
		HandledTopics: l.core.Topics,
		Decompress:    l.restore,
		OnAttach:      l.core.DisableFallback,
		Stopped:       l.gate.stopped,
	}
}

// keyAlias normalises the name of a key function: "property:KEYS" becomes "keys", since both read the same field.
func keyAlias(name string) string { return keysProperty.ReplaceAllString(name, "${1}keys$2") }

var keysProperty = regexp.MustCompile(`(^|\{)property:KEYS($|\}| without tag$)`)

// Subscriber is the part of a push consumer that [DedupConcurrentListener.Subscribe]
// needs; rocketmq.PushConsumer is one.
type Subscriber interface {
	Subscribe(topic string, selector consumer.MessageSelector, f func(context.Context,
		...*primitive.MessageExt) (consumer.ConsumeResult, error)) error
}

// Subscribe subscribes c to topic with Each(h). It accepts tags that are not ASCII, and refuses a
// broadcasting consumer, a consumer of another group and a second subscription to a topic. If you change the tags
// after c.Unsubscribe, the broker may still filter by the old ones for up to a minute, and skips other messages.
//
// Prefer it to c.Subscribe when the batch size is above 1 and there are several topics. The client can put retries
// of several topics into one batch, and gives it to the callback of the first message. The listener passes each
// message to the handler of its topic, and sends it back if it knows none. It learns of a callback given to
// c.Subscribe only when the client first calls it for a topic.
func (l *base) Subscribe(
	c Subscriber, topic string, selector consumer.MessageSelector, h Handler,
) error {
	return l.subscribe(c, topic, selector, l.eachHandler(h))
}

// SubscribeTx is Subscribe with Tx(h) instead of Each(h).
func (l *base) SubscribeTx(
	c Subscriber, topic string, selector consumer.MessageSelector, h TxHandler,
) error {
	return l.subscribe(c, topic, selector, l.txHandler(h))
}

func (l *base) subscribe(
	c Subscriber, topic string, selector consumer.MessageSelector, h *handler,
) error {
	selector, err := push.BrokerSelector(selector)
	if err == nil {
		err = l.core.CheckHandler(topic, h)
	}
	if err == nil {
		err = l.checkSubscription(c, topic, selector)
	}
	if err == nil {
		err = c.Subscribe(topic, selector, l.callback(h))
	}
	if err != nil {
		return fmt.Errorf("listener: subscribe to %s: %w", topic, err)
	}
	l.core.SetHandler(topic, h)
	l.core.DisableFallback()
	return nil
}

var errSubscribed = errors.New("the consumer has subscribed to this topic already, and would drop the messages of " +
	"the first subscription: subscribe once, with tags such as \"created || paid\"")

// checkSubscription refuses a second subscription to a topic, and a consumer with unsupported settings.
func (l *base) checkSubscription(c Subscriber, topic string, s consumer.MessageSelector) error {
	model, ok := push.ModelOf(c)
	if !ok { // c is a test double or the user's wrapper, whose settings cannot be read.
		return nil
	}
	if model == consumer.BroadCasting.String() {
		return push.ErrBroadcasting
	}
	if err := l.checkGroup(push.GroupOf(c)); err != nil {
		return err
	}
	if _, subscribed := push.Subscriptions(c)[rmq.InNamespace(l.options.Namespace, topic)]; subscribed {
		return errSubscribed
	}
	if managed := l.consumers.Current(); managed != nil {
		return managed.CheckNewTopic(topic, s)
	}
	l.core.Log.Warn("dedup: without the listener's ConsumerOptions the client can skip messages in silence when a "+
		"topic grows or is trimmed: pass them to rocketmq.NewPushConsumer", "consumerGroup", l.group, "topic", topic)
	return nil
}

// Wrap returns a callback to subscribe with instead of cb. It leaves duplicates out of
// the batch and calls cb once with the other messages. They all succeed if cb returns
// ConsumeSuccess and a nil error; otherwise they all come again. It never returns an error.
//
// Messages that come again are passed to cb one by one, up to Options.Parallel at once, so
// that one that always fails holds up no others. [dedup.AlreadyDone], [dedup.Permanent] and
// [dedup.NotStarted] count only in a call with one message. In a call with several they are
// plain failures, because they cannot tell which message they mean.
//
// If the consumer was made without ConsumerOptions and cb is the listener's only callback, cb also gets retries of
// other topics that the client has put into its batch; see docs/batches.md.
//
// A [DedupOrderlyListener] always calls cb with one message at a time.
func (l *base) Wrap(cb Callback) Callback {
	if cb == nil {
		return l.refuse("Wrap was given a nil callback")
	}
	return l.callback(l.batchHandler(cb))
}

// Each returns a callback that calls h for every message of a batch that is no duplicate.
// Up to Options.Parallel messages run at once, and each has its own outcome: when the
// broker delivers a batch again because one failed, those that succeeded are skipped.
func (l *base) Each(h Handler) Callback {
	if h == nil {
		return l.refuse("Each was given a nil handler")
	}
	return l.callback(l.eachHandler(h))
}

// Tx returns a callback that calls h for every message that is no duplicate, each in its
// own transaction. Your changes and the message's record are committed together: either
// both are there or neither is.
//
// The store must be a [store.Transactor], such as mysqlstore, and h must write only through
// tx. Anything else that h does, such as a call to another service, can happen again.
// [dedup.Guard.DoTx] tells which fields of the policy count. sample/recipes/orm has handlers
// with sqlx and GORM.
//
// Up to Options.Parallel messages of a batch run at once; each has its own outcome.
func (l *base) Tx(h TxHandler) Callback {
	switch {
	case h == nil:
		return l.refuse("Tx was given a nil handler")
	case !l.core.Guard.Transacts():
		return l.refuse("Tx needs a store with transactions, such as mysqlstore")
	}
	l.core.ExpectTx()
	return l.callback(l.txHandler(h))
}

// Stats returns the gauges of the engine.
func (l *base) Stats() dedup.Stats { return l.core.Guard.Stats() }

// Gauges returns the numbers of the engine, the store and the sweeper for metrics; see [dedup.Guard.Gauges].
func (l *base) Gauges() []store.Gauge { return l.core.Guard.Gauges() }

// Healthy returns the [dedup.Loss] that was detected within the last minute, or nil. It returns nil while
// the store is down. For liveness and readiness probes, use [DedupConcurrentListener.Probes].
func (l *base) Healthy() error { return l.core.Guard.Healthy() }

// refuse logs a misuse of the API, such as a nil handler, and returns a callback that has every message retried.
func (l *base) refuse(mistake string) Callback {
	l.core.Log.Error("dedup: "+mistake+": every message will be sent back", "consumerGroup", l.group)
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if c, _ := primitive.GetOrderlyCtx(ctx); c != nil || l.options.orderly {
			return push.Suspend(c, msgs, firstPause), nil
		}
		return consumer.ConsumeRetryLater, nil
	}
}

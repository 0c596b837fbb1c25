package listener

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/keyexpr"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Callback is the function type that a push consumer subscribes with.
type Callback = func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error)

// Handler processes a single message. Return nil on success, or an error to retry the message. An error wrapped with
// [dedup.Permanent] sends the message to the dead-letter queue instead.
//
// The context is canceled when another consumer could take over the key, MaxConsumeTime elapses, or
// Options.DrainTimeout expires during shutdown. [dedup.FromContext] returns the key and attempt number.
//
// Each call gets its own copy of the message, and may modify or retain it.
type Handler func(context.Context, *primitive.MessageExt) error

// TxHandler handles one message in a transaction. Write through tx and return nil: your changes and the
// message's record are then committed together. On error, both are rolled back. Never commit or roll back tx yourself,
// and avoid statements that commit implicitly, such as CREATE TABLE, which would commit the record with partial work.
type TxHandler func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error

// TxBatchHandler is a [TxHandler] for several messages in one transaction. The slice is never empty, and contains only
// messages whose keys are not done yet, one per key. Returning nil marks all keys as done. Insert the rows together:
//
//	var bodies []any
//	for _, m := range msgs {
//		bodies = append(bodies, m.Body)
//	}
//	query := "INSERT INTO orders (body) VALUES (?)" + strings.Repeat(", (?)", len(msgs)-1)
//	_, err := tx.ExecContext(ctx, query, bodies...)
//	return err
//
// Do not just loop over a handler that was written for one message. The calls would share the snapshot of the first
// read, temporary tables, settings such as SET LOCAL, savepoint names, and locks; see docs/transactions.md.
//
// If the handler fails, the transaction is rolled back and the handler is immediately called again for each message
// individually. Only these individual calls count as attempts and honor [dedup.Permanent], [dedup.AlreadyDone] and
// [dedup.RetryAfter]. [dedup.AfterTx] works in every call, but [dedup.FromContext] does not.
type TxBatchHandler func(ctx context.Context, tx *sql.Tx, msgs []*primitive.MessageExt) error

// ErrKey indicates that a message was not processed because it has no business key, or because its key function
// failed or panicked.
var ErrKey = core.ErrKey

// These are the shared consumer's types for RocketMQ messages.
type (
	item    = core.Item[*primitive.MessageExt]
	handler = core.Handler[*primitive.MessageExt]
)

// Listener is a [DedupConcurrentListener] or a [DedupOrderlyListener], for code that works with both. Do not
// implement it: methods may be added in the future.
type Listener interface {
	NewPushConsumer(...consumer.Option) (rocketmq.PushConsumer, error)
	Each(Handler) Callback
	Wrap(Callback) Callback
	Tx(TxHandler) Callback
	TxBatch(TxBatchHandler) Callback
	Run(context.Context) error
	Start(context.Context) error
	Close() error
	Attach(context.Context, Stopper) error
	Pause(topic string) error
	Resume(topic string) error
	Ready() <-chan struct{}
	Probes() http.Handler
	Healthy() error
	Stats() dedup.Stats
	Gauges() []store.Gauge
	configured
	keyed
}

// DedupConcurrentListener runs a consumer group's handlers once per business key. One listener serves all of a push
// consumer's topics. It is safe for concurrent use once the consumer has been created.
type DedupConcurrentListener struct {
	base
	warned sync.Once // ensures that warnAboutPlainConsumer is called only once
}

// configured lets the packages txmsg and rmqadmin read a listener's settings. The alias keeps the embedded field
// unexported.
type configured = rmq.Configured

// keyed lets the packages open and rmqadmin compute the key of a message. Computing it decompresses the message in
// place, as a real delivery does.
type keyed = core.Keyed[*primitive.MessageExt]

// base is the part that the concurrent and the orderly listener share.
type base struct {
	configured
	keyed
	group   string
	options Options // with the defaults and the limits of the client
	store   store.Store
	core    *core.Consumer[*primitive.MessageExt]
	gate    *gate
	ready   chan struct{} // closed when Run has started the consumer
	done    chan struct{} // closed when shutdown has finished

	handlerContext context.Context // the shared consumer's context for handlers, with insideHandlerKey
	lingerContext  context.Context // handlerContext for store calls that may wait for others

	consumers *push.Factory
	sender    *push.Sender

	explicit       push.Limits // the limits that the user has set in Options
	limitsFixed    atomic.Bool // a consumer uses the limits, so they can no longer change
	namespaceFixed atomic.Bool // another package has read the namespace

	own      atomic.Pointer[pushConsumer] // the latest result of NewPushConsumer
	attached atomic.Pointer[Stopper]      // the argument of Attach

	warnedOfSkips  sync.Once
	warnedOfAttach sync.Once
	warnedOfDrops  sync.Once

	callbackFor callbackFactory
}

// callbackFactory returns the function that runs a batch concurrently or in order. subscribed means that only the
// client of NewPushConsumer gets that function, so nobody else can call it or read its result.
type callbackFactory func(h *handler, subscribed bool) Callback

// NewDedupConcurrentListener returns a listener for a consumer group. Create the push consumer with
// [DedupConcurrentListener.NewPushConsumer], subscribe, and call [DedupConcurrentListener.Run].
//
// It does not contact the store. The returned error lists every invalid option and any combination of settings that
// would lose or repeat messages. For limits that are not set in o, the checks assume the client's defaults.
func NewDedupConcurrentListener(group string, s store.Store, o Options) (*DedupConcurrentListener, error) {
	l := new(DedupConcurrentListener)
	if err := l.init(group, s, o, l.newCallback); err != nil {
		return nil, err
	}
	return l, nil
}

func isMessageID(f *key.Extractor) bool {
	expression, _ := f.Expression() // The options have been validated.
	return keyexpr.OnlyReads(expression, "message_id")
}

func (l *base) init(group string, s store.Store, o Options, callback callbackFactory) error {
	l.explicit = o.limits()
	o = o.withDefaults()
	shared := o.shared(group)
	if err := errors.Join(shared.Validate("listener", s), o.validate(group)); err != nil {
		return errors.Join(err, l.explainDefaultRetries(o))
	}
	l.group = group
	l.options = o
	l.store = s
	l.callbackFor = callback
	l.gate = newGate()
	l.ready = make(chan struct{})
	l.done = make(chan struct{})
	var err error
	l.core, err = core.New(l.broker(), s, shared)
	if err != nil {
		return err
	}
	l.handlerContext = context.WithValue(l.core.Lifecycle.HandlerContext(), insideHandlerKey{l}, true)
	l.lingerContext = contract.AllowLinger(l.handlerContext)
	l.keyed = l.core
	l.configured = rmq.SettingsFunc(func() rmq.Settings {
		l.namespaceFixed.Store(true)
		return l.sharedSettings()
	})
	l.initPush()
	core.LogWarnings(l.core.Log, group, o.keyWarnings())
	if l.hasAllLimits() {
		core.LogWarnings(l.core.Log, group, o.warnings(true))
	}
	if push.IsOldClient() {
		l.core.Log.Warn("dedup: rocketmq-client-go v2.1.2 loses a message if the broker rejects its retry, and "+
			"the loss is undetectable: remove the client's replace directive from your go.mod", "consumerGroup", group)
	}
	return nil
}

func (l *base) decoder() decoder { return decoder{options: &l.options} }

// broker describes RocketMQ, with the current options, to the shared consumer.
func (l *base) broker() core.Broker[*primitive.MessageExt] {
	o := l.options
	return core.Broker[*primitive.MessageExt]{
		Name: "listener", DefaultKey: DefaultKey(), Decode: l.decoder().decode, FitPolicy: o.fitPolicy,
		MaxRetryAfter: o.shared(l.group).MaxRetryAfter(o.DelayLevels, o.DelayLevels, o.retains), Ordered: o.orderly,
		CopyFields: cloneFields, LongestDelay: o.longestDelay(), NoBatches: o.noBatches(), KeyAlias: keycheck.RocketMQAlias,
		Kind: status.RocketMQ, Settings: o.forTools(), LongestRetry: o.longestRetry,
	}
}

// sharedSettings returns the settings that the packages txmsg and rmqadmin need.
func (l *base) sharedSettings() rmq.Settings {
	s := rmq.Settings{
		Group: l.group, Namespace: l.options.Namespace, Application: l.core.Rules.Options.Application,
		Orderly: l.options.orderly, Store: l.store, Log: l.core.Log, Health: l.core.Health, Keys: l.core.Keys,
		OnStop: l.core.Lifecycle.OnStop,
	}
	for _, t := range l.options.Topics {
		s.Topics = append(s.Topics, t.Name)
	}
	return s
}

// initPush passes the listener's settings and callbacks to package push.
func (l *base) initPush() {
	o := &l.options
	settings := l.sharedSettings()
	l.sender = push.NewSender(settings, o.MaxReconsumeTimes)
	l.consumers = &push.Factory{
		Listener:      settings,
		Limits:        o.limits(),
		Adopt:         l.adopt,
		Sender:        l.sender,
		HandledTopics: l.core.Handlers.Topics,
		Decompress:    l.decoder().restore,
		OnAttach:      l.core.Handlers.DisableFallback,
		Stopped:       l.gate.stopped,
		AwaitResume:   l.awaitManualResume,
	}
}

// Stats returns a snapshot of the engine's gauges.
func (l *base) Stats() dedup.Stats { return l.core.Guard.Stats() }

// Gauges returns the current engine, store and sweeper metrics; see [dedup.Guard.Gauges].
func (l *base) Gauges() []store.Gauge { return l.core.Guard.Gauges() }

// Healthy returns the [dedup.Loss] detected within the last minute, if any. A store outage is not reported as an error.
// For liveness and readiness probes, use [DedupConcurrentListener.Probes].
func (l *base) Healthy() error { return l.core.Guard.Healthy() }

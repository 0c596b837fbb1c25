// Package consumer implements the broker-independent part of a listener. It holds each topic's key function, policy and
// handler, computes business keys, passes messages to the engine, and runs the background tasks. A listener only
// decodes messages, acknowledges them and schedules their retries.
//
// Start with [New]. [Rules] and [Handlers] hold the per-topic settings, [Consumer.Process] handles messages, and
// [Lifecycle] runs and stops the consumer.
package consumer

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/health"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/keycheck"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/pause"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/tracker"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sweep"
)

// Broker holds the broker-specific parts of a consumer. M is the broker's message type.
type Broker[M any] struct {
	Name       string         // the listener's package name, used as the error prefix
	DefaultKey *key.Extractor // identifies a message that has no business key; compared by pointer

	// Kind is a value of status.Settings.Broker, such as status.Kafka. It is "" if the listener does not know its broker.
	Kind string

	// Settings holds listener-specific settings for tools, keyed by their names in the configuration file.
	Settings map[string]any

	// Decode converts a broker message to its broker-neutral form. The Message is zeroed before the call.
	Decode func(M, *Message)

	// MessageID is optional. Errors use it for a message that has no ID. If it is nil, they use DefaultKey.
	MessageID func(*key.Message) string

	// CopyFields is optional. It returns a deep copy to pass to a custom key or fingerprint function.
	CopyFields func(key.Message) *key.Message

	// FitPolicy fills in a policy's defaults and adapts it to the broker's retries and timeouts.
	FitPolicy func(dedup.Policy) dedup.Policy

	// MaxRetryAfter is the cap for dedup.RetryAfter; see [Options.MaxRetryAfter].
	MaxRetryAfter time.Duration

	// LongestDelay is the longest time for which the broker holds a retry outside the retry topic; 0 if it never does.
	LongestDelay time.Duration

	// LongestRetry is optional. It returns the longest delay before a retry, apart from dedup.RetryAfter.
	LongestRetry func(dedup.Policy) time.Duration

	// Ordered is true if the listener preserves order, so a dead letter must not run after a rewind. See also [Head].
	Ordered bool

	// OneTry is true if the listener uses a [OneTry]. As with Ordered, each dead letter gets a record in the store,
	// so that it is recognized when it is redelivered.
	OneTry bool

	// ReusesIDs is true if different messages can have the same ID, and DefaultKey does not distinguish them.
	ReusesIDs bool

	// NoBatches is empty if the listener can pass several messages to a handler. Otherwise a [Handler].TxBatch is
	// rejected, and this text is appended to the error to explain why or what to change.
	NoBatches string

	// KeyAlias is optional. It maps key settings that are equivalent on this broker to a single name.
	KeyAlias func(name string) string
}

// Consumer runs the handlers of one consumer group once per business key. Except for Reconfigure, it is safe for
// concurrent use.
type Consumer[M any] struct {
	Rules     *Rules[M] // Reconfigure replaces them, so do not retain the pointer.
	Handlers  Handlers[M]
	Guard     dedup.ListenerGuard
	Lifecycle *Lifecycle
	Keys      *keycheck.Checker
	Health    *health.Reporter
	Pauses    *pause.Topics
	Log       *slog.Logger

	store      store.Store
	tracker    *tracker.Tracker
	sweeper    *sweep.Loop // nil if the store needs none or NoSweep is set
	heads      *heads      // nil if the consumer is unordered
	batches    sync.Pool   // of *Batch[M]
	deadEvents sync.Map    // see DeadEvent.waiting
	deliveries pool.Slices[dedup.Delivery]
	errTx      atomic.Pointer[error] // why the store cannot run transactions, as found by the startup check
	selectors  atomic.Pointer[func() map[string]status.Selector]
}

// New returns a consumer, and logs settings that are probably mistakes. The options must have passed
// [Options.Validate]. The store is not contacted.
func New[M any](b Broker[M], s store.Store, o Options) (*Consumer[M], error) {
	o.Guard.Logger = cmp.Or(o.Logger, o.Guard.Logger, slog.Default())
	c := &Consumer[M]{Log: o.Guard.Logger, store: s}
	LogWarnings(c.Log, o.Group, o.warnings(s))
	c.Rules = newRules(b, o.withDefaults(s, b.DefaultKey), &onceLog{log: c.Log})
	o = c.Rules.Options
	if _, ok := store.As[store.Sweeper](s); ok && !o.NoSweep {
		o.Sweep.Logger = cmp.Or(o.Sweep.Logger, c.Log)
		var err error
		if c.sweeper, err = sweep.New(s, o.Sweep); err != nil {
			return nil, err
		}
	}
	c.Pauses = pause.New(s, c.Log.With("consumerGroup", o.Group), c.Rules.pauseOptions())
	keySetting := func(topic string) keycheck.Setting { return c.Rules.keySetting(topic) }
	c.Keys = keycheck.New(s, o.Application, keySetting, c.Log.With("consumerGroup", o.Group))
	o.Guard.Gaugers = append(slices.Clip(o.Guard.Gaugers), gaugerFunc(c.gauges))
	var err error
	if c.Guard.Guard, err = dedup.New(c.Keys.Store(), o.Guard); err != nil {
		return nil, err
	}
	tracked := tracker.Options{
		Application: o.Application, Group: o.Group, Guard: o.Guard,
		Settings: c.settingsForTools, History: c.auditSettings, Command: c.command, Paused: c.Pauses.List,
	}
	if b.Ordered {
		c.heads = &heads{group: o.Group, guard: c.Guard, pauses: c.Pauses, finished: map[string]finishedHead{}}
		tracked.Queues = c.heads
	}
	c.tracker = tracker.New(c.Guard, s, tracked)
	c.Health = health.NewReporter(o.Group, c.Log, s, c.tracker.Writer, c.Keys)
	c.Lifecycle = c.newLifecycle()
	return c, nil
}

// TxRetention returns the retention of a topic that has a transaction handler, and 0 for any other topic.
func (c *Consumer[M]) TxRetention(topic string) time.Duration {
	if h := c.Handlers.find(topic, Route[M]{}); h == nil || h.Tx == nil {
		return 0
	}
	return c.Rules.of(topic).Policy.Retention
}

type gaugerFunc func() []store.Gauge

func (f gaugerFunc) Gauges() []store.Gauge { return f() }

// gauges returns the gauges of the consumer's parts, which the guard adds to its own.
func (c *Consumer[M]) gauges() []store.Gauge {
	all := append(c.Health.Gauges(), c.pauseGauges()...)
	all = append(all, contract.StoppedGauge(c.Lifecycle.hasStopped()))
	if c.heads != nil {
		all = append(all, c.heads.Gauges()...)
	}
	if c.sweeper != nil {
		all = append(all, c.sweeper.Gauges()...)
	}
	return all
}

// Reconfigure replaces the broker's limits and the namespace; everything else must match the call to New. Call it only
// before Run and before the first message.
func (c *Consumer[M]) Reconfigure(b Broker[M], o Options) {
	c.Rules = newRules(b, o.withDefaults(c.store, b.DefaultKey), c.Rules.once)
	c.Pauses.Reconfigure(c.Rules.pauseOptions())
	c.Keys.SetApplication(c.Rules.Options.Application)
	c.tracker.Writer.SetApplication(c.Rules.Options.Application)
}

//nolint:unused // It implements Keyed, which the linter does not see for a generic type.
func (c *Consumer[M]) currentRules() *Rules[M] { return c.Rules }

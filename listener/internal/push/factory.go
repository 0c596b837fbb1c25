package push

import (
	"cmp"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Factory makes the options of a listener's push consumer, and so installs the work-arounds in it. Set all exported
// fields before the first use. Make one consumer at a time; the methods are otherwise safe for concurrent use.
type Factory struct {
	Listener rmq.Settings
	Limits   Limits
	Sender   *Sender
	Copies   *Copies

	// Adopt gets the limits of each new consumer. It returns the settings that the listener has with those limits, or
	// an error if the listener cannot work with them.
	Adopt func(Limits) (rmq.Settings, error)

	// Failures returns how often the orderly listener has seen a message fail. It is nil for the concurrent listener.
	Failures func(*primitive.MessageExt) int

	HandledTopics func() []string                   // returns the topics that have a handler, without the namespace
	Decompress    func(*primitive.MessageExt) error // works in place
	OnAttach      func()                            // is called when a new consumer becomes the current one
	Stopped       <-chan struct{}                   // is closed when the push consumer has been shut down

	current atomic.Pointer[Consumer]
}

// Limits are the values on which the listener and the client must agree.
type Limits struct {
	Namespace         string
	BatchSize         int
	ConsumeTimeout    time.Duration
	MaxReconsumeTimes int32
}

// DefaultMaxReconsumeTimes returns the number of retries that the client gives a message unless it is told otherwise.
func DefaultMaxReconsumeTimes(orderly bool) int32 {
	if orderly {
		return math.MaxInt32
	}
	return settings.RocketMQMaxReconsumeTimes
}

// Current returns the consumer that the listener serves, or nil if none was made with its options. A new consumer
// replaces the current one unless that one is running.
func (f *Factory) Current() *Consumer { return f.current.Load() }

// FrameworkOptions returns the options for a consumer that a framework makes, including the user's own in more. The
// framework's middleware is treated like an interceptor.
func (f *Factory) FrameworkOptions(more []consumer.Option) []consumer.Option {
	return f.options(more, false)
}

// OwnOptions returns the options for a consumer whose subscriptions all have a callback of the listener. They may give
// the client twice as many goroutines as the user has asked for; see [Consumer.HasExtraGoroutines]. The caller must
// then wrap the callback of every subscription, so that only [Consumer.Goroutines] of them run at once for a topic.
func (f *Factory) OwnOptions(more []consumer.Option) []consumer.Option { return f.options(more, true) }

func (f *Factory) options(more []consumer.Option, own bool) []consumer.Option {
	last := afterAllOptions(func(given *clientSettings) []consumer.Option { return f.attach(given, own) })
	return slices.Concat([]consumer.Option{withSettings(f.defaults)}, more, []consumer.Option{last})
}

// prefetchMegabytes limits the bodies that a consumer has pulled and not finished. The client divides it among all its
// queues, and gives each at least one. Its own default is 51,200.
const prefetchMegabytes = 64

// defaults returns an option with the listener's value for each setting that still has the client's default. So an
// option that a framework has put before those of the listener is not overwritten.
//
// Client bug: the default instance name is the process ID, so containers on a host network get the same client ID and
// the same queues (TestClientNamesItselfByItsProcessID).
func (f *Factory) defaults(s *clientSettings) (options []consumer.Option) {
	add := func(unset bool, o consumer.Option) {
		if unset {
			options = append(options, o)
		}
	}
	add(s.GroupName == "DEFAULT_CONSUMER", consumer.WithGroupName(f.Listener.Group))
	add(s.InstanceName == "DEFAULT", consumer.WithInstance("dedup-consumer-"+store.NewOwner().String()[:16]))
	add(s.Namespace == "", consumer.WithNamespace(f.Limits.Namespace))
	add(s.ConsumeMessageBatchMaxSize == 0, consumer.WithConsumeMessageBatchMaxSize(f.Limits.BatchSize))
	add(s.MaxReconsumeTimes == -1, consumer.WithMaxReconsumeTimes(f.Limits.MaxReconsumeTimes))
	add(s.ConsumeTimeout == settings.RocketMQConsumeTimeout, consumer.WithConsumeTimeout(f.Limits.ConsumeTimeout))
	add(s.PullThresholdSizeForTopic == 0, consumer.WithPullThresholdSizeForTopic(prefetchMegabytes))
	add(!s.ConsumeOrderly, consumer.WithConsumerOrder(f.Listener.Orderly))
	return options
}

// adopt checks the settings of a new consumer, and makes its limits those of the listener.
func (f *Factory) adopt(given *clientSettings) error {
	if err := given.validate(f.Listener); err != nil {
		return err
	}
	limits := given.limits()
	listener, err := f.Adopt(limits)
	if err != nil || limits == f.Limits {
		return err
	}
	f.Listener = listener
	f.Limits = limits
	f.Sender.group = listener.QualifiedGroup()
	f.Sender.maxReconsumeTimes = limits.MaxReconsumeTimes
	return nil
}

// attach runs while NewPushConsumer builds a consumer. It creates the matching [Consumer], and returns the options that
// must override the user's.
func (f *Factory) attach(given *clientSettings, own bool) []consumer.Option {
	err := f.adopt(given)
	log := f.Listener.Log.With("consumerGroup", f.Listener.Group)
	brokers := rmq.NewGroupClient(given.client(), f.Listener)
	c := &Consumer{
		settings: given, err: err, brokers: brokers, monitor: newMonitor(brokers), log: log, current: &f.current,
		doubled: own && given.mayDoubleGoroutines(),
	}
	if earlier := f.Current(); earlier == nil || !earlier.IsRunning() {
		f.current.Store(c)
		f.Sender.Use(brokers.Send)
		f.OnAttach()
	}
	intercepted := !own || len(given.Interceptors) > 0
	filter := &pullFilter{
		hooks: given.filterHooks, namespace: f.Listener.Namespace, orderly: f.Listener.Orderly, intercepted: intercepted,
		batches: f.Limits.BatchSize > 1, subscriptions: c.subscriptions, handledTopics: f.HandledTopics,
		decompress: f.Decompress, sender: f.Sender, stopped: f.Stopped, log: log,
	}
	if f.Listener.Orderly {
		filter.last = &c.last
	}
	if f.Listener.Orderly && !intercepted { // Middleware may change or skip the next message.
		filter.pulled = &c.pulled
	}
	overrides := []consumer.Option{
		// The offsets of a first start are stored beforehand, so the client finds none only in queues that came later.
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		// A broadcasting consumer would bypass the strategy, which keeps a refused consumer from getting messages.
		consumer.WithConsumerModel(consumer.Clustering),
		consumer.WithStrategy(c.assign),
		consumer.WithFilterMessageHook([]hooks.FilterMessageHook{filter.apply}),
	}
	if intercepted {
		i := &interceptor{
			chain: primitive.ChainInterceptors(given.Interceptors...), copies: f.Copies, orderly: f.Listener.Orderly,
			pause: cmp.Or(given.SuspendCurrentQueueTimeMillis, retryPause), failures: f.Failures, sender: f.Sender, log: log,
		}
		overrides = append(overrides, withOnlyInterceptor(i.intercept))
	}
	if c.doubled {
		overrides = append(overrides, consumer.WithConsumeGoroutineNums(2*given.ConsumeGoroutineNums))
	}
	if f.Listener.Orderly { // The client checks its queue lock before each batch, so make every message a batch.
		overrides = append(overrides, consumer.WithConsumeMessageBatchMaxSize(1))
	}
	return overrides
}

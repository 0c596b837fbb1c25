package push

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Factory makes the options of a listener's push consumer, and so installs the work-arounds in it. Set all exported
// fields before the first use. It is safe for concurrent use.
type Factory struct {
	Listener rmq.Settings
	Limits   Limits
	Sender   *Sender

	HandledTopics func() []string                   // returns the topics that have a handler, without the namespace
	Decompress    func(*primitive.MessageExt) error // works in place
	OnAttach      func()                            // is called when a new consumer becomes the current one
	Stopped       <-chan struct{}                   // is closed when the push consumer has been shut down

	current atomic.Pointer[Consumer]
}

// Limits are the numbers on which the listener and the client must agree.
type Limits struct {
	BatchSize                int
	ConsumeTimeout           time.Duration
	MaxReconsumeTimes        int32
	DefaultMaxReconsumeTimes int32 // the meaning of WithMaxReconsumeTimes(-1)
}

// Current returns the consumer that the listener serves, or nil if none was made with Options. A new consumer replaces
// the current one unless that one is running.
func (f *Factory) Current() *Consumer { return f.current.Load() }

// Options returns the options for rocketmq.NewPushConsumer, including the user's own in more.
//
// Client bug: the default instance name is the process ID, so containers on a host network get the same client ID and
// the same queues (TestClientNamesItselfByItsProcessID). The client also refuses a name server that is given by its
// host name (TestClientRefusesHostNames).
func (f *Factory) Options(nameServers []string, more []consumer.Option) []consumer.Option {
	quietBuiltInLogger()
	options := []consumer.Option{
		consumer.WithGroupName(f.Listener.Group),
		consumer.WithNamespace(f.Listener.Namespace),
		consumer.WithConsumeMessageBatchMaxSize(f.Limits.BatchSize),
		consumer.WithMaxReconsumeTimes(f.Limits.MaxReconsumeTimes),
		consumer.WithConsumeTimeout(f.Limits.ConsumeTimeout),
		consumer.WithInstance("dedup-consumer-" + store.NewOwner().String()[:16]),
		consumer.WithConsumerOrder(f.Listener.Orderly),
		consumer.WithNsResolver(resolver.New(nameServers)),
	}
	return slices.Concat(options, more, []consumer.Option{afterAllOptions(f.attach)})
}

// attach runs while NewPushConsumer builds a consumer. It creates the matching [Consumer], and returns the options that
// must override the user's.
func (f *Factory) attach(given *clientSettings) []consumer.Option {
	log := f.Listener.Log.With("consumerGroup", f.Listener.Group)
	brokers := rmq.NewGroupClient(given.client(), f.Listener)
	c := &Consumer{
		settings: given, err: given.validate(f.Listener, f.Limits), brokers: brokers, monitor: newMonitor(brokers),
		log: log, current: &f.current,
	}
	if earlier := f.Current(); earlier == nil || !earlier.isRunning() {
		f.current.Store(c)
		f.Sender.Use(brokers.Send)
		f.OnAttach()
	}
	filter := &pullFilter{
		hooks: given.filterHooks, namespace: f.Listener.Namespace, orderly: f.Listener.Orderly,
		batches: f.Limits.BatchSize > 1, subscriptions: c.subscriptions, handledTopics: f.HandledTopics,
		decompress: f.Decompress, sender: f.Sender, stopped: f.Stopped, log: log,
	}
	if f.Listener.Orderly && len(given.Interceptors) == 0 { // An interceptor may change or skip the next message.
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
	if chain := primitive.ChainInterceptors(given.Interceptors...); chain != nil {
		i := &interceptor{chain: chain, orderly: f.Listener.Orderly, sender: f.Sender, log: log}
		overrides = append(overrides, withOnlyInterceptor(i.intercept))
	}
	if f.Listener.Orderly { // The client checks its queue lock before each batch, so make every message a batch.
		overrides = append(overrides, consumer.WithConsumeMessageBatchMaxSize(1))
	}
	return overrides
}

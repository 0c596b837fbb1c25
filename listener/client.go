package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/hooks"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/resolver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ConsumerOptions returns the options for rocketmq.NewPushConsumer. Group, namespace, batch size, retries and
// timeout are those of l, and the instance name is unique. Add your own options, such as credentials, in more;
// nameServers are host:port or http://host:port, and may be nil if more has a resolver.
//
// Unlike a consumer without these options, this one skips no message in silence:
//
//   - ConsumeFromLastOffset, the default, applies only to the first start of the group on a topic. A queue
//     that appears later is read from its oldest message.
//   - Every five seconds the offsets are compared with the queues. One that is out of range is reported and
//     moved, and a topic that was created again is read from its oldest message.
//   - If an interceptor fails or panics, the messages that it has not passed on come again.
//   - The listener can send single messages to the retry topic and the dead-letter queue. So a finished message
//     does not become a dead letter with the rest of its batch, and one that finds its key taken on its last
//     retry gets all its retries again, up to 3 times. An orderly listener sends only dead letters.
//
// [DedupConcurrentListener.Run] and the listener's Subscribe refuse options that differ from those of l,
// broadcasting, a contrary WithConsumerOrder and ConsumeFromTimestamp. One listener serves one consumer.
// docs/brokers.md lists the options that work differently than with the plain client.
//
// You may call the consumer's Start instead of Run, and stop it with [DedupConcurrentListener.Shutdown]. Refused
// options then show only in the log, tags are not checked (see [Tags]), and you must not call Unsubscribe.
//
// If the client still has its built-in logger and ROCKETMQ_GO_LOG_LEVEL is not set, its log is limited to errors, for
// the whole process. For more, call rlog.SetLogLevel afterwards, or use [LogTo].
func (l *base) ConsumerOptions(nameServers []string, more ...consumer.Option) []consumer.Option {
	quietBuiltInLogger()
	o := &l.options
	options := []consumer.Option{
		consumer.WithGroupName(l.group),
		consumer.WithNamespace(o.Namespace),
		consumer.WithConsumeMessageBatchMaxSize(o.BatchSize),
		consumer.WithMaxReconsumeTimes(o.MaxReconsumeTimes),
		consumer.WithConsumeTimeout(o.ConsumeTimeout),
		// The client's default is the process id, which is the same in all containers of a host network.
		consumer.WithInstance("dedup-consumer-" + store.NewOwner().String()[:16]),
		consumer.WithConsumerOrder(o.orderly),
		consumer.WithNsResolver(resolver.New(nameServers)),
	}
	return slices.Concat(options, more, []consumer.Option{afterAllOptions(l.attach)})
}

// attach runs while NewPushConsumer builds a consumer. It gives the listener its own broker client and offset
// monitor, and returns the consumer options that must override the user's.
func (l *base) attach(given *clientSettings) []consumer.Option {
	brokers := rmq.NewGroupClient(given.client(), rmq.SettingsOf(l))
	c := &client{
		listener: l, settings: given, err: given.validate(l), brokers: brokers,
		monitor: newMonitor(brokers),
	}
	if earlier := l.client.Load(); earlier == nil || !earlier.isRunning() {
		l.client.Store(c)
		l.sendWith(brokers.Send)
		l.core.DisableFallback()
	}
	overrides := []consumer.Option{
		// The offsets of a first start are stored beforehand, so the client finds none only in queues that came later.
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		// A broadcasting consumer would bypass the strategy, which keeps a refused consumer from getting messages.
		consumer.WithConsumerModel(consumer.Clustering),
		consumer.WithStrategy(c.assign),
		consumer.WithFilterMessageHook([]hooks.FilterMessageHook{c.filter}),
	}
	if chain := primitive.ChainInterceptors(given.Interceptors...); chain != nil {
		overrides = append(overrides, withOnlyInterceptor(l.intercept(chain)))
	}
	if l.options.orderly { // The client checks its queue lock before each batch, so make every message a batch.
		overrides = append(overrides, consumer.WithConsumeMessageBatchMaxSize(1))
	}
	return overrides
}

// client starts and stops a push consumer that was made with ConsumerOptions, and keeps its offsets valid.
type client struct {
	listener *base
	settings *clientSettings
	err      error // lists the settings that the listener cannot work with
	brokers  rmq.GroupClient
	monitor  *monitor

	mu          sync.Mutex            // guards the fields below, and is held while a topic is prepared
	stopMonitor func()                // nil until the consumer has started
	push        rocketmq.PushConsumer // nil unless Run has started it
	stopped     bool
}

// start commits the group's initial offsets, creates its retry topic, and starts the consumer and the monitor.
func (c *client) start(
	ctx context.Context, push rocketmq.PushConsumer, topics map[string]consumer.MessageSelector,
) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopMonitor != nil || c.stopped {
		return errors.New("the consumer was started or stopped before: make a new one, and call only Run, not its Start")
	}
	var names []string
	for topic, selector := range topics {
		name := rmq.InNamespace(c.settings.Namespace, topic)
		if err := c.prepare(ctx, name, selector); err != nil {
			return err
		}
		names = append(names, name)
	}
	if err := c.prepareRetries(ctx, names); err != nil {
		return err
	}
	if err := push.Start(); err != nil {
		c.stopped = true
		return fmt.Errorf("%w; the client cannot start twice, so make a new consumer", err)
	}
	c.push = push
	c.monitor.subscribed = func(topic string) bool {
		all := subscriptions(push)
		_, subscribed := all[topic]
		return subscribed || all == nil
	}
	c.stopMonitor = c.monitor.start()
	return nil
}

func (c *client) isRunning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopMonitor != nil && !c.stopped
}

// checkNewTopic vets a new subscription: it fails if the consumer's settings are unsupported. If the consumer is
// already running, it also checks the topic's key setting and selector, and commits its initial offsets.
func (c *client) checkNewTopic(topic string, selector consumer.MessageSelector) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.stopMonitor == nil {
		return c.err
	}
	if err := c.listener.core.Health.CheckKeys(context.Background(), topic); err != nil {
		return err
	}
	return c.prepare(context.Background(), rmq.InNamespace(c.settings.Namespace, topic), selector)
}

// assign is the client's rebalance strategy. It takes no queues of a topic whose initial offsets could not be
// committed, because the client would read those queues from their oldest message.
func (c *client) assign(group, id string, all []*primitive.MessageQueue, ids []string) []*primitive.MessageQueue {
	if len(all) == 0 {
		return nil
	}
	if err := c.ensurePrepared(all[0].Topic); err != nil {
		c.listener.core.Log.Error("dedup: the consumer gets no messages of this topic; the next rebalance tries again",
			"consumerGroup", c.listener.group, "topic", all[0].Topic, "error", err)
		return nil
	}
	return c.monitor.queues.assign(all, c.settings.Strategy(group, id, all, ids))
}

// ensurePrepared commits a topic's initial offsets if Run has not, as when the user starts the consumer directly.
func (c *client) ensurePrepared(topic string) error {
	if c.listener.client.Load() != c {
		return errors.New("its listener serves another consumer: give each consumer a listener of its own")
	}
	if _, prepared := c.monitor.topics.Load(topic); prepared {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil || c.stopped {
		return cmp.Or(c.err, errors.New("the listener was shut down"))
	}
	if c.stopMonitor == nil {
		c.stopMonitor = c.monitor.start()
	}
	return c.prepare(context.Background(), topic, cmp.Or(subscriptions(c.push)[topic], Tags()))
}

// prepare gives the group a valid offset in every queue of a topic, checks that the brokers support the selector,
// and adds the topic to the offset monitor. The topic name includes the namespace.
func (c *client) prepare(ctx context.Context, topic string, selector consumer.MessageSelector) error {
	if err := checkSelector(selector); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	prepared, err := c.brokers.PrepareOffsets(ctx, topic, c.settings.FromWhere == consumer.ConsumeFromLastOffset)
	for _, r := range prepared.Resets {
		c.listener.core.Health.Reset(ctx, r)
	}
	if err == nil {
		err = c.brokers.CheckFilter(ctx, topic, selector)
	}
	if err == nil {
		c.monitor.watch(topic, prepared)
	}
	return err
}

// prepareTimeout limits the broker requests that set up one topic before it is consumed.
const prepareTimeout = 30 * time.Second

// prepareRetries creates the group's retry topic on the brokers of the given topics, and commits its initial
// offsets. A failed creation is only logged, because the first retry also creates the topic.
func (c *client) prepareRetries(ctx context.Context, topics []string) error {
	creating, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	topic := rmq.RetryPrefix + c.brokers.Group
	if err := c.brokers.CreateRetryTopic(creating, topics); err != nil {
		c.listener.core.Log.Warn("dedup: the retry topic could not be created, so the first retry can take a minute",
			"topic", topic, "error", err)
	}
	err := c.prepare(ctx, topic, Tags())
	if rmq.IsTopicMissing(err) {
		c.monitor.watch(topic, rmq.Prepared{})
		return nil
	}
	return err
}

// stop shuts down the push consumer, and then the offset monitor. The monitor goes last because the consumer's final
// commit can overwrite an offset that the monitor has corrected. After stop, start fails.
func (c *client) stop(push Stopper) error {
	c.mu.Lock()
	c.stopped = true
	stopMonitor := c.stopMonitor
	c.mu.Unlock()
	if stopMonitor != nil {
		defer stopMonitor()
	}
	// A start subscribes the consumer to its retry topic. Without a start, the client would panic in Shutdown.
	all := subscriptions(push)
	_, started := all[rmq.RetryPrefix+rmq.InNamespace(c.settings.Namespace, c.settings.GroupName)]
	if all != nil && !started {
		return nil
	}
	return shutDown(push)
}

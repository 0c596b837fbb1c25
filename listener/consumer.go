package listener

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// NewPushConsumer returns the push consumer of l. Use it in place of rocketmq.NewPushConsumer, with the same
// options. Group, namespace, batch size, retries and timeout are those of l, and the instance name is unique.
//
// Unlike the client's own consumer, this one skips no message in silence:
//
//   - ConsumeFromLastOffset, the default, applies only to the first start of the group on a topic. A queue
//     that appears later is read from its oldest message.
//   - Start fails if a topic, the group or a right is missing, and can then be called again. It gives up after
//     30 seconds for a topic. It also fails if the key setting of a topic has changed; see [Topic].SameKeyAs.
//   - Every five seconds the offsets are compared with the queues. One that is out of range is reported and
//     moved, and a topic that was created again is read from its oldest message.
//   - Subscribe accepts tags that are not ASCII, and refuses a second subscription to a topic.
//   - The listener can send single messages to the retry topic and the dead-letter queue. So a finished message
//     does not become a dead letter with the rest of its batch, and one that finds its key taken on its last
//     retry gets all its retries again, up to 3 times.
//
// It refuses options that differ from those of l, broadcasting, orderly consumption and ConsumeFromTimestamp.
// No server is contacted. The consumer is safe for concurrent use.
func (l *DedupConcurrentListener) NewPushConsumer(options ...consumer.Option) (rocketmq.PushConsumer, error) {
	c, queues := &pushConsumer{listener: l, topics: map[string]consumer.MessageSelector{}}, newAssignment()
	var given clientSettings
	all := slices.Concat(l.consumerDefaults(), options, []consumer.Option{
		given.read(),
		// Start stores the offsets of a first start, so the client finds none only in queues that came later.
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset),
		consumer.WithStrategy(func(group, id string, all []*primitive.MessageQueue, ids []string) []*primitive.MessageQueue {
			return queues.assign(all, given.Strategy(group, id, all, ids))
		}),
	})
	client, err := rocketmq.NewPushConsumer(all...)
	if err != nil {
		return nil, fmt.Errorf("listener: consumer: %w", err)
	}
	if err := given.validate(l); err != nil {
		return nil, err
	}
	c.PushConsumer, c.fromLast = client, given.FromWhere == consumer.ConsumeFromLastOffset
	c.brokers = rmq.NewGroupClient(given.admin(), l.Settings())
	c.monitor = &monitor{brokers: c.brokers, queues: queues}
	l.sendWith(c.brokers.Send)
	return c, nil
}

func (l *DedupConcurrentListener) consumerDefaults() []consumer.Option {
	o := &l.options
	return []consumer.Option{
		consumer.WithGroupName(l.group),
		consumer.WithNamespace(o.Namespace),
		consumer.WithConsumeMessageBatchMaxSize(o.BatchSize),
		consumer.WithMaxReconsumeTimes(o.MaxReconsumeTimes),
		consumer.WithConsumeTimeout(o.ConsumeTimeout),
		// The client's default is the process id, which is the same in all containers of a host network.
		consumer.WithInstance("dedup-consumer-" + store.NewOwner().String()[:16]),
	}
}

// pushConsumer adds the checks of NewPushConsumer to the client's consumer.
type pushConsumer struct {
	rocketmq.PushConsumer
	listener *DedupConcurrentListener
	brokers  rmq.GroupClient
	monitor  *monitor
	fromLast bool // a first start skips the messages that are there

	mu          sync.Mutex                          // guards what follows
	topics      map[string]consumer.MessageSelector // by name, with the namespace
	stopMonitor func()                              // nil before the start
	shutDown    bool
}

// Subscribe has callback get the messages of topic that selector chooses.
func (c *pushConsumer) Subscribe(topic string, selector consumer.MessageSelector, callback Callback) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := rmq.InNamespace(c.listener.options.Namespace, topic)
	if _, subscribed := c.topics[name]; subscribed {
		return errSubscribed
	}
	selector, err := brokerSelector(selector)
	if err != nil {
		return err
	}
	if c.stopMonitor != nil {
		if err := c.checkKeys(name); err != nil {
			return err
		}
		if err := c.prepare(name, selector); err != nil {
			return err
		}
	}
	callback = c.monitor.observing(c.listener.repeatingSends(callback))
	if err := c.PushConsumer.Subscribe(topic, selector, callback); err != nil {
		return err
	}
	c.topics[name] = selector
	return nil
}

// Unsubscribe ends the subscription to topic.
func (c *pushConsumer) Unsubscribe(topic string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := rmq.InNamespace(c.listener.options.Namespace, topic)
	delete(c.topics, name)
	c.monitor.topics.Delete(name)
	return c.PushConsumer.Unsubscribe(topic)
}

// Start prepares the group on the brokers, and then starts the client and the monitor.
func (c *pushConsumer) Start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.shutDown:
		return errors.New("listener: start: the consumer was shut down: make a new one")
	case c.stopMonitor != nil:
		return nil
	case len(c.topics) == 0:
		return errors.New("listener: start: subscribe to a topic first")
	}
	if err := c.checkKeys(slices.Sorted(maps.Keys(c.topics))...); err != nil {
		return fmt.Errorf("listener: start: %w", err)
	}
	for topic, selector := range c.topics {
		if err := c.prepare(topic, selector); err != nil {
			return fmt.Errorf("listener: start: %w", err)
		}
	}
	if err := c.prepareRetries(); err != nil {
		return fmt.Errorf("listener: start: %w", err)
	}
	if err := c.PushConsumer.Start(); err != nil {
		c.shutDown = true // the client has shut itself down
		return fmt.Errorf("listener: start: %w", err)
	}
	c.stopMonitor = c.monitor.start()
	return nil
}

// checkKeys refuses topics whose key setting has changed. It takes their names with the namespace.
func (c *pushConsumer) checkKeys(topics ...string) error {
	if namespace := c.listener.options.Namespace; namespace != "" {
		for i := range topics {
			topics[i] = strings.TrimPrefix(topics[i], namespace+"%")
		}
	}
	return c.listener.health.CheckKeys(context.Background(), topics...)
}

func (c *pushConsumer) prepare(topic string, selector consumer.MessageSelector) error {
	ctx, cancel := rmq.WithDefaultTimeout(context.Background())
	defer cancel()
	done, err := c.brokers.PrepareOffsets(ctx, topic, c.fromLast)
	for _, r := range done.Resets {
		c.listener.health.Reset(ctx, r)
	}
	if err == nil {
		err = c.brokers.CheckFilter(ctx, topic, selector)
	}
	if err == nil {
		c.monitor.watch(topic, done)
	}
	return err
}

// prepareRetries does not fail if the retry topic cannot be created yet: the first retry creates it.
func (c *pushConsumer) prepareRetries() error {
	ctx, cancel := rmq.WithDefaultTimeout(context.Background())
	defer cancel()
	topic := rmq.RetryPrefix + c.brokers.Group
	if err := c.brokers.CreateRetryTopic(ctx, slices.Collect(maps.Keys(c.topics))); err != nil {
		c.listener.log.Warn("dedup: the retry topic could not be created, so the first retry can take a minute",
			"topic", topic, "error", err)
	}
	err := c.prepare(topic, consumer.MessageSelector{Type: consumer.TAG})
	if rmq.IsTopicMissing(err) {
		c.monitor.watch(topic, rmq.Prepared{})
		return nil
	}
	return err
}

// Shutdown stops the client and then the monitor, which stores the offsets that it was about to move.
func (c *pushConsumer) Shutdown() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	running := c.stopMonitor != nil && !c.shutDown
	c.shutDown = true
	if !running {
		return nil // the client panics if it was never started
	}
	defer c.stopMonitor()
	return c.PushConsumer.Shutdown()
}

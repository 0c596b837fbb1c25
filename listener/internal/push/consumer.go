package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/parallel"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// ErrSecondConsumer indicates that two consumers were created for one listener.
var ErrSecondConsumer = errors.New("the listener is already used by another consumer: create one listener per consumer")

// Consumer starts and stops a push consumer created with a [Factory], and keeps its offsets valid.
type Consumer struct {
	settings *clientSettings
	err      error // lists the unsupported settings
	brokers  rmq.GroupClient
	monitor  *monitor
	locks    *queueLocks // nil unless the consumer is orderly
	log      *slog.Logger
	pulled   pulledMessages
	last     lastOffsets
	doubled  bool // the client starts twice as many callbacks as configured

	publisher   *rmq.Publisher
	retrier     *Retrier
	interceptor primitive.Interceptor // the chain of the user's interceptors, or nil

	mu          sync.Mutex // guards the fields below, and is held while a topic is prepared
	stopMonitor func()     // nil until the consumer has started
	push        Stopper    // the push consumer; nil until Start
	stopped     bool
}

// Err returns an error listing the client settings that the listener does not support, if any.
func (c *Consumer) Err() error { return c.err }

// Retrier returns the Retrier for the batches of a concurrent consumer.
func (c *Consumer) Retrier() *Retrier { return c.retrier }

// Goroutines returns the value that the user passed to WithConsumeGoroutineNums, or the client's default.
func (c *Consumer) Goroutines() int { return c.settings.ConsumeGoroutineNums }

// HasExtraGoroutines reports whether the client's per-topic callback limit is twice the value of Goroutines.
func (c *Consumer) HasExtraGoroutines() bool { return c.doubled }

// SuspendTime returns the value passed to WithSuspendCurrentQueueTimeMillis, or 0 if it is not set.
//
// Client bug: the client ignores that option when a callback suspends its queue (TestClientIgnoresItsSuspendTime).
func (c *Consumer) SuspendTime() time.Duration { return c.settings.SuspendCurrentQueueTimeMillis }

// Observe marks a delivered message's queue as active. For a message at offset 0, it also saves the broker timestamp.
// Comparing the timestamp later reveals a topic that was deleted and recreated, even between two polls.
func (c *Consumer) Observe(ctx context.Context, msg *primitive.MessageExt) {
	if msg.Queue == nil || msg.Queue.Topic == "" {
		return
	}
	c.monitor.activity.noteMessage(*msg.Queue)
	if msg.QueueOffset == 0 {
		c.monitor.remember(ctx, *msg.Queue, msg.StoreTimestamp)
	}
}

// Queue is the client's state for a queue that it has consumed.
type Queue interface {
	// IsDroppd reports whether the client has released the queue, for example after a rebalance. If so, it ignores the
	// results of the queue's callbacks.
	IsDroppd() bool
}

// Queue returns the client's state for a queue, or nil if it is unknown. It must only be called after Start.
func (c *Consumer) Queue(q primitive.MessageQueue) Queue {
	return queueIn(c.monitor.activity.processQueues, q)
}

// QueueOf is [Consumer.Queue] for a push consumer that a framework has created. c may be nil.
func QueueOf(c any, q primitive.MessageQueue) Queue { return queueIn(processQueuesOf(c), q) }

// KeepQueues keeps a push consumer from dropping the queues of a topic for two minutes. c may be nil.
//
// Client bug: it drops a queue whose callbacks have blocked its pulls for that long, and pulls the messages again. The
// old ones stay in memory while the callbacks of another queue take all goroutines.
func KeepQueues(c any, topic string) {
	queues := processQueuesOf(c)
	if queues == nil {
		return
	}
	for name, state := range queues.Range {
		if q, _ := name.(primitive.MessageQueue); q.Topic == topic {
			keepQueue(state)
		}
	}
}

// holdPull blocks a pull until its topic is no longer paused manually, or the client has dropped its queue.
//
// Client bug: a dropped queue's messages stay in memory until the client has started a goroutine for each message of
// its last pull. During a pause, the waiting callbacks of other queues take all goroutines.
func (c *Consumer) holdPull(q primitive.MessageQueue, awaitResume func(topic string) bool) {
	topic := strings.TrimPrefix(q.Topic, rmq.InNamespace(c.settings.Namespace, ""))
	queue := c.Queue(q)
	for queue != nil && !queue.IsDroppd() && awaitResume(topic) {
		keepQueue(queue)
	}
}

func keepQueue(queue any) {
	if pulled := lastPullTimeOf(queue); pulled != nil {
		pulled.Store(time.Now())
	}
}

func queueIn(queues *sync.Map, q primitive.MessageQueue) Queue {
	if queues == nil {
		return nil
	}
	entry, _ := queues.Load(q)
	state, _ := entry.(Queue)
	return state
}

// After returns the message that an orderly consumer will deliver after msg, or nil if it is unknown. Call it once
// for each message.
func (c *Consumer) After(q primitive.MessageQueue, msg *primitive.MessageExt) *primitive.MessageExt {
	return c.pulled.after(q, msg)
}

// IsLast reports whether offset is the last offset that an orderly consumer has pulled from q.
func (c *Consumer) IsLast(q primitive.MessageQueue, offset int64) bool {
	return c.last.isLast(q, offset)
}

// Start commits the group's initial offsets, creates its retry topic, and starts the consumer and the monitor.
func (c *Consumer) Start(
	ctx context.Context, push rocketmq.PushConsumer, topics map[string]consumer.MessageSelector,
) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopMonitor != nil || c.stopped {
		return errors.New("the consumer was already started or stopped: create a new one")
	}
	if err := c.prepareAll(ctx, topics); err != nil {
		return err
	}
	if !c.brokers.Orderly {
		c.publisher.Refresh(ctx)
	}
	c.monitor.activity.processQueues = processQueuesOf(push)
	if err := push.Start(); err != nil {
		c.stopped = true
		c.monitor.brokers.Pool.Close()
		return fmt.Errorf("%w; the client cannot be started twice, so create a new consumer", err)
	}
	c.push = push
	c.monitor.client = push
	c.stopMonitor = c.startMonitor(newRebalancer(push))
	return nil
}

// startMonitor starts the background work, and returns a function that stops it. r may be nil.
func (c *Consumer) startMonitor(r *rebalancer) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	if r != nil {
		c.monitor.onRouteChange = r.refreshRoutes
		go r.run(ctx)
		if c.locks != nil {
			running.Go(func() { c.locks.run(ctx, r) })
		}
	}
	running.Go(func() { c.monitor.run(ctx) })
	if !c.brokers.Orderly {
		running.Go(func() { c.publisher.Run(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// CheckNewTopic validates a new subscription's key setting and selector, and commits its initial offsets. It is a no-op
// before Start, which does the same for every topic.
func (c *Consumer) CheckNewTopic(topic string, selector consumer.MessageSelector) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopMonitor == nil {
		return nil
	}
	if err := c.brokers.Keys.Check(context.Background(), topic); err != nil {
		return err
	}
	return c.prepareLater(rmq.InNamespace(c.settings.Namespace, topic), selector)
}

// Shutdown stops the push consumer, and then the offset monitor. The monitor goes last because the consumer's final
// commit can overwrite an offset that the monitor has corrected. Start fails after Shutdown.
func (c *Consumer) Shutdown(push Stopper) error {
	c.mu.Lock()
	c.stopped = true
	stopMonitor := c.stopMonitor
	c.mu.Unlock()
	defer c.monitor.brokers.Pool.Close()
	if stopMonitor != nil {
		defer stopMonitor()
	}
	return Shutdown(push)
}

// subscriptions returns the selectors by topic, or nil before Start.
func (c *Consumer) subscriptions() map[string]consumer.MessageSelector {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Subscriptions(c.push)
}

// IsRunning reports whether the consumer has started and has not been shut down.
func (c *Consumer) IsRunning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopMonitor != nil && !c.stopped
}

// assign is the client's rebalance strategy. It takes no queues of a topic whose initial offsets could not be
// committed, because the client would read those queues from their oldest message.
func (c *Consumer) assign(group, id string, all []*primitive.MessageQueue, ids []string) []*primitive.MessageQueue {
	if len(all) == 0 {
		return nil
	}
	topic := all[0].Topic
	if err := c.ensurePrepared(topic); err != nil {
		c.log.Error("dedup: cannot consume from this topic; retrying at the next rebalance",
			"topic", topic, "error", err)
		return nil
	}
	own := c.monitor.queues.assign(all, c.settings.Strategy(group, id, all, ids))
	if c.locks == nil {
		return own
	}
	return c.locks.assign(topic, own)
}

// ensurePrepared commits a topic's initial offsets if the monitor does not have the topic, as when it was
// subscribed during the start.
func (c *Consumer) ensurePrepared(topic string) error {
	if _, prepared := c.monitor.topics.Load(topic); prepared {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return errors.New("the listener has been shut down")
	}
	return c.prepareLater(topic, cmp.Or(Subscriptions(c.push)[topic], allTags))
}

// prepareAll prepares the topics subscribed at startup, and then the retry topic. The names have no namespace.
func (c *Consumer) prepareAll(ctx context.Context, topics map[string]consumer.MessageSelector) error {
	brokers := c.brokers.Caching()
	defer brokers.Pool.Close()
	names := slices.Sorted(maps.Keys(topics))
	qualified := make([]string, len(names))
	err := parallel.Each(len(names), func(i int) error {
		qualified[i] = rmq.InNamespace(c.settings.Namespace, names[i])
		return c.prepare(ctx, brokers, qualified[i], topics[names[i]])
	})
	if err != nil {
		return err
	}
	return c.prepareRetries(ctx, brokers, qualified)
}

// prepareLater prepares a topic of a consumer that is already running.
func (c *Consumer) prepareLater(topic string, selector consumer.MessageSelector) error {
	brokers := c.brokers.Caching()
	defer brokers.Pool.Close()
	return c.prepare(context.Background(), brokers, topic, selector)
}

// prepare gives the group a valid offset in every queue of a topic, checks that the brokers support the selector,
// and adds the topic to the offset monitor. The topic name includes the namespace.
//
// Client bug: with ConsumeFromLastOffset it skips the messages of every queue without an offset, including a queue that
// was added to a topic that the group consumes (TestClientSkipsTheMessagesOfANewQueue).
func (c *Consumer) prepare(
	ctx context.Context, brokers rmq.GroupClient, topic string, selector consumer.MessageSelector,
) error {
	if err := checkSelector(selector); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	prepared, err := brokers.PrepareOffsets(ctx, topic, c.settings.FromWhere == consumer.ConsumeFromLastOffset)
	for _, r := range prepared.Resets {
		c.brokers.Health.Reset(ctx, r)
	}
	if prepared.Skipped > 0 {
		c.log.Warn("dedup: the group has no offsets for this topic, so it skips the existing messages (the count includes "+
			"any that were already handled); if the group has read this topic before, stop the consumers, and use mqadmin "+
			"resetOffsetByTime to go back to just before the oldest unfinished message",
			"topic", topic, "skipped", prepared.Skipped)
	}
	if prepared.FirstOffsets != nil {
		name := strings.TrimPrefix(topic, rmq.InNamespace(c.settings.Namespace, ""))
		c.brokers.Health.SaveFirstOffsets(ctx, name, prepared.FirstOffsets)
	}
	if err == nil {
		err = brokers.CheckFilter(ctx, topic, selector)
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
//
// Client bug: the client's first heartbeat creates the retry topic, but it looks for that topic only every 30 seconds
// (TestClientDoesNotLookUpAMissingRoute).
func (c *Consumer) prepareRetries(ctx context.Context, brokers rmq.GroupClient, topics []string) error {
	creating, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	topic := rmq.RetryPrefix + c.brokers.Group
	if err := brokers.CreateRetryTopic(creating, topics); err != nil {
		c.log.Warn("dedup: could not create the retry topic, so the first retry may be delayed by a minute",
			"topic", topic, "error", err)
	}
	err := c.prepare(ctx, brokers, topic, allTags)
	if rmq.IsTopicMissing(err) {
		c.monitor.watch(topic, rmq.Prepared{})
		return nil
	}
	return err
}

package listener

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// NewPushConsumer replaces rocketmq.NewPushConsumer, and takes the same options. Only the name servers are required,
// such as consumer.WithNameServer([]string{"rocketmq:9876"}). One listener serves one consumer.
//
// Subscribe with a callback from Each, Wrap, Tx or TxBatch, and put your middleware inside it, as in
// l.Each(withTimeout(charge)). Each topic takes one subscription. Then call [DedupConcurrentListener.Run].
//
// An existing service can keep calling the consumer's Start and Shutdown, which start and close the listener. The
// process must not exit before Shutdown has returned, or running handlers are cut off and run again.
//
// The listener takes the namespace, the batch size, the number of retries and the timeout from the options, and repeats
// the checks of its constructor with them. It refuses broadcasting, ConsumeFromTimestamp, and values that contradict
// its group, its order or its [Options]. docs/rocketmq.md lists the options that work differently than with the plain
// client.
//
// Unlike a plain consumer, this one skips no message in silence:
//
//   - ConsumeFromLastOffset, the default, applies only to the first start of the group on a topic. A queue
//     that appears later is read from its oldest message.
//   - The offsets are compared with the queues every five seconds, or once a minute while a queue is idle. One that
//     is out of range is reported and moved, and a topic that was created again is read from its oldest message.
//   - Interceptors run around the handler, so they do not see skipped duplicates. If one fails or panics, its messages
//     are retried. It cannot turn the failure of a handler into a success; see docs/rocketmq.md#interceptors.
//   - The listener can send single messages to the retry topic and the dead-letter queue. So a finished message
//     does not become a dead letter with the rest of its batch, and one that finds its key busy on its last
//     retry gets all its retries again, up to 3 times. An orderly listener sends only dead letters.
//
// It prefetches about 64 MB of messages, unless you set WithPullThresholdSizeForTopic. Under a backlog it may claim the
// next messages early, but runs no more callbacks for a topic than WithConsumeGoroutineNums allows.
//
// Call [LogTo] first, because the client's built-in logger prints message bodies.
func (l *base) NewPushConsumer(o ...consumer.Option) (rocketmq.PushConsumer, error) {
	earlier := l.consumers.Current()
	client, err := rocketmq.NewPushConsumer(l.consumers.Options(o)...)
	managed := l.consumers.Current()
	if managed == earlier {
		return nil, fmt.Errorf("listener: new push consumer: %w", push.ErrSecondConsumer)
	}
	if err != nil {
		err = fmt.Errorf("check consumer.WithNameServer: %w", err)
	}
	if err := errors.Join(err, managed.Err()); err != nil {
		l.own.Store(nil)
		return nil, fmt.Errorf("listener: new push consumer: %w", err)
	}
	c := &pushConsumer{PushConsumer: client, listener: l, managed: managed, replaces: earlier != nil}
	if managed.HasExtraGoroutines() {
		c.limiter = &callbackLimiter{listener: l, size: managed.Goroutines(), queueOf: managed.Queue}
	}
	l.own.Store(c)
	return c, nil
}

// pushConsumer is a consumer that subscribes, starts and stops through its listener.
type pushConsumer struct {
	rocketmq.PushConsumer
	listener *base
	managed  *push.Consumer
	limiter  *callbackLimiter // nil if the client starts only as many callbacks as the user has asked for
	replaces bool             // the listener has made another consumer before, which can no longer start

	mu sync.Mutex // is held during a subscription and a start
}

// errForeignCallback refuses a function that the listener has not made. Without the listener, duplicates would run.
// Around the listener's callback, a function could change its context, its batch or its answer.
var errForeignCallback = errors.New("pass the result of the listener's Wrap, Each, Tx or TxBatch itself, and put " +
	"your middleware inside it, as in l.Wrap(middleware(callback)) or l.Each(middleware(handler)); if the topic must " +
	"not skip duplicates, also set its Policy.Mode to dedup.Shadow")

// Subscribe checks the callback and the selector, and tells the listener the topic of the handler.
func (c *pushConsumer) Subscribe(topic string, selector consumer.MessageSelector, cb Callback) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := callbackOf(cb)
	if known == nil {
		return fmt.Errorf("listener: subscribe to %s: %w", topic, errForeignCallback)
	}
	if err := c.subscribe(topic, selector, known); err != nil {
		known.listener.core.Handlers.Remove(known.handler)
		return fmt.Errorf("listener: subscribe to %s: %w", topic, err)
	}
	c.listener.core.Handlers.Set(topic, known.handler)
	return nil
}

func (c *pushConsumer) subscribe(topic string, selector consumer.MessageSelector, cb *callback) error {
	if c.isReplaced() {
		return push.ErrSecondConsumer
	}
	selector, err := push.BrokerSelector(selector)
	if err != nil {
		return err
	}
	if _, subscribed := c.listener.subscribedTopics(c.PushConsumer)[topic]; subscribed {
		return errors.New("the consumer has subscribed to this topic already, and would drop the messages of " +
			"the first subscription: subscribe once, with tags such as \"created || paid\"")
	}
	if cb.listener != c.listener {
		return errors.New("the callback belongs to another listener: take it from the one that has made this consumer")
	}
	if err := c.listener.core.CheckHandler(topic, cb.handler); err != nil {
		return err
	}
	if err := c.managed.CheckNewTopic(topic, selector); err != nil {
		return err
	}
	consume := cb.consume
	if c.limiter != nil {
		consume = c.limiter.limit(topic, consume)
	}
	return c.PushConsumer.Subscribe(topic, selector, consume)
}

// Start starts the listener. As with the plain client, a further call only looks up the topics of new subscriptions.
func (c *pushConsumer) Start() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.listener
	if c.isReplaced() {
		return fmt.Errorf("listener: start: %w", push.ErrSecondConsumer)
	}
	if !c.managed.IsRunning() {
		return l.Start(context.Background())
	}
	if err := c.PushConsumer.Start(); err != nil { // The client has shut itself down.
		return fmt.Errorf("listener: start: %w", errors.Join(err, l.Close()))
	}
	return nil
}

// Shutdown closes the listener, unless that serves another consumer by now.
func (c *pushConsumer) Shutdown() error {
	if c.isReplaced() {
		return nil
	}
	return c.listener.Close()
}

// isReplaced reports whether the listener has made another consumer since this one.
func (c *pushConsumer) isReplaced() bool { return c.listener.consumers.Current() != c.managed }

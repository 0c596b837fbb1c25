package listener

import (
	"context"
	"fmt"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// Start calls [DedupConcurrentListener.Run] in the background. It returns nil when the consumer has started, or the
// reason why it has not. The context limits only the start; call [DedupConcurrentListener.Close] to stop.
func (l *base) Start(ctx context.Context, c rocketmq.PushConsumer) error {
	return l.core.Start(ctx, l.ready, func(ctx context.Context) error { return l.Run(ctx, c) })
}

// Close stops the listener, and waits for the running handlers as Run does at its end. After Start, it returns the
// error with which the listener ended. If you have called Run, that call ends and returns the error instead.
// You may call Close at any time and more than once, but not from a handler. The store stays open.
//
// Close does not stop a consumer that was started without the listener; use [DedupConcurrentListener.Shutdown].
func (l *base) Close() error { return l.core.Close() }

// NewPushConsumer replaces rocketmq.NewPushConsumer in a service that calls the consumer's Start and Shutdown. These
// methods then call the listener's Start and Close. The options go through [DedupConcurrentListener.ConsumerOptions],
// and must include the name servers or a resolver.
//
// Subscribe with the listener's Subscribe, or wrap your callback. A plain callback is not protected from duplicates.
func (l *base) NewPushConsumer(o ...consumer.Option) (rocketmq.PushConsumer, error) {
	c, err := rocketmq.NewPushConsumer(l.ConsumerOptions(nil, o...)...)
	if err != nil {
		return nil, fmt.Errorf("listener: new push consumer: %w", err)
	}
	return &pushConsumer{PushConsumer: c, listener: l}, nil
}

// pushConsumer is a consumer that starts and stops through its listener.
type pushConsumer struct {
	rocketmq.PushConsumer
	listener *base
}

// Subscribe makes the same checks as the listener's Subscribe.
func (c *pushConsumer) Subscribe(topic string, selector consumer.MessageSelector, cb Callback) error {
	selector, err := push.BrokerSelector(selector)
	if err == nil {
		err = c.listener.checkSubscription(c.PushConsumer, topic, selector)
	}
	if err != nil {
		return fmt.Errorf("listener: subscribe to %s: %w", topic, err)
	}
	return c.PushConsumer.Subscribe(topic, selector, cb)
}

func (c *pushConsumer) Start() error { return c.listener.Start(context.Background(), c.PushConsumer) }

func (c *pushConsumer) Shutdown() error { return c.listener.Close() }

// unwrap returns the client's own consumer if c comes from NewPushConsumer, and c otherwise. C is an interface that
// rocketmq.PushConsumer satisfies.
func unwrap[C any](c C) C {
	if wrapper, ok := any(c).(*pushConsumer); ok {
		c, _ = wrapper.PushConsumer.(C)
	}
	return c
}

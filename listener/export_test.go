package listener

import (
	"context"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// SendWith replaces the requests with which a listener sends single messages.
func (l *base) SendWith(send func(context.Context, *primitive.Message, int32) error) {
	l.sender.Use(func(ctx context.Context, m *primitive.MessageExt, retries int32) error {
		return send(ctx, &m.Message, retries)
	})
}

// ClientConsumerWarnings are the warnings for a consumer that a framework creates.
func (o Options) ClientConsumerWarnings() []string { return texts(o.warnings(false)) }

// Warnings are the conflicts that the constructor logs.
func (o Options) Warnings() []string { return texts(o.warnings(true)) }

// Drain shuts down a listener that was never started, with limit as its DrainTimeout.
func (l *base) Drain(limit time.Duration, c Stopper) error {
	l.core.Rules.Options.DrainTimeout = limit
	return l.shutdown(c)
}

func texts(warnings []*settings.FieldError) (all []string) {
	for _, w := range warnings {
		all = append(all, w.Error())
	}
	return all
}

// Limit returns the function that the client gets for the topic "orders" if it starts twice as many callbacks as size.
func (l *base) Limit(size int, queue push.Queue, cb Callback) Callback {
	queueOf := func(primitive.MessageQueue) push.Queue { return queue }
	return (&callbackLimiter{listener: l, size: size, queueOf: queueOf}).limit("orders", cb)
}

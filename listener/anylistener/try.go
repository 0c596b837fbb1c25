package anylistener

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// defaultKeepAliveInterval is well below the default redelivery timeout of JetStream, which is 30 seconds.
const defaultKeepAliveInterval = 5 * time.Second

// TryListener runs the handlers of one consumer group once per business key, for a broker that acknowledges each
// message and redelivers by itself, such as RabbitMQ. It keeps no order. It is safe for concurrent use.
type TryListener struct {
	base
	tries *consumer.OneTry[*call]
}

// Delivery is one delivery of a message, for [TryListener.Try].
type Delivery struct {
	Message

	// Redelivered must be set if the broker says that it has delivered this message before. If a dead letter arrives
	// with this flag, Try answers DeadLetter again. Without the flag, Try assumes that you have moved the dead letter
	// back into its queue, and runs it.
	Redelivered bool

	// KeepAlive is optional. It must tell the broker that the message is still being worked on, and must have a
	// timeout. Try calls it from another goroutine after each KeepAliveInterval, and never after it has returned.
	KeepAlive         func() error
	KeepAliveInterval time.Duration // 0: 5 seconds
}

// Action is what to tell the broker about a message. The zero Action is Redeliver, which loses nothing.
type Action uint8

// The actions.
const (
	Redeliver  Action = iota // Have the message delivered again after Result.Delay.
	Ack                      // Acknowledge the message: its work is done.
	DeadLetter               // Store the message in the dead-letter queue, and acknowledge it only after that.
)

// String returns the action's name for logs.
func (a Action) String() string {
	switch a {
	case Redeliver:
		return "redeliver"
	case Ack:
		return "ack"
	case DeadLetter:
		return "dead letter"
	}
	return fmt.Sprintf("Action(%d)", uint8(a))
}

// Result is the answer of [TryListener.Try]. The zero Result asks for another delivery.
type Result struct {
	Action Action
	Delay  time.Duration // with Redeliver, the pause before the next delivery
	Err    error         // why Action is not Ack; only for logs and dead letters
}

// NewTryListener returns a [TryListener] for a consumer group. The error lists every bad argument. The store is not
// contacted.
func NewTryListener(group string, s store.Store, o Options) (*TryListener, error) {
	l := &TryListener{base: base{oneTry: true}}
	if err := l.init(group, s, o); err != nil {
		return nil, err
	}
	l.tries = consumer.NewOneTry(l.consumer, l.options.Retries)
	return l, nil
}

// Try skips a duplicate, otherwise calls handler at most once, and returns what to tell the broker. The handler
// returns nil when its work is done, and must not acknowledge the message itself. An error or a panic uses an attempt,
// and a [dedup.Permanent] error makes the message a dead letter at once.
//
// Attempts are counted in the store. A busy key, a store outage and a shutdown use none. Try waits up to
// Policy.BusyWait for a busy key, up to Policy.StoreWait for the store, and until Run has begun. If ctx has
// ended or Run is ending, it asks for another delivery. An invalid argument also ends Run with an error.
//
// The context of handler and its changes to the message are treated as in [Listener.Handle].
func (l *TryListener) Try(ctx context.Context, d Delivery, handler func(context.Context) error) Result {
	return l.try(ctx, d, &call{handler: handler})
}

// TryTx is [TryListener.Try] with a handler that runs in a transaction, as in [Listener.HandleTx]. A run that crashes
// the process is rolled back, and uses no attempt.
func (l *TryListener) TryTx(ctx context.Context, d Delivery, handler func(context.Context, *sql.Tx) error) Result {
	return l.try(ctx, d, &call{txHandler: handler})
}

func (l *TryListener) try(ctx context.Context, d Delivery, c *call) Result {
	c.message = d.Message
	c.redelivered = d.Redelivered
	c.keepAlive = d.KeepAlive
	c.keepAliveInterval = d.KeepAliveInterval
	var r Result
	err := l.handle(ctx, c, func(ctx context.Context, c *call) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		r = l.deliverOnce(ctx, c)
		return nil
	})
	if err != nil {
		return Result{Action: Redeliver, Delay: consumer.RedeliveryPause, Err: err}
	}
	return r
}

// deliverOnce delivers a message. After a failure it undoes the handler's changes, because the caller may publish the
// message to a retry queue.
func (l *TryListener) deliverOnce(ctx context.Context, c *call) Result {
	original := c.message.clone()
	action, pause, cause := l.deliver(ctx, c, l.process)
	if action == consumer.Acknowledge {
		return Result{Action: Ack}
	}
	c.message.restore(&original)
	if action == consumer.DeadLetter {
		return Result{Action: DeadLetter, Err: cause}
	}
	return Result{Action: Redeliver, Delay: pause, Err: cause}
}

// process is the processFunc of Try. It keeps the broker from redelivering the message while the engine has it.
func (l *TryListener) process(ctx context.Context, batch *consumer.Batch[*call]) (consumer.Action, time.Duration) {
	it := batch.Items[0]
	c := it.Source
	d := &it.Delivery
	// Messages with equal bodies are different messages if a header gives them different fingerprints.
	if c.message.ID == "" {
		d.Message ^= uint64(d.Fingerprint)
	}
	if c.keepAlive != nil {
		stop := l.keepAlive(c, d.Policy.BusyWait+d.Policy.StoreWait+d.Policy.MaxConsumeTime)
		defer stop()
	}
	return l.tries.Try(ctx, it)
}

// keepAlive calls Delivery.KeepAlive regularly. It ends after limit, so that a handler that hangs does not keep its
// message for ever. The returned function stops it, and waits for a call that is under way.
func (l *TryListener) keepAlive(c *call, limit time.Duration) (stop func()) {
	interval := cmp.Or(c.keepAliveInterval, defaultKeepAliveInterval)
	end := time.Now().Add(limit)
	ctx, cancel := context.WithCancel(context.Background())
	var calling sync.WaitGroup
	calling.Add(1)
	first := time.AfterFunc(interval, func() {
		defer calling.Done()
		logged := false
		for ctx.Err() == nil && time.Now().Before(end) {
			err := consumer.Protect(c.keepAlive)
			if err != nil && !logged {
				logged = true
				l.consumer.Log.Warn("dedup: Delivery.KeepAlive has failed, so the broker may deliver the message again",
					"consumerGroup", l.consumer.Rules.Options.Group, "topic", c.message.Topic, "msgId", c.message.ID, "error", err)
			}
			sleep.For(ctx, interval)
		}
	})
	return func() {
		cancel()
		if !first.Stop() {
			calling.Wait()
		}
	}
}

package anylistener

import (
	"cmp"
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// defaultKeepAliveInterval is well below the default redelivery timeout of JetStream, which is 30 seconds.
const defaultKeepAliveInterval = 5 * time.Second

// Result says what to tell the broker after [Listener.Try]. At most one of Ack and DeadLetter is set. If neither is, as
// in the zero Result, have the message delivered again after Delay.
type Result struct {
	Ack        bool          // acknowledge the message: its work is done
	DeadLetter bool          // move the message to the dead-letter queue
	Delay      time.Duration // the pause before the next delivery
	Err        error         // why Ack is not set
}

// Try runs handler at most once, unless the message is a duplicate, and returns what to tell the broker. It is for
// brokers that acknowledge each message and redeliver by themselves, and needs Options.OneTry. It keeps no order.
//
// Attempts are counted in the store. A busy key, a store outage and a shutdown use none. Try waits up to
// Policy.BusyWait for a busy key, up to Policy.StoreWait for the store, and until [Listener.Run] has begun. If ctx has
// ended or Run is ending, it asks for another delivery. An invalid argument also ends Run with an error.
//
// The context of handler and its changes to m are treated as in [Listener.Handle].
func (l *Listener) Try(ctx context.Context, m Message, handler func(context.Context) error) Result {
	return l.try(ctx, &call{message: m, handler: handler, oneTry: true})
}

// TryTx is [Listener.Try] with a handler that runs in a transaction, as in [Listener.HandleTx]. A run that crashes the
// process is rolled back, and uses no attempt.
func (l *Listener) TryTx(ctx context.Context, m Message, handler func(context.Context, *sql.Tx) error) Result {
	return l.try(ctx, &call{message: m, txHandler: handler, oneTry: true})
}

func (l *Listener) try(ctx context.Context, c *call) Result {
	var r Result
	err := l.handle(ctx, c, func(ctx context.Context, c *call) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		r = l.deliverOnce(ctx, c)
		return nil
	})
	if err != nil {
		return Result{Delay: consumer.RedeliveryPause, Err: err}
	}
	return r
}

// deliverOnce delivers a message. After a failure it undoes the handler's changes, because the caller may publish the
// message to a retry queue.
func (l *Listener) deliverOnce(ctx context.Context, c *call) Result {
	original := c.message.clone()
	action, pause, cause := l.deliver(ctx, c)
	if action == consumer.Acknowledge {
		return Result{Ack: true}
	}
	c.message.restore(&original)
	return Result{DeadLetter: action == consumer.DeadLetter, Delay: pause, Err: cause}
}

// tryItem passes a message to the shared consumer, and keeps the broker from redelivering it meanwhile.
func (l *Listener) tryItem(ctx context.Context, it *consumer.Item[*call]) (consumer.Action, time.Duration, error) {
	m := &it.Source.message
	d := &it.Delivery
	if m.ID == "" { // Messages with equal bodies are different messages if a header gives them different fingerprints.
		d.Message ^= uint64(d.Fingerprint)
	}
	if m.KeepAlive != nil {
		stop := l.keepAlive(m, d.Policy.BusyWait+d.Policy.StoreWait+d.Policy.MaxConsumeTime)
		defer stop()
	}
	action, pause := l.consumer.Try(ctx, it, l.options.Retries)
	return action, pause, it.Result.Err
}

// keepAlive calls m.KeepAlive regularly. It ends after limit, so that a handler that hangs does not keep its message
// for ever. The returned function stops it, and waits for a call that is under way.
func (l *Listener) keepAlive(m *Message, limit time.Duration) (stop func()) {
	interval := cmp.Or(m.KeepAliveInterval, defaultKeepAliveInterval)
	end := time.Now().Add(limit)
	ctx, cancel := context.WithCancel(context.Background())
	var calling sync.WaitGroup
	calling.Add(1)
	first := time.AfterFunc(interval, func() {
		defer calling.Done()
		logged := false
		for ctx.Err() == nil && time.Now().Before(end) {
			err := consumer.Protect(m.KeepAlive)
			if err != nil && !logged {
				logged = true
				l.consumer.Log.Warn("dedup: Message.KeepAlive has failed, so the broker may deliver the message again",
					"consumerGroup", l.consumer.Options.Group, "topic", m.Topic, "msgId", m.ID, "error", err)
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

package anylistener

import (
	"context"
	"database/sql"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// deadLetterDelay is the delay before the DeadLetterFunc is called again after a failure.
const deadLetterDelay = time.Second

// Handle runs handler unless the message is a duplicate. It returns nil when the message is safe to acknowledge, either
// because its key is recorded as done or because the [DeadLetterFunc] accepted it.
//
// If Handle returns an error, stop: do not acknowledge this message or any later one in its partition. Handle fails
// only if ctx is done, [Listener.Run] is stopping, or an argument is invalid (which also stops Run). Handler errors are
// never returned: the message is retried according to Options.Retries, unless the error is [dedup.Permanent]. Waiting
// for a busy key, the store or a paused topic does not use up a retry and has no time limit. Handle also blocks until
// Run has started.
//
// The handler's context carries the values of ctx. If ctx is canceled, for example by a rebalance, a running handler
// continues and its result is recorded. The handler's context is canceled only when another consumer could take over
// the key, Policy.MaxConsumeTime elapses, or Run's shutdown times out.
//
// If handler modifies m.Body or m.Headers and then fails, Handle restores them before retrying or dead-lettering the
// message, so do not reuse their memory until Handle returns. Other changes to your client's message are not undone.
func (l *Listener) Handle(ctx context.Context, m Message, handler func(context.Context) error) error {
	return l.handle(ctx, &call{message: m, handler: handler})
}

// HandleTx is like [Listener.Handle], but runs handler in a transaction. Write through tx and return nil to commit your
// changes together with the key's record. Never commit or roll back tx yourself. The store must be a store.Transactor,
// and on MySQL its pool must use mysqlstore.Connector; otherwise HandleTx fails and Run stops. See [dedup.Guard.DoTx]
// for the policy fields that apply.
func (l *Listener) HandleTx(ctx context.Context, m Message, handler func(context.Context, *sql.Tx) error) error {
	return l.handle(ctx, &call{message: m, txHandler: handler})
}

// retry delivers a message until it may be acknowledged, or until ctx ends.
func (l *Listener) retry(ctx context.Context, c *call) error {
	c.head = l.consumer.NewHead(consumer.Position{Topic: c.message.Topic, Queue: -1, MessageID: c.message.identity}, c)
	if err := l.deliverUntilFinished(ctx, c); err != nil {
		c.head.Drop()
		return err
	}
	c.head.Finish()
	return nil
}

// deliverUntilFinished returns nil when the message is done or the DeadLetterFunc has accepted it.
func (l *Listener) deliverUntilFinished(ctx context.Context, c *call) error {
	c.original = c.message.clone()
	for delay := time.Duration(0); c.wait(ctx, delay); {
		var action consumer.Action
		var cause error
		action, delay, cause = l.deliver(ctx, c)
		if action == consumer.Acknowledge {
			return nil
		}
		c.message.restore(&c.original)
		if action == consumer.DeadLetter {
			c.head.Publishing()
			c.message.group = l.consumer.Rules.Options.Group
			c.message.retries = c.retries
			c.message.noErrorText = l.options.Guard.NoErrorText
			err := l.deadLetter(ctx, c.message, cause)
			c.deadEvent.Report(err == nil)
			return err
		}
	}
	return context.Cause(ctx)
}

// process waits while the topic is paused, passes a message to the engine once, and counts the retries in memory. It
// returns what to do next, and after which delay.
func (l *Listener) process(ctx context.Context, batch *consumer.Batch[*call]) (consumer.Action, time.Duration) {
	it := batch.Items[0]
	c := it.Source
	for {
		it.BeforeDelivery(c.head)
		l.consumer.Process(ctx, batch.Items, 1)
		it.AfterDelivery(c.head)
		if !it.Paused {
			break
		}
		if !l.consumer.AwaitResume(ctx, it) {
			<-ctx.Done() // The drain ends it, too.
			return consumer.Wait, 0
		}
	}
	interrupted := l.consumer.Interrupted(ctx, it)
	action, delay := consumer.NextAction(&it.Result, interrupted, l.options.Retries, &c.retries, &c.notStarted)
	if action == consumer.Acknowledge || action == consumer.DeadLetter {
		l.closeOriginal(it)
	}
	if action == consumer.DeadLetter {
		c.deadEvent = l.consumer.TakeDeadEvent(it)
		l.consumer.Guard.MarkDead(ctx, l.consumer.Rules.DeadDelivery(it), it.Result)
	}
	return action, delay
}

// wait waits for d, or until an operator ends the delay. It returns false if ctx has ended.
func (c *call) wait(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		waiting, wake := context.WithCancel(ctx)
		defer wake()
		c.head.StartDelay(d, wake)
		sleep.For(waiting, d)
	}
	return ctx.Err() == nil
}

// deadLetter calls the DeadLetterFunc until it succeeds or ctx ends.
func (l *Listener) deadLetter(ctx context.Context, m Message, cause error) error {
	err := l.callDeadLetter(ctx, m, cause)
	if err != nil && ctx.Err() == nil {
		defer l.consumer.Health.Block(m.Topic)()
		l.consumer.Log.Error("dedup: the DeadLetterFunc failed and is blocking later messages; retrying",
			"consumerGroup", l.consumer.Rules.Options.Group, "topic", m.Topic, "msgId", m.ID, errortext.Attr("error", err))
	}
	for err != nil {
		if !sleep.For(ctx, deadLetterDelay) {
			return context.Cause(ctx)
		}
		err = l.callDeadLetter(ctx, m, cause)
	}
	return nil
}

// callDeadLetter calls the DeadLetterFunc once and turns a panic into an error.
func (l *Listener) callDeadLetter(ctx context.Context, m Message, cause error) error {
	return consumer.Protect(func() error { return l.saveDeadLetter(ctx, m.clone(), cause) })
}

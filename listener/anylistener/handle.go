package anylistener

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

const (
	// runWarningDelay is how long Handle waits for Run to be called before it logs that it is waiting.
	runWarningDelay = 5 * time.Second
	// deadLetterPause is the pause before Options.DeadLetter is called again after a failure.
	deadLetterPause = time.Second
)

// call is the state of one call of Handle, HandleTx, Try or TryTx.
type call struct {
	message Message
	oneTry  bool // it is a call of Try or TryTx
	retries int
	head    *consumer.Head

	handler   func(context.Context) error
	txHandler func(context.Context, *sql.Tx) error

	// After detach is called, the caller's context no longer cancels the current delivery. It returns false if that
	// context has already cancelled the delivery.
	detach func() bool
}

// Handle runs handler unless the message is a duplicate. It returns nil when the message may be acknowledged: its
// key is recorded as done, or Options.DeadLetter has taken it.
//
// An error means stop: acknowledge neither this message nor a later one of its partition. It is returned only if
// ctx has ended or [Listener.Run] is ending; a wrong argument ends Run. The errors of handler are never returned.
// They are retried as Options.Retries says, unless they are [dedup.Permanent]. Waiting for a busy key or for the
// store uses no retry and has no limit. Handle also waits until Run has begun.
//
// The context of handler has the values of ctx. When ctx ends, as in a rebalance, a running handler may finish and
// is recorded. Its context is cancelled only when another consumer may run the key, after Policy.MaxConsumeTime,
// and when Run runs out of time at its end.
//
// If handler changes the bytes of m.Body or the entries of m.Headers and fails, Handle undoes that before the retry or
// the dead letter. Do not reuse their memory until Handle returns. Other changes to your client's message remain.
func (l *Listener) Handle(ctx context.Context, m Message, handler func(context.Context) error) error {
	return l.handle(ctx, &call{message: m, handler: handler}, l.retry)
}

// HandleTx is [Listener.Handle] with a handler that runs in a transaction. Write through tx and return nil: your
// changes and the record of the key are then committed together. Never commit or roll back yourself. The store must
// be a [store.Transactor], such as mysqlstore. [dedup.Guard.DoTx] tells which fields of the policy count.
func (l *Listener) HandleTx(ctx context.Context, m Message, handler func(context.Context, *sql.Tx) error) error {
	return l.handle(ctx, &call{message: m, txHandler: handler}, l.retry)
}

func (l *Listener) handle(ctx context.Context, c *call, work func(context.Context, *call) error) error {
	if err := l.check(c); err != nil {
		err = fmt.Errorf("%s: handle: %w", name, err)
		l.stopCalls(err) // Some clients discard the error, so Run reports it, too.
		return err
	}
	if err := l.whileRunning(ctx, c, work); err != nil {
		return fmt.Errorf("%s: handle: %w", name, err)
	}
	return nil
}

// check returns an error if the arguments of a call are wrong.
func (l *Listener) check(c *call) error {
	switch {
	case c.oneTry && !l.options.OneTry:
		return errors.New("Options.OneTry is not set: set it, or call Handle instead of Try")
	case !c.oneTry && l.options.OneTry:
		return errors.New("Options.OneTry is set: call Try instead of Handle")
	case !c.oneTry && (c.message.KeepAlive != nil || c.message.Redelivered):
		return errors.New("Message.KeepAlive and Message.Redelivered are only for Try: set Options.OneTry and call Try")
	case c.message.KeepAliveInterval < 0, c.message.KeepAliveInterval > 0 && c.message.KeepAlive == nil:
		return errors.New("Message.KeepAliveInterval: want 0, or a positive duration and Message.KeepAlive")
	case c.message.Topic == "":
		return errors.New("Message.Topic is empty: set it to the topic of the message")
	case !c.oneTry && c.message.mayBeMarker():
		return c.message.markerError()
	case c.handler == nil && c.txHandler == nil:
		return errors.New("the handler is nil")
	case c.txHandler != nil:
		return l.consumer.CheckTx(c.message.Topic)
	}
	return nil
}

// whileRunning waits for Run, and calls work with a context that also ends when the listener stops. The drain waits for
// work.
func (l *Listener) whileRunning(ctx context.Context, c *call, work func(context.Context, *call) error) error {
	if !l.enter() {
		return context.Cause(l.stopping)
	}
	defer l.leave()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.stopping, func() { cancel(context.Cause(l.stopping)) })()
	l.awaitRun(ctx)
	c.message.identity = c.message.ID
	if c.message.ID == "" {
		c.message.identity = rand.Text()
	}
	return work(ctx, c)
}

// retry delivers a message until it may be acknowledged, or until ctx ends.
func (l *Listener) retry(ctx context.Context, c *call) error {
	c.head = l.consumer.NewHead(consumer.Position{Topic: c.message.Topic, Queue: -1, MessageID: c.message.identity})
	if err := l.deliverUntilFinished(ctx, c); err != nil {
		c.head.Drop()
		return err
	}
	c.head.Finish()
	return nil
}

// deliverUntilFinished returns nil when the message is done or Options.DeadLetter has taken it.
func (l *Listener) deliverUntilFinished(ctx context.Context, c *call) error {
	original := c.message.clone()
	for pause := time.Duration(0); c.pause(ctx, pause); {
		var action consumer.Action
		var cause error
		action, pause, cause = l.deliver(ctx, c)
		if action == consumer.Acknowledge {
			return nil
		}
		c.message.restore(&original)
		if action == consumer.DeadLetter {
			c.head.Publishing()
			c.message.group = l.consumer.Options.Group
			c.message.retries = c.retries
			return l.deadLetter(ctx, c.message, cause)
		}
	}
	return context.Cause(ctx)
}

// awaitRun waits until Run has checked the store, or until ctx ends.
func (l *Listener) awaitRun(ctx context.Context) {
	if !l.started.Load() {
		warning := time.AfterFunc(runWarningDelay, func() {
			if !l.started.Load() {
				l.consumer.Log.Error("dedup: no message runs until you call Run of the listener",
					"consumerGroup", l.consumer.Options.Group)
			}
		})
		defer warning.Stop()
	}
	select {
	case <-l.ready:
	case <-ctx.Done():
	}
}

// deliver passes a message to the engine once. It returns what to do next, after which pause, and why. The end of
// ctx cancels the delivery only as long as the handler has not started.
func (l *Listener) deliver(ctx context.Context, c *call) (consumer.Action, time.Duration, error) {
	delivery, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	c.detach = sync.OnceValue(context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) }))
	defer c.detach()
	handlers := l.consumer.HandlerContext()
	defer context.AfterFunc(handlers, func() { cancel(context.Cause(handlers)) })()

	batch := l.consumer.NewBatch([]*call{c})
	defer l.consumer.Release(batch)
	it := batch.Items[0]
	if c.txHandler != nil {
		it.Delivery.Tx = c.run
	}
	if c.oneTry {
		return l.tryItem(delivery, it)
	}
	it.BeforeDelivery(c.head)
	l.consumer.Process(delivery, batch.Items, 1)
	it.AfterDelivery(c.head)
	interrupted := l.consumer.Interrupted(delivery, it)
	action, pause := consumer.NextAction(&it.Result, interrupted, l.options.Retries, &c.retries)
	if action == consumer.DeadLetter {
		l.consumer.Guard.MarkDead(delivery, l.consumer.DeadDelivery(it), it.Result)
	}
	return action, pause, it.Result.Err
}

// pause waits for d, or until an operator ends the pause. It returns false if ctx has ended.
func (c *call) pause(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		pausing, wake := context.WithCancel(ctx)
		defer wake()
		c.head.Pause(d, wake)
		sleep.For(pausing, d)
	}
	return ctx.Err() == nil
}

// run calls the user's handler. tx is nil outside HandleTx and TryTx.
func (c *call) run(ctx context.Context, tx *sql.Tx) error {
	if !c.detach() {
		return dedup.NotStarted(context.Canceled)
	}
	if c.txHandler != nil {
		return c.txHandler(ctx, tx)
	}
	return c.handler(ctx)
}

// deadLetter calls Options.DeadLetter until it succeeds or ctx ends.
func (l *Listener) deadLetter(ctx context.Context, m Message, cause error) error {
	err := l.callDeadLetter(ctx, m, cause)
	if err != nil && ctx.Err() == nil {
		defer l.consumer.Health.Block(m.Topic)()
		l.consumer.Log.Error("dedup: Options.DeadLetter has failed, so the messages behind this one wait; trying again",
			"consumerGroup", l.consumer.Options.Group, "topic", m.Topic, "msgId", m.ID, "error", err)
	}
	for err != nil {
		if !sleep.For(ctx, deadLetterPause) {
			return context.Cause(ctx)
		}
		err = l.callDeadLetter(ctx, m, cause)
	}
	return nil
}

// callDeadLetter calls Options.DeadLetter once and turns a panic into an error.
func (l *Listener) callDeadLetter(ctx context.Context, m Message, cause error) error {
	return consumer.Protect(func() error { return l.options.DeadLetter(ctx, m.clone(), cause) })
}

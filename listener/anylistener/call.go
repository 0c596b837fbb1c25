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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// runWarningDelay is how long a message waits for Run to be called before the listener logs that it is waiting.
const runWarningDelay = 5 * time.Second

// call is the state of one call to Handle or HandleTx.
type call struct {
	message    Message
	original   Message // a deep copy of message, which the handler cannot change
	retries    int
	notStarted int // see consumer.NextAction
	head       *consumer.Head
	deadEvent  *consumer.DeadEvent

	handler   func(context.Context) error
	txHandler func(context.Context, *sql.Tx) error

	// After detach is called, the caller's context no longer cancels the current delivery. It returns false if that
	// context has already canceled the delivery.
	detach func() bool
}

// run calls the user's handler. tx is nil outside HandleTx.
func (c *call) run(ctx context.Context, tx *sql.Tx) error {
	if !c.detach() {
		return dedup.NotStarted(context.Canceled)
	}
	if c.txHandler != nil {
		return c.txHandler(ctx, tx)
	}
	return c.handler(ctx)
}

// GetProperty returns the named header, for tracing.
func (c *call) GetProperty(name string) string { return c.message.GetProperty(name) }

// WaitsFor implements [consumer.Backlog].
func (c *call) WaitsFor(consumer.Position) bool {
	return c.message.HasBacklog == nil || c.message.HasBacklog()
}

func (l *Listener) handle(ctx context.Context, c *call) error {
	err := l.stopIfInvalid(c)
	if err == nil {
		err = l.whileRunning(ctx, c)
	}
	return handleError(err)
}

// stopIfInvalid stops the listener and returns an error if the arguments of a call are invalid.
func (l *Listener) stopIfInvalid(c *call) error {
	err := l.check(c)
	if err != nil {
		l.stopCalls(handleError(err)) // Some clients discard the error, so Run reports it, too.
	}
	return err
}

func handleError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: handle: %w", name, err)
}

func (l *Listener) check(c *call) error {
	switch {
	case c.message.Topic == "":
		return errors.New("Message.Topic is required")
	case c.message.mayBeMarker():
		return c.message.markerError()
	case c.handler == nil && c.txHandler == nil:
		return errors.New("the handler is nil")
	case c.txHandler != nil:
		return l.consumer.CheckTx(c.message.Topic)
	}
	return nil
}

// whileRunning waits for Run, and handles the message with a context that also ends when the listener stops. The
// drain waits for it.
func (l *Listener) whileRunning(ctx context.Context, c *call) error {
	if !l.enter() {
		return context.Cause(l.stopping)
	}
	defer l.leave()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.stopping, func() { cancel(context.Cause(l.stopping)) })()
	l.awaitRun(ctx)
	if err := l.stopIfInvalid(c); err != nil { // Only Run finds out whether the store's pool supports transactions.
		return err
	}
	c.message.identity = c.message.ID
	if c.message.ID == "" {
		c.message.identity = rand.Text()
	}
	return l.retry(ctx, c)
}

// awaitRun waits until Run has checked the store, or until ctx ends.
func (l *Listener) awaitRun(ctx context.Context) {
	if !l.started.Load() {
		warning := time.AfterFunc(runWarningDelay, func() {
			if !l.started.Load() {
				l.consumer.Log.Error("dedup: no messages will be processed until you call the listener's Run method",
					"consumerGroup", l.consumer.Rules.Options.Group)
			}
		})
		defer warning.Stop()
	}
	select {
	case <-l.ready:
	case <-ctx.Done():
	}
}

// deliver computes the key of a message and calls process. It returns process's result and the delivery's error.
// Canceling ctx cancels the delivery only if the handler has not started.
func (l *Listener) deliver(ctx context.Context, c *call) (consumer.Action, time.Duration, error) {
	delivery, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	c.detach = sync.OnceValue(context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) }))
	defer c.detach()
	handlers := l.consumer.Lifecycle.HandlerContext()
	defer context.AfterFunc(handlers, func() { cancel(context.Cause(handlers)) })()

	batch := l.consumer.NewBatch([]*call{c})
	defer l.consumer.Release(batch)
	it := batch.Items[0]
	if c.txHandler != nil {
		it.Delivery.Tx = c.run
	}
	action, delay := l.process(delivery, batch)
	return action, delay, it.Result.Err
}

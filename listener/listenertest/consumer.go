package listenertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// defaultGroup is the consumer group, and so part of the retry topic's name, if Consumer.Group is empty.
const defaultGroup = "listenertest"

// Consumer is an in-memory fake of a push consumer and its broker. The zero value is ready to use. Its methods are safe
// for concurrent use; set the fields before the first call.
type Consumer struct {
	Group             string // consumer group; if empty, the listener may use any group
	MaxReconsumeTimes int32  // retries before dead-lettering; 0 and -1 mean 16, as in the client

	own    commitLog
	shared *commitLog // replaces the consumer's own log, so that all processes of a Run share one

	mu        sync.Mutex // guards what follows
	callbacks map[string]listener.Callback
	stopped   bool
	batches   int // number of batches created
	suspended []*batch
}

// batch holds the messages of a delivery. Like the client, a Consumer reuses the same copies when it redelivers a
// suspended batch, because the orderly listener recognizes the batch by their addresses.
type batch struct {
	rmq.Simulation
	originals, copies []*primitive.MessageExt
}

var _ listener.Stopper = (*Consumer)(nil)

// Subscribe delivers the messages of topic to f. The selector is ignored.
func (c *Consumer) Subscribe(topic string, _ consumer.MessageSelector, f func(context.Context,
	...*primitive.MessageExt) (consumer.ConsumeResult, error)) error {
	if topic == "" || f == nil {
		return errors.New("listenertest: subscribe: a topic and a callback are required")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.callbacks == nil {
		c.callbacks = make(map[string]listener.Callback)
	}
	c.callbacks[topic] = f
	return nil
}

// Shutdown stops the consumer immediately, as the client does. It starts no more callbacks, does not wait for running
// ones, and ignores their results.
func (c *Consumer) Shutdown() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	return nil
}

// Deliver passes msgs to their callback as one batch, in the given order, and returns the response.
// Create the messages with [Consumer.Message] or [Consumer.Retry].
//
// As in the client, the first message's topic selects the callback, and all bodies in a batch share one array. The
// callback receives copies of the messages, so it cannot modify msgs. If it panics or calls runtime.Goexit, the
// disposition is NoResponse.
func (c *Consumer) Deliver(msgs ...*primitive.MessageExt) Response {
	return c.deliver(context.Background(), msgs)
}

// DeliverConcurrently delivers each message in its own goroutine and returns the responses in the same order as msgs.
func (c *Consumer) DeliverConcurrently(msgs ...*primitive.MessageExt) []Response {
	responses := make([]Response, len(msgs))
	var wg sync.WaitGroup
	for i, m := range msgs {
		wg.Go(func() { responses[i] = c.Deliver(m) })
	}
	wg.Wait()
	return responses
}

func (c *Consumer) deliver(ctx context.Context, msgs []*primitive.MessageExt) Response {
	if len(msgs) == 0 {
		return Response{Err: errors.New("listenertest: deliver: at least one message is required")}
	}
	b := c.takeBatch(msgs)
	copies := b.copies
	topic := copies[0].Topic
	c.mu.Lock()
	cb := c.callbacks[topic]
	stopped := c.stopped
	c.mu.Unlock()
	if stopped {
		return Response{Err: errors.New("listenertest: deliver: the consumer has stopped")}
	}
	if cb == nil {
		err := fmt.Errorf("listenertest: deliver: no callback for topic %q: call Subscribe first", topic)
		return Response{Disposition: SentBack, Result: consumer.ConsumeRetryLater, Err: err}
	}
	var n eventLog
	concurrently := primitive.NewConsumeConcurrentlyContext()
	concurrently.MQ = *copies[0].Queue
	ctx = context.WithValue(c.clientContext(ctx, copies), eventLogKey{}, &n)
	ctx = rmq.WithSimulation(ctx, &b.Simulation)
	a, returned := call(primitive.WithConcurrentlyCtx(ctx, concurrently), cb, copies)
	a.DelayLevel = concurrently.DelayLevelWhenNextConsume
	a.Events = n.all()
	if returned {
		a.Disposition = c.disposition(a, b)
	}
	if a.Disposition == Suspended && b.Orderly {
		c.suspend(b)
	}
	return a
}

// takeBatch returns the suspended batch of these messages, or a new one.
func (c *Consumer) takeBatch(msgs []*primitive.MessageExt) *batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, b := range c.suspended {
		if slices.Equal(b.originals, msgs) {
			c.suspended = slices.Delete(c.suspended, i, i+1)
			return b
		}
	}
	b := &batch{originals: slices.Clone(msgs), copies: c.copies(msgs)}
	b.Queue = *b.copies[0].Queue
	b.Queue.QueueId = c.batches
	c.batches++
	return b
}

// suspend saves a batch for its next delivery, and counts that delivery as the client does.
func (c *Consumer) suspend(b *batch) {
	for _, m := range b.copies {
		m.ReconsumeTimes++
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspended = append(c.suspended, b)
}

// clientContext adds the values that the RocketMQ client puts into a callback's context.
func (c *Consumer) clientContext(ctx context.Context, msgs []*primitive.MessageExt) context.Context {
	ctx = primitive.WithConsumerCtx(ctx, &primitive.ConsumeMessageContext{
		ConsumerGroup: c.Group, Msgs: msgs, MQ: msgs[0].Queue, Properties: make(map[string]string),
	})
	return primitive.WithMethod(ctx, primitive.ConsumerPush)
}

// call runs a callback in a new goroutine, so that it may panic or call runtime.Goexit. In those cases returned is
// false.
func call(ctx context.Context, cb listener.Callback, msgs []*primitive.MessageExt) (a Response, returned bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.Err = dedup.ErrGoexit // remains if the callback neither returns nor panics
		defer func() {
			if v := recover(); v != nil {
				a.Err = &dedup.PanicError{Value: v, Stack: debug.Stack()}
			}
		}()
		a.Result, a.Err = cb(ctx, msgs...)
		returned = true
	}()
	<-done
	return a, returned
}

// disposition returns what RocketMQ would do after this callback result: acknowledge, retry or dead-letter.
func (c *Consumer) disposition(a Response, b *batch) Disposition {
	c.mu.Lock()
	stopped := c.stopped
	c.mu.Unlock()
	limit := c.MaxReconsumeTimes
	if limit == 0 || limit == -1 {
		limit = settings.RocketMQMaxReconsumeTimes
	}
	exhausted := func(m *primitive.MessageExt) bool { return m.ReconsumeTimes >= limit }
	switch {
	case stopped:
		return NoResponse
	case (b.Orderly || b.Paused) && a.Result != consumer.ConsumeSuccess:
		return Suspended
	case b.Dead:
		return DeadLettered
	case a.Result == consumer.ConsumeSuccess:
		return Acknowledged
	case a.DelayLevel < 0 || slices.ContainsFunc(b.copies, exhausted):
		return DeadLettered
	}
	return SentBack
}

func (c *Consumer) group() string { return cmp.Or(c.Group, defaultGroup) }

func (c *Consumer) log() *commitLog { return cmp.Or(c.shared, &c.own) }

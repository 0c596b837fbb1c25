package push

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// lateAnswerWait is how long an interception waits for a callback that middleware has left running. A handler that
// respects its context returns in that time, and one that hangs does not keep the client's goroutine.
const lateAnswerWait = time.Second

// interception follows one batch through the middleware, and notes what happens to each of its messages.
type interception struct {
	ctx      context.Context // the client's context, with the interception and with the copies as its messages
	orderly  bool
	callback primitive.Invoker
	copies   []*primitive.MessageExt
	messages []interceptedMessage

	calling sync.Mutex // is held while callback runs, because it writes to a map in the context

	mu       sync.Mutex    // guards the fields below, and the states of the messages
	unlinked []*callState  // of each call of the listener with a message that it could not link to one of the client
	running  int           // how many states wait for an answer
	idle     chan struct{} // is closed when running becomes 0; nil unless run waits for that
	ended    bool          // the middleware has returned
}

// interceptionKey is the context key for the *interception of a callback.
type interceptionKey struct{}

func interceptionOf(ctx context.Context) *interception {
	c, _ := ctx.Value(interceptionKey{}).(*interception)
	return c
}

// interceptedMessage is a message of the client during an interception.
type interceptedMessage struct {
	messageState
	call     *interception
	original *primitive.MessageExt
}

// messageState is what has happened to a message.
type messageState struct {
	callback callState // of the subscribed function, which has a framework's middleware
	listener callState // of the listener's callback inside it
	moves    int       // how often the listener has asked to publish it as a retry or a dead letter; it is sent once
}

// callState is the answer of the latest call with a message.
type callState uint8

const (
	notCalled  callState = iota
	unanswered           // the call is still running
	failed
	succeeded
)

func (s callState) isOpen() bool { return s == unanswered || s == failed }

// interceptionEnd is the state of a batch when the middleware has returned.
type interceptionEnd struct {
	messages []messageState
	failed   bool // the middleware or a call inside it has asked for a retry, or a call is still running
	err      error
}

func (e interceptionEnd) has(f func(messageState) bool) bool {
	return slices.ContainsFunc(e.messages, f)
}

func newInterception(
	ctx context.Context, originals, copies []*primitive.MessageExt, callback primitive.Invoker,
) *interception {
	c := &interception{callback: callback, copies: copies, messages: make([]interceptedMessage, len(originals))}
	_, c.orderly = primitive.GetOrderlyCtx(ctx)
	for i, m := range originals {
		c.messages[i] = interceptedMessage{call: c, original: m}
	}
	if delivery, _ := primitive.GetConsumerCtx(ctx); delivery != nil {
		own := *delivery // The client writes to its own, while middleware may have left a call running.
		own.Msgs = copies
		own.Properties = maps.Clone(delivery.Properties)
		ctx = primitive.WithConsumerCtx(ctx, &own)
	}
	c.ctx = context.WithValue(ctx, interceptionKey{}, c)
	return c
}

// run calls the interceptors and through them the callback. It turns a panic into an error.
func (c *interception) run(chain primitive.Interceptor) (end interceptionEnd) {
	var reply consumer.ConsumeResultHolder
	end.err = core.Protect(func() error {
		if chain == nil {
			return c.next(c.ctx, c.copies, &reply)
		}
		return chain(c.ctx, c.copies, &reply, c.next)
	})
	c.awaitAnswers()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	// A call that is still running may write to the reply.
	end.failed = c.running > 0 || !isSuccess(reply.ConsumeResult, c.orderly)
	for _, state := range c.unlinked {
		end.failed = end.failed || state.isOpen()
	}
	for _, m := range c.messages {
		end.messages = append(end.messages, m.messageState)
		end.failed = end.failed || m.callback.isOpen() || m.listener.isOpen()
	}
	return end
}

// next is called by the last interceptor. It calls the subscribed function, and notes its answer.
func (c *interception) next(ctx context.Context, request, reply any) error {
	msgs := request.([]*primitive.MessageExt)
	if len(msgs) == 0 {
		return nil
	}
	result := consumer.ConsumeRetryLater // This stays if the callback panics and an interceptor recovers.
	for _, m := range msgs {
		if found := c.find(m); found != nil {
			end := c.begin(&found.callback)
			defer func() { end(result) }()
		}
	}
	c.calling.Lock()
	defer c.calling.Unlock()
	err := c.callback(c.restore(ctx), msgs, reply)
	result = reply.(*consumer.ConsumeResultHolder).ConsumeResult
	return err
}

// find returns the client's message from which middleware has made m, or nil. If middleware has built m anew, that is
// known only in a batch of one.
func (c *interception) find(m *primitive.MessageExt) *interceptedMessage {
	isRebuilt := m.OffsetMsgId == "" && len(c.messages) == 1
	for i := range c.messages {
		if isRebuilt || placeOf(c.messages[i].original) == placeOf(m) {
			return &c.messages[i]
		}
	}
	return nil
}

// begin notes that a call has begun. Pass its answer to end.
func (c *interception) begin(state *callState) (end func(consumer.ConsumeResult)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*state = unanswered
	c.running++
	return func(result consumer.ConsumeResult) {
		c.mu.Lock()
		defer c.mu.Unlock()
		*state = failed
		if isSuccess(result, c.orderly) {
			*state = succeeded
		}
		c.running--
		if c.running == 0 && c.idle != nil {
			close(c.idle)
			c.idle = nil
		}
	}
}

// beginUnlinked is begin for a call of the listener with a message that is not linked to one of the client.
func (c *interception) beginUnlinked() (end func(consumer.ConsumeResult)) {
	state := new(callState)
	c.mu.Lock()
	c.unlinked = append(c.unlinked, state)
	c.mu.Unlock()
	return c.begin(state)
}

// awaitAnswers waits up to lateAnswerWait for the calls that middleware has left running.
func (c *interception) awaitAnswers() {
	c.mu.Lock()
	if c.running == 0 {
		c.mu.Unlock()
		return
	}
	idle := make(chan struct{})
	c.idle = idle
	c.mu.Unlock()
	select {
	case <-idle:
	case <-time.After(lateAnswerWait):
	}
}

// move calls send with the client's message from which middleware has made m, unless that was sent before. It reports
// whether the message is now in the retry topic or the dead-letter queue. It sends nothing once the client has its
// answer, because the client may have retried the message itself.
func (c *interception) move(m *primitive.MessageExt, send func(original *primitive.MessageExt) bool) bool {
	found := c.find(m)
	c.mu.Lock()
	defer c.mu.Unlock()
	if found == nil || c.ended {
		return false
	}
	moved := found.moves > 0 || send(found.original)
	if moved {
		found.moves++
	}
	return moved
}

// moveCount returns how often the listener has asked to move the message.
func (m *interceptedMessage) moveCount() int {
	m.call.mu.Lock()
	defer m.call.mu.Unlock()
	return m.moves
}

// restore returns ctx with the values of the client's context, if middleware has dropped them.
func (c *interception) restore(ctx context.Context) context.Context {
	if interceptionOf(ctx) != nil {
		return ctx
	}
	return restoredContext{ctx, c.ctx}
}

// restoredContext is a context of middleware that also has the values of the client's context.
type restoredContext struct {
	context.Context
	client context.Context
}

// Value prefers the values of the middleware.
func (c restoredContext) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.client.Value(key)
}

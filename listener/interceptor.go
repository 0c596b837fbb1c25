package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// The listener takes the interceptors out of the client's options and calls them around the handler, while it holds the
// claims. They get copies of the messages, and so does the handler.

var (
	errLateCall = errors.New("listener: an interceptor returned before calling next, so the handler did not run: " +
		"wait for next before returning")
	errChangedBatch = errors.New("listener: an interceptor modified a batch, so its messages are retried one by one")
	errRepeatedInTx = errors.New("listener: an interceptor passed the same message to next twice in one transaction: " +
		"return an error instead, and the listener will retry it")
	errAfterSuccess = dedup.Permanent(errors.New("listener: an interceptor failed after the handler succeeded: " +
		"the interceptor's own commit may be missing, and a replay repeats the handler"))
)

// batchFunc passes messages to the user's function, whether that came from Each, Wrap, Tx or TxBatch.
type batchFunc func(context.Context, []*primitive.MessageExt) error

// callOne calls a handler with a copy of m, through the interceptors if there are any.
func (l *base) callOne(ctx context.Context, m *primitive.MessageExt, inTx bool, h Handler) error {
	if l.consumers.Interceptor() == nil {
		return h(ctx, push.ForHandler(m))
	}
	each := func(ctx context.Context, msgs []*primitive.MessageExt) error {
		for _, m := range msgs { // An interceptor may have split the message.
			if err := h(ctx, m); err != nil {
				return err
			}
		}
		return nil
	}
	return l.callBatch(ctx, []*primitive.MessageExt{m}, inTx, each)
}

// callBatch calls a handler with copies of msgs, through the interceptors if there are any.
func (l *base) callBatch(ctx context.Context, msgs []*primitive.MessageExt, inTx bool, h batchFunc) error {
	chain := l.consumers.Interceptor()
	if chain == nil {
		return h(ctx, push.AllForHandler(msgs))
	}
	c := &interceptedCall{
		listener: l, ctx: ctx, msgs: msgs, inTx: inTx, handler: h,
		passed: make([]bool, len(msgs)), failed: map[content]bool{},
	}
	return c.run(chain)
}

// interceptedCall is one call to the interceptor chain. It tracks what the handler receives and what it returns,
// because the chain's own result may hide both.
type interceptedCall struct {
	listener *base
	ctx      context.Context // canceled when the claims end, except with Wrap
	msgs     []*primitive.MessageExt
	inTx     bool
	handler  batchFunc
	delivery primitive.ConsumeMessageContext // for primitive.GetConsumerCtx; WithTrace reads the result from it
	replyMu  sync.Mutex                      // guards the reply, which next may set after the interceptors have returned

	mu      sync.Mutex              // held while the handler runs, and guards the fields below
	passed  []bool                  // for each of msgs, whether the handler received it
	failed  map[content]bool        // for each message the handler received, whether its latest call failed
	err     error                   // the errors of those calls; nil if there are none
	ended   bool                    // the interceptors have returned
	dropped []*primitive.MessageExt // copies of the messages that are acknowledged without being processed
}

// content identifies a message that an interceptor has passed on. The body or properties distinguish the parts of a
// split message.
type content struct{ offsetID, body, properties string }

// run calls the interceptors. It returns only after the handler has, even if they leave it running or panic.
func (c *interceptedCall) run(chain primitive.Interceptor) (err error) {
	if client, _ := primitive.GetConsumerCtx(c.ctx); client != nil {
		c.delivery = *client
	}
	c.delivery.Msgs = push.AllForHandler(c.msgs)
	c.delivery.Properties = map[string]string{}
	err = dedup.ErrGoexit // Kept if chain does not return.
	var reply consumer.ConsumeResultHolder
	defer func() { err = c.end(&reply, err) }()
	defer recoverAsError(&err)
	return chain(primitive.WithConsumerCtx(c.ctx, &c.delivery), slices.Clone(c.delivery.Msgs), &reply, c.next)
}

// end returns the result for the engine. reply and err come from the interceptors.
func (c *interceptedCall) end(reply *consumer.ConsumeResultHolder, err error) error {
	c.replyMu.Lock()
	result := reply.ConsumeResult
	c.replyMu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	orderly := c.listener.options.orderly
	err = cmp.Or(c.err, push.AsError(result, err, orderly))
	// Only the handler can report that the work is done, and not if it received the message in several parts.
	if dedup.IsAlreadyDone(err) && (c.err == nil || len(c.failed) > 1) {
		err = errors.New(err.Error())
	}
	hadEffect := !c.inTx && c.err == nil && slices.Contains(c.passed, true)
	switch {
	case err != nil && hadEffect && !push.ClientRetries(result, orderly):
		return contract.SplitBatch(c.passed, fmt.Errorf("%w: %w", errAfterSuccess, err), errors.New(err.Error()))
	case err != nil, !slices.Contains(c.passed, false):
		return err
	}
	for i, m := range c.msgs {
		if !c.passed[i] {
			c.dropped = append(c.dropped, push.Clone(m))
		}
	}
	c.listener.warnedOfDrops.Do(func() {
		c.listener.core.Log.Warn("dedup: messages dropped by an interceptor are acknowledged without being processed: "+
			"return an error to have them retried", "consumerGroup", c.listener.group)
	})
	return contract.SplitBatch(c.passed, nil, contract.ErrDropped)
}

// next is the invoker that the last interceptor calls.
func (c *interceptedCall) next(ctx context.Context, request, reply any) error {
	msgs := request.([]*primitive.MessageExt)
	c.mu.Lock()
	defer c.mu.Unlock()
	var err error
	switch {
	case c.ended:
		c.sendDroppedBack()
		return errLateCall
	case c.inTx && c.err != nil: // The transaction may contain half of the failed call's changes.
		err = c.err
	case len(msgs) > 0:
		err = c.callHandler(ctx, msgs)
	}
	c.replyMu.Lock()
	defer c.replyMu.Unlock()
	return push.SetResult(reply.(*consumer.ConsumeResultHolder), &c.delivery, err, c.listener.options.orderly)
}

// callHandler calls the handler and records its result. It turns a panic into an error, because an interceptor may call
// it in its own goroutine.
func (c *interceptedCall) callHandler(ctx context.Context, msgs []*primitive.MessageExt) (err error) {
	err = dedup.ErrGoexit // Kept if the handler neither returns nor panics.
	defer func() { c.noteResult(msgs, err) }()
	defer recoverAsError(&err)
	if err := c.notePassed(msgs); err != nil {
		return err
	}
	if ctx.Done() == nil || ctx.Done() != c.ctx.Done() { // The interceptor may have replaced the context.
		ctx, _ = canceledWith(ctx, c.ctx) // The engine cancels c.ctx after the functions passed to AfterTx have run.
	}
	return c.handler(ctx, push.AllForHandler(msgs))
}

// notePassed records that the handler receives msgs, or returns an error if their results cannot be recorded safely.
func (c *interceptedCall) notePassed(msgs []*primitive.MessageExt) error {
	for _, m := range msgs {
		i := slices.IndexFunc(c.msgs, func(original *primitive.MessageExt) bool {
			return len(c.msgs) == 1 || original.OffsetMsgId == m.OffsetMsgId
		})
		if i < 0 {
			return errChangedBatch
		}
		if c.inTx && c.hasRun(m) {
			return errRepeatedInTx
		}
		c.passed[i] = true
	}
	if c.inTx && slices.Contains(c.passed, false) { // The transaction would commit the records of the whole batch.
		return errChangedBatch
	}
	return nil
}

// hasRun reports whether the handler already received m. It ignores properties, as a retry may have a new trace.
func (c *interceptedCall) hasRun(m *primitive.MessageExt) bool {
	for earlier := range c.failed {
		if earlier.offsetID == m.OffsetMsgId && earlier.body == string(m.Body) {
			return true
		}
	}
	return false
}

// noteResult remembers a failure until the handler succeeds with the same messages, as when an interceptor retries it.
func (c *interceptedCall) noteResult(msgs []*primitive.MessageExt, err error) {
	for _, m := range msgs {
		c.failed[content{m.OffsetMsgId, string(m.Body), fmt.Sprint(m.GetProperties())}] = err != nil
	}
	switch {
	case !slices.Contains(slices.Collect(maps.Values(c.failed)), true):
		c.err = nil
	case c.err == nil:
		c.err = err
	case err != nil:
		c.err = errors.Join(c.err, err)
	}
}

// sendDroppedBack requeues the messages that were acknowledged as dropped, but that an interceptor has passed on later.
func (c *interceptedCall) sendDroppedBack() {
	l := c.listener
	level := 0
	if l.options.orderly { // Later messages of the queue have run, and a retry would have no limit.
		level = push.DeadLetterLevel
	}
	for _, m := range c.dropped {
		requeued := l.sender.SendBack(c.ctx, m, level)
		l.core.Log.Error("dedup: a message was acknowledged but not processed", "consumerGroup", l.group, "topic", m.Topic,
			"msgId", m.MsgId, "requeued", requeued, "error", errLateCall)
	}
	c.dropped = nil
}

// recoverAsError turns a panic into an error. It must be deferred.
func recoverAsError(err *error) {
	if v := recover(); v != nil {
		*err = &dedup.PanicError{Value: v, Stack: debug.Stack()}
	}
}

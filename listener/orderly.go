package listener

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	core "github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const (
	// The delay after a failure starts at firstDelay and doubles up to maxDelay.
	firstDelay = time.Second
	maxDelay   = 30 * time.Second
	// maxQueueWait limits each wait or delay of the listener. The client then checks that it still owns the queue. The
	// lock of a lost queue is kept until its callback returns, but may expire after 40 seconds.
	maxQueueWait = 10 * time.Second
	// batchTime limits how long the listener keeps starting messages of one batch. It then returns, so that the client
	// checks the queue's lock. Only a framework's consumer has batches.
	batchTime = time.Second
	// replayRetries is how many times a replayed message is retried. The replays of all queues share the group's retry
	// queue, so one that keeps failing must not block it.
	replayRetries = 2
)

var errDirect = errors.New("listener: resending a message directly to a consumer would break ordering: " +
	"replay it through its topic instead")

// DedupOrderlyListener runs handlers once per business key, and preserves order: within a queue, a message starts only
// after all earlier ones are recorded as done or are in the dead-letter queue. Queues run in parallel. It is safe for
// concurrent use. See docs/rocketmq.md#order.
//
// A failed message blocks its queue and is retried with exponential backoff, from 1 s up to 30 s. It is dead-lettered
// only because of [dedup.Permanent], Policy.MaxAttempts, Options.MaxReconsumeTimes or an unreadable key (see
// key.Missing). Waiting for a busy key or for the store does not count as an attempt and has no time limit. Use
// dedupctl stuck to find the message that is blocking a queue, and dedupctl dead-letter to move it aside. A replayed
// message is dead-lettered again after three failures.
//
// Handlers, and callbacks passed to Wrap, receive one message per call. The message's ReconsumeTimes is the number of
// times it has failed in this process. To customize the retry delay, set SuspendCurrentQueueTimeMillis in the callback,
// or use the client option WithSuspendCurrentQueueTimeMillis.
//
// Policy.StoreWait and Policy.BusyWait are capped at 10 s, after which the client checks its queue lock and the wait
// starts over. A [dedup.Step] fails if it cannot save its result within those 10 s.
//
// If a framework creates the consumer, the listener cannot publish dead letters, so a message that should be
// dead-lettered blocks its queue. The listener also cannot stop the client from skipping a failed message if the
// framework returns ConsumeRetryLater or sets WithAutoCommit(false).
type DedupOrderlyListener struct {
	base
	queues orderedQueues
}

// NewDedupOrderlyListener returns an orderly listener for a consumer group. Use it like the result of
// [NewDedupConcurrentListener].
//
// Options.MaxReconsumeTimes is unlimited by default. BatchSize and ConsumeTimeout have no effect.
// BatchParallel above 1 and [dedup.RunUnprotected] would break ordering and are rejected. The store is not contacted.
func NewDedupOrderlyListener(group string, s store.Store, o Options) (*DedupOrderlyListener, error) {
	l := &DedupOrderlyListener{queues: orderedQueues{byName: map[primitive.MessageQueue]*orderedQueue{}}}
	o.orderly = true
	o.BatchParallel = cmp.Or(o.BatchParallel, 1)
	if err := l.init(group, s, o, l.newCallback); err != nil {
		return nil, err
	}
	l.consumers.ReleaseQueue = l.queues.release
	return l, nil
}

// newCallback returns the function that the RocketMQ client calls with the messages of a handler.
func (l *DedupOrderlyListener) newCallback(h *handler, _ bool) Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (result consumer.ConsumeResult, _ error) {
		c, _ := primitive.GetOrderlyCtx(ctx)
		defer func() {
			if v := recover(); v != nil { // A panic would silently stop the queue, or crash the process.
				l.core.Log.Error("dedup: a panic outside the handler is blocking the queue", "consumerGroup", l.group,
					"error", &dedup.PanicError{Value: v}, "stack", string(debug.Stack()))
				result = push.Suspend(c, msgs, firstDelay)
			}
		}()
		concurrent, _ := primitive.GetConcurrentlyCtx(ctx)
		simulation := rmq.SimulationOf(ctx)
		if simulation != nil {
			simulation.Orderly = true
			concurrent = nil
			c = primitive.NewConsumeOrderlyContext()
			c.MQ = simulation.Queue
			ctx = primitive.WithOrderlyCtx(ctx, c)
		}
		switch {
		case len(msgs) == 0:
			return consumer.ConsumeSuccess, nil
		case isDirect(msgs[0]):
			return consumer.SuspendCurrentQueueAMoment, errDirect
		case concurrent != nil: // For this result, a concurrent consumer sends the messages to the retry topic.
			l.core.Log.Error("dedup: cannot process messages: "+push.ErrConcurrentConsumer.Error(), "consumerGroup", l.group)
			return consumer.SuspendCurrentQueueAMoment, nil
		}
		r := l.routeOf(ctx, msgs, h, simulation)
		if r.err != nil { // Another group may read the same queue, so it must not touch the queue's state.
			l.core.Log.Error("dedup: a queue is blocked", "consumerGroup", l.group, "topic", r.Topic, "error", r.err)
			return push.Suspend(c, msgs, maxQueueWait), nil
		}
		if c == nil { // A test calls the callback directly, or middleware has dropped the client's context.
			c = primitive.NewConsumeOrderlyContext()
			ctx = primitive.WithOrderlyCtx(ctx, c)
		}
		r.queue = queueOf(msgs[0], simulation)
		l.readPausesBeforeStart(r)
		return l.consume(ctx, c, r, msgs), nil
	}
}

// queueOf returns the queue of a message. It does not rely on the client's context, which middleware may have replaced.
func queueOf(m *primitive.MessageExt, simulation *rmq.Simulation) primitive.MessageQueue {
	if simulation != nil {
		return simulation.Queue
	}
	if m.Queue == nil { // A test created the message.
		return primitive.MessageQueue{}
	}
	return *m.Queue
}

// consume works through a batch until it is finished, a message must wait, or batchTime is over. In the last case it
// suspends the queue without a delay: the client delivers the batch again, but only if it still owns the queue.
func (l *DedupOrderlyListener) consume(
	ctx context.Context, c *primitive.ConsumeOrderlyContext, r route, msgs []*primitive.MessageExt,
) consumer.ConsumeResult {
	batch := push.ClientsBatch(ctx)
	ctx, cancel := canceledWith(ctx, l.handlerContext)
	defer cancel()
	for start := time.Now(); ; {
		finished, delay := l.consumeNext(ctx, c, r, msgs)
		if finished {
			return consumer.ConsumeSuccess
		}
		if delay > 0 || time.Since(start) >= batchTime {
			return push.Suspend(c, slices.Concat(msgs, batch), min(delay, maxQueueWait))
		}
	}
}

// consumeNext works on the first unfinished message of a batch. It reports whether the whole batch is finished, and
// otherwise how long its queue must wait.
func (l *DedupOrderlyListener) consumeNext(
	ctx context.Context, c *primitive.ConsumeOrderlyContext, r route, msgs []*primitive.MessageExt,
) (finished bool, delay time.Duration) {
	if !l.gate.enter() {
		return false, firstDelay
	}
	defer l.gate.leave()
	q := l.queues.enter(r.queue)
	defer l.queues.leave(q)
	if !q.continues(msgs) {
		q.reset()
	}
	if q.head.batch == nil {
		l.startHead(ctx, r, q, msgs[q.finished:])
	}
	delayed := time.Now().Before(q.head.due) && !q.head.RetryNow() && r.simulation == nil
	if delayed || !l.advance(ctx, c, r, &q.head, msgs[q.finished]) {
		l.queues.noteFailures(q, msgs[q.finished])
		return false, max(time.Until(q.head.due), time.Millisecond)
	}
	l.core.Release(q.head.batch)
	q.head.Finish()
	q.early = q.head.nextBatch
	q.head = head{}
	q.finished++
	if q.finished < len(msgs) {
		return false, 0
	}
	q.reset()
	return true, 0
}

// startHead marks the batch's first unfinished message as the one that its queue is waiting for.
func (l *DedupOrderlyListener) startHead(ctx context.Context, r route, q *orderedQueue, msgs []*primitive.MessageExt) {
	h := &q.head
	m := msgs[0]
	if h.Head == nil {
		h.Head = l.core.NewHead(core.Position{
			Topic: r.queue.Topic, Broker: r.queue.BrokerName, Queue: r.queue.QueueId, Offset: m.QueueOffset,
			MessageID: m.MsgId,
		}, pulledBacklog{l.consumers.Current()})
	}
	h.batch = l.core.NewRoutedBatch(r.Route, msgs[:1])
	h.failures = l.queues.failuresOf(m)
	h.body = m.Body
	q.started = append(q.started[:q.finished], m)
	if q.early != nil {
		l.core.Release(q.early)
		q.early = nil
	}
	if managed := l.consumers.Current(); managed != nil {
		managed.Observe(ctx, m)
		h.next = managed.After(r.queue, m)
	}
	if len(msgs) > 1 {
		h.next = msgs[1]
	}
}

// advance delivers the first unfinished message of a queue, or publishes it as a dead letter. It reports whether the
// queue may continue. If not, h.due is when to call it again.
func (l *DedupOrderlyListener) advance(
	ctx context.Context, c *primitive.ConsumeOrderlyContext, r route, h *head, m *primitive.MessageExt,
) bool {
	// Reuse the batch, so that every attempt has the same key. Build a new one if the body differs, because middleware
	// may split a message and pass each part on separately.
	isStale := h.batch.Items[0].Delivery.Err != nil || !bytes.Equal(m.Body, h.body)
	if (h.action != 0 || h.batch.Items[0].Paused) && h.action != core.DeadLetter && isStale {
		h.batch = l.core.NewRoutedBatch(r.Route, []*primitive.MessageExt{m})
		h.body = m.Body
	}
	if h.action != core.DeadLetter {
		l.deliver(ctx, c, r, h)
	}
	if h.action == core.DeadLetter {
		h.Publishing()
		return l.waitAfter(l.deadLetter(ctx, r, h), h)
	}
	return h.action == core.Acknowledge
}

// deliver makes one attempt at the first unfinished message of a queue, and records what to do next and when.
func (l *DedupOrderlyListener) deliver(ctx context.Context, c *primitive.ConsumeOrderlyContext, r route, h *head) {
	it := h.batch.Items[0]
	reconsumed := it.Source.ReconsumeTimes
	it.Source.ReconsumeTimes = int32(h.failures)
	it.Delivery.Redelivered = it.Delivery.Redelivered || h.action != 0
	it.BeforeDelivery(h.Head)
	if h.next == nil || h.nextBatch != nil {
		l.core.Process(ctx, h.batch.Items, 1)
	} else {
		r.Preview = true
		h.nextBatch = l.core.ProcessAndClaimNext(ctx, it, r.Route, h.next)
	}
	it.AfterDelivery(h.Head)
	it.Source.ReconsumeTimes = reconsumed
	if it.Paused { // The client sleeps outside the callback, where it renews and can release the queue's lock.
		h.due = time.Now().Add(pausePoll)
		return
	}

	delays := []time.Duration{retry.Backoff(h.failures, firstDelay, maxDelay)}
	if managed := l.consumers.Current(); managed != nil && managed.SuspendTime() > 0 {
		delays[0] = managed.SuspendTime()
	}
	if c.SuspendCurrentQueueTimeMillis > 0 { // The user's callback has chosen the delay.
		delays[0] = time.Duration(c.SuspendCurrentQueueTimeMillis) * time.Millisecond
	}
	policy := &it.Delivery.Policy
	delays[0] = min(delays[0], policy.AttemptRetention-policy.Lease) // The saved steps must outlast the delay.
	cannotRun := it.Delivery.Err != nil
	if cannotRun && it.Result.Outcome == dedup.Deferred {
		it.Result.Outcome = dedup.Failed // For example, the body cannot be decompressed. Waiting does not change that.
	}
	// The listener applies MaxAttempts itself where the store cannot count the attempts: for a message that cannot run.
	if (cannotRun && h.failures+1 == policy.MaxAttempts) || h.failures >= l.maxRetries(r) {
		delays = nil
	}
	var failed int
	interrupted := l.core.Interrupted(l.handlerContext, it)
	action, delay := core.NextAction(&it.Result, interrupted, delays, &failed, &h.notStarted)
	h.action = action
	h.due = time.Now().Add(delay)
	h.StartDelay(delay, nil)
	h.failures += failed
	if action == core.DeadLetter {
		h.deadEvent = l.core.TakeDeadEvent(it)
	} else {
		it.Report(false)
	}
}

// maxRetries returns how many times a failed message in a queue may be retried.
func (l *DedupOrderlyListener) maxRetries(r route) int {
	limit := int(l.options.MaxReconsumeTimes)
	if strings.HasPrefix(r.queue.Topic, rmq.RetryPrefix) && l.sender.CanSend() {
		return min(limit, replayRetries)
	}
	return limit
}

// deadLetter publishes a message to the dead-letter queue, and then records that, so that a rewind does not publish it
// again. After an error, call it again.
func (l *DedupOrderlyListener) deadLetter(ctx context.Context, r route, h *head) error {
	it := h.batch.Items[0]
	if r.simulation != nil {
		r.simulation.Dead = true
		h.published = true
	}
	if !h.published {
		recorded, err := l.core.Guard.IsDeadLetter(l.handlerContext, it.Delivery) // ctx may have expired.
		if err != nil {
			return err
		}
		if recorded {
			h.deadEvent.Report(true)
			return nil
		}
		if !l.sender.CanSend() {
			h.deadEvent.Report(false)
			return errors.New("to publish a dead letter, create the consumer with the listener's NewPushConsumer")
		}
		h.published = l.sender.SendDeadLetter(ctx, it.Source, int32(h.failures)+1)
	}
	if !h.published {
		l.sender.ReportBlocked(fmt.Sprint(it.Source.Queue))
		return errors.New("the broker did not accept the dead letter")
	}
	h.deadEvent.Report(true)
	if !it.Delivery.Ordered { // In shadow mode, a store outage must not block the queue.
		l.core.Guard.MarkDead(ctx, l.core.Rules.DeadDelivery(it), it.Result)
		return nil
	}
	return l.core.Guard.RecordDead(ctx, l.core.Rules.DeadDelivery(it), it.Result)
}

// waitAfter reports whether err is nil. Otherwise it delays the queue, and logs the first such error of a message. The
// log line also says why the message failed, because the dead letter itself is logged only after the store has
// recorded it.
func (l *DedupOrderlyListener) waitAfter(err error, h *head) bool {
	if err == nil {
		return true
	}
	h.due = time.Now().Add(firstDelay)
	if it := h.batch.Items[0]; !h.logged {
		h.logged = true
		l.core.Log.Error("dedup: a queue is blocked; retrying", "consumerGroup", l.group,
			"topic", it.Delivery.Key.Topic, "msgId", it.Source.MsgId, "key", it.Delivery.Key.String(),
			errortext.Attr("error", err), errortext.Attr("cause", it.Result.Err))
	}
	return false
}

package grpclistener

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/pool"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

// suspendField is the number of the field suspend in ChangeInvisibleDurationRequest. It keeps the broker from counting
// the next delivery. The SDK's protocol package does not have it yet, and RocketMQ 5.3 ignores it.
const suspendField = 7

// delivery is a message from receipt until it is settled with the broker. It is kept invisible unless handlers hang.
type delivery struct {
	*poller
	message    Message
	compressed bool
	last       bool // The proxy will not deliver it again.

	maxConsumeTime time.Duration // of its topic; set when it is processed

	// overdue means that a handler ignores its context. The message is then no longer kept invisible, so that another
	// consumer gets it.
	overdue atomic.Bool

	mu             sync.Mutex  // guards the fields below, and is held during each request that uses the handle
	handle         string      // identifies the delivery in requests; each renewal returns a new one
	expires        time.Time   // when the broker delivers the message again, at the latest
	renewal        *time.Timer // calls renew
	waiting        bool        // It has no worker yet.
	skippedRenewal bool        // The latest renewal was skipped because all workers are hung.
	settled        bool
}

func newDelivery(p *poller, m *pb.Message) *delivery {
	properties := m.GetSystemProperties()
	d := &delivery{
		poller: p, message: newMessage(p.topic, m), compressed: properties.GetBodyEncoding() == pb.Encoding_GZIP,
		last:   int(properties.GetDeliveryAttempt()) >= p.settings.deliveries,
		handle: properties.GetReceiptHandle(), expires: time.Now().Add(p.options.Invisible), waiting: true,
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.renewal = time.AfterFunc(p.options.Invisible/3, d.renew)
	return d
}

// awaitWorker takes a slot in unsettled and then a worker. It takes neither, and returns false, if the listener stops
// first. A last delivery still runs during the drain, because RocketMQ 5.3 would dead-letter it if it were returned.
func (d *delivery) awaitWorker() bool {
	ctx := d.stopping
	if d.last {
		ctx = d.drained
	}
	if !acquire(ctx, d.unsettled) {
		return false
	}
	if !acquire(ctx, d.workers.slots) {
		<-d.unsettled
		return false
	}
	return true
}

// finish processes the message if it has a worker, and settles it with the broker.
func (d *delivery) finish(hasWorker bool) {
	pool.Stack()
	var it *consumer.Item[*delivery]
	for hasWorker {
		if !d.endWait() {
			d.freeWorker()
			return
		}
		if it == nil {
			batch := d.newBatch()
			defer d.consumer.Release(batch)
			it = batch.Items[0]
		}
		action, delay := d.process(it)
		if !it.Paused {
			<-d.workers.slots
			d.settle(action, delay)
			<-d.unsettled
			return
		}
		hasWorker = d.awaitResume(it)
	}
	delay := consumer.RedeliveryDelay
	if it != nil {
		delay = max(delay, consumer.RequestedDelay(&it.Result))
	}
	d.settle(consumer.Wait, delay)
}

// freeWorker undoes awaitWorker.
func (d *delivery) freeWorker() {
	<-d.workers.slots
	<-d.unsettled
}

// awaitResume keeps a paused message until it should be processed again, because the proxy may count every delivery.
// It reports whether the message has a worker then, which is false if the listener stops first.
//
// A message that has been tried gives its worker up meanwhile, so that untried ones are received and become probes.
func (d *delivery) awaitResume(it *consumer.Item[*delivery]) (hasWorker bool) {
	if it.Tried {
		select {
		case d.workers.aside <- struct{}{}:
			defer func() { <-d.workers.aside }()
			d.freeWorker()
			return d.consumer.AwaitResume(d.stopping, it) && d.awaitWorker()
		default:
		}
	}
	resumed := d.consumer.AwaitResume(d.stopping, it)
	if !resumed {
		d.freeWorker()
	}
	return resumed
}

// endWait records that the message has a worker. It returns false if the message must not run here any more.
func (d *delivery) endWait() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting = false
	if d.skippedRenewal {
		d.renewal.Reset(0)
	}
	return !d.isAbandoned()
}

// isAbandoned reports whether the invisible time has expired while all workers were hung, so that the message belongs
// to the broker again. The caller holds mu.
func (d *delivery) isAbandoned() bool { return d.skippedRenewal && time.Now().After(d.expires) }

// newBatch returns a batch of only this message. The workers watch its Verifier.
func (d *delivery) newBatch() *consumer.Batch[*delivery] {
	batch := d.consumer.NewBatch([]*delivery{d})
	policy := &batch.Items[0].Delivery.Policy
	d.maxConsumeTime = policy.MaxConsumeTime
	if verify := policy.Verifier; verify != nil {
		policy.Verifier = func(ctx context.Context, k dedup.Key) (dedup.Verdict, error) {
			defer d.workers.watch(d.maxConsumeTime)()
			return verify(ctx, k)
		}
	}
	return batch
}

// process tries the message until the broker has to act, its topic is paused, or the listener stops. While the store is
// down, the message stays here, because the proxy may count every delivery and would dead-letter it unprocessed.
//
// A message whose key is busy goes back to the broker, so that the duplicates of one hung order do not take all
// workers. It stays here if it would otherwise have no more than half of its deliveries left.
func (d *delivery) process(it *consumer.Item[*delivery]) (consumer.Action, time.Duration) {
	warned := false
	for {
		action, delay := d.try(it)
		if it.Paused {
			return action, delay
		}
		r := &it.Result
		busy := action == consumer.Wait && r.Outcome == dedup.Deferred && errors.Is(r.Err, dedup.ErrBusy) && !r.Unrecorded
		if attempt := max(d.message.DeliveryAttempt, 1); busy && 2*attempt < d.settings.deliveries {
			return action, max(delay, d.busyDelay(attempt, r.RetryAfter))
		}
		if action != consumer.Wait || d.overdue.Load() || !sleep.For(d.stopping, delay) {
			return action, delay
		}
		if busy && !warned {
			warned = true
			d.warn("a message with few retries left is holding a worker until its key is free: "+
				"raise the group's retryMaxTimes if this delays other messages", r.Err)
		}
	}
}

// busyDelay returns how long the broker hides a message whose key is busy. The group's delays grow, so that the message
// outlasts a long run even if each delivery counts. It never exceeds both that delay and Options.Invisible, because the
// key's record could expire in a longer one. attempt counts from 1.
func (d *delivery) busyDelay(attempt int, leaseLeft time.Duration) time.Duration {
	retry := min(attempt, len(d.settings.delays)) - 1
	return max(d.settings.delays[retry], min(leaseLeft, d.options.Invisible))
}

func (d *delivery) try(it *consumer.Item[*delivery]) (consumer.Action, time.Duration) {
	watchdog := time.AfterFunc(longestTry(it.Delivery.Policy), func() { d.overdue.Store(true) })
	defer watchdog.Stop()
	return d.tries.Try(d.consumer.Lifecycle.HandlerContext(), it)
}

// longestTry returns how long one try can take if the handler obeys its context. It may wait for the store both before
// and after the handler.
func longestTry(p dedup.Policy) time.Duration {
	return p.BusyWait + p.StoreWait + p.MaxConsumeTime + p.StoreWait + p.Lease
}

// renew keeps the message invisible for another Options.Invisible, and schedules the next renewal. A message that waits
// for hung workers is not renewed, unless this is its last delivery, after which the proxy would dead-letter it.
func (d *delivery) renew() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.settled || d.overdue.Load() || d.isAbandoned() {
		return
	}
	d.skippedRenewal = d.waiting && d.workers.checkAllHung() && !d.last
	if d.skippedRenewal {
		d.renewal.Reset(failureDelay)
		return
	}
	err := d.hide(d.options.Invisible, false)
	switch {
	case err == nil:
		d.renewal.Reset(d.options.Invisible / 3)
	case d.canRepeat():
		d.renewal.Reset(failureDelay)
	default:
		d.warn("could not extend the invisible time, so the message will be redelivered and use up a retry", err)
	}
}

// settle tells the broker what to do with the message. If that fails, the broker delivers it again, and its record then
// leads to the same result.
func (d *delivery) settle(action consumer.Action, delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.settled = true
	d.renewal.Stop()
	if d.isAbandoned() {
		return
	}
	err := d.send(action, delay)
	for err != nil && d.canRepeat() && sleep.For(d.closing, failureDelay) {
		err = d.send(action, delay)
	}
	if err != nil {
		d.warn("the broker did not accept a message's result, so the message will be redelivered", err)
	}
}

func (d *delivery) send(action consumer.Action, delay time.Duration) error {
	switch action {
	case consumer.Acknowledge:
		return d.acknowledge()
	case consumer.DeadLetter:
		return d.deadLetter()
	case consumer.Retry:
		return d.hide(delay, false)
	case consumer.Wait:
	}
	return d.hide(delay, true)
}

// canRepeat reports whether a failed request about the message may succeed if it is sent again. The error is no help,
// because the proxy reports a valid handle as invalid while its broker restarts.
func (d *delivery) canRepeat() bool {
	return time.Now().Before(d.expires) && d.closing.Err() == nil
}

func (d *delivery) acknowledge() error {
	ctx, cancel := context.WithTimeout(d.closing, callTimeout)
	defer cancel()
	response, err := d.session.rpc.AckMessage(ctx, &pb.AckMessageRequest{
		Group: d.session.group(), Topic: d.session.resource(d.topic),
		Entries: []*pb.AckMessageEntry{{MessageId: d.message.ID, ReceiptHandle: d.handle}},
	})
	if entries := response.GetEntries(); len(entries) == 1 { // Its status is more specific than the response's.
		return d.session.check(entries[0].GetStatus(), err)
	}
	return d.session.check(response.GetStatus(), err)
}

// deadLetter moves the message to the group's dead-letter queue, which also acknowledges it.
func (d *delivery) deadLetter() error {
	ctx, cancel := context.WithTimeout(d.closing, callTimeout)
	defer cancel()
	response, err := d.session.rpc.ForwardMessageToDeadLetterQueue(ctx, &pb.ForwardMessageToDeadLetterQueueRequest{
		Group: d.session.group(), Topic: d.session.resource(d.topic), ReceiptHandle: d.handle, MessageId: d.message.ID,
		DeliveryAttempt: int32(d.message.DeliveryAttempt), MaxDeliveryAttempts: int32(d.settings.deliveries),
	})
	return d.session.check(response.GetStatus(), err)
}

// hide has the broker deliver the message again after a delay, which replaces the earlier one. If uncounted is true,
// that delivery does not use up a retry.
func (d *delivery) hide(duration time.Duration, uncounted bool) error {
	ctx, cancel := context.WithTimeout(d.closing, callTimeout)
	defer cancel()
	request := &pb.ChangeInvisibleDurationRequest{
		Group: d.session.group(), Topic: d.session.resource(d.topic), ReceiptHandle: d.handle, MessageId: d.message.ID,
		InvisibleDuration: durationpb.New(duration),
	}
	if uncounted {
		field := protowire.AppendTag(nil, suspendField, protowire.VarintType)
		request.ProtoReflect().SetUnknown(protowire.AppendVarint(field, protowire.EncodeBool(true)))
	}
	response, err := d.session.rpc.ChangeInvisibleDuration(ctx, request)
	if err := d.session.check(response.GetStatus(), err); err != nil {
		return err
	}
	d.handle = repairHandle(response.GetReceiptHandle())
	d.expires = time.Now().Add(duration)
	return nil
}

func (d *delivery) warn(text string, err error) {
	d.consumer.Log.Warn("dedup: "+text, "consumerGroup", d.group, "topic", d.topic, "msgId", d.message.ID, "error", err)
}

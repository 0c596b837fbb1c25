package consumer

import (
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// Report reports the item's latest delivery if it was unsuccessful and has not been reported yet. Set dead if the
// message was dead-lettered. [Consumer.Release] reports the remaining items of a batch as not dead.
func (it *Item[M]) Report(dead bool) { it.event.Report(dead) }

// nextDelivery returns the delivery to pass to the guard. If a listener processes one delivery of the broker twice, the
// first try counts only if it has claimed the key or run the handler.
func (c *Consumer[M]) nextDelivery(it *Item[M]) dedup.Delivery {
	if it.Result.Attempt > 0 || it.Result.Unprotected {
		it.Report(false)
	}
	it.event = dedup.PendingEvent{}
	d := it.Delivery
	d.Pending = &it.event
	if d.Tx != nil {
		d.Tx = c.unlessPaused(it, d.Tx)
	}
	return d
}

// DeadEvent is the event of a delivery whose dead letter the listener is storing. It outlives the message's batch.
type DeadEvent struct {
	event   dedup.PendingEvent
	waiting *sync.Map // Its keys are the consumer's dead events that are not reported yet.
}

// TakeDeadEvent detaches the event from an item that is about to be dead-lettered.
func (c *Consumer[M]) TakeDeadEvent(it *Item[M]) *DeadEvent {
	e := &DeadEvent{event: it.event, waiting: &c.deadEvents}
	it.event = dedup.PendingEvent{}
	e.waiting.Store(e, nil)
	return e
}

// Report reports the delivery as dead if its dead letter is stored. Otherwise the message is redelivered, and the
// delivery counts as failed or deferred. Only the first call has an effect, and e may be nil.
func (e *DeadEvent) Report(stored bool) {
	if e == nil {
		return
	}
	_, first := e.waiting.LoadAndDelete(e)
	if first {
		e.event.Report(stored)
	}
}

// reportUnstored reports the deliveries whose dead letters are not stored when the consumer stops.
func (c *Consumer[M]) reportUnstored() {
	for e := range c.deadEvents.Range {
		e.(*DeadEvent).Report(false)
	}
}

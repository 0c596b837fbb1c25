package consumer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/errortext"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

var (
	// errMoved is the cause with which dedupctl dead-letter cancels a handler.
	errMoved = errors.New("dedup: an operator moved the message to the dead-letter queue")
	// errMovedDead is the error of the dead letter.
	errMovedDead = dedup.Permanent(dedup.WithClass("moved by an operator", errMoved))
)

// Position identifies where a listener read a message. A replay has a different position from the original.
type Position struct {
	Topic     string // the topic's name on the broker
	Broker    string // optional
	Queue     int    // -1 if it is not known
	Offset    int64
	MessageID string // defaults to QUEUE@OFFSET
}

// Backlog provides information about the messages queued behind a [Head].
type Backlog interface {
	// WaitsFor reports whether a later message is waiting for the one at p, or true if unknown. It is called about
	// once a second from another goroutine, and must not call the Head or take a lock under which the Head is called.
	WaitsFor(p Position) bool
}

// Head is the first unfinished message of an ordered queue or of a Kafka key. It lets operators see that message, and
// move it to the dead-letter queue. A head blocks its queue only while a later message waits for it.
//
// Get one from [Consumer.NewHead], and call [Item.BeforeDelivery] and [Item.AfterDelivery] around each delivery. When
// done, call Finish or Drop, and do not use the Head again. Unordered consumers use nil heads, which do nothing.
type Head struct {
	heads *heads // Its mutex guards the other fields.
	index int    // in heads.all

	position Position
	backlog  Backlog
	key      store.Key
	number   uint64
	name     string // see status.BlockedMessage.Name; "" until it is needed

	since     time.Time // when the message became the head
	started   time.Time // when the current delivery started; zero between deliveries
	due       time.Time // when the current delay ends
	expires   time.Time // see ExpireAt; zero for never
	why       string    // why the latest delivery has not finished the message
	class     string    // the class of that delivery's error
	succeeded bool
	canceled  bool   // the handler of the current delivery was canceled
	wake      func() // ends the current delay; may be nil

	failure error // the latest error of the handler before an operator asked for a dead letter

	alone      bool      // no later message was waiting at the latest call of checkBacklog
	aloneUntil time.Time // the latest time at which that was true; initially equal to since

	request  status.Request // the latest one for this message
	retryNow bool           // no delivery has started since that request was read
}

// NewHead records that a message is now first in its queue. It returns nil if the consumer is unordered.
func (c *Consumer[M]) NewHead(p Position, b Backlog) *Head {
	if c.heads == nil {
		return nil
	}
	return c.heads.add(p, b)
}

// BeforeDelivery records the start of the head's delivery. If an operator requested a dead letter, it replaces the
// handler with one that fails permanently. The delivery still claims the key, so it skips a key that is done, waits for
// a handler that runs elsewhere, and keeps the saved steps.
func (it *Item[M]) BeforeDelivery(h *Head) {
	d := &it.Delivery
	if h == nil || !h.start(d) {
		return
	}
	moved := h.deadLetterError()
	d.Policy.Verifier = nil // It may be the reason for the block. The replay calls it.
	switch {
	case d.Err != nil:
		d.Err = fmt.Errorf("%w: %w", errMovedDead, d.Err)
	case d.Tx != nil:
		d.Tx = func(context.Context, *sql.Tx) error { return moved }
	default:
		it.handler = &Handler[M]{One: func(context.Context, M) error { return moved }}
	}
}

// deadLetterError returns the error with which a moved message fails. Its text starts with the reason for the block.
func (h *Head) deadLetterError() error {
	var failure error
	h.update(func() { failure = h.failure })
	if failure == nil {
		return errMovedDead
	}
	return fmt.Errorf("%s (%w)", errortext.Line(failure), errMovedDead)
}

// AfterDelivery records the result of the head's delivery. Call it before NextAction, because it may change the result.
func (it *Item[M]) AfterDelivery(h *Head) {
	r := &it.Result
	why := whyUnfinished(&it.Delivery, r)
	var class string
	if why == status.WhyFails || why == status.WhyDeferred {
		class = dedup.ClassOf(r.Err)
	}
	h.update(func() {
		if r.HandlerFailed && !h.request.DeadLetter {
			h.failure = r.Err
		}
		h.started = time.Time{}
		h.canceled = false
		if it.Paused && !r.HandlerFailed { // The time of the pause does not count as blocking.
			h.since = time.Now()
			h.aloneUntil = h.since
			why, class = "", ""
		}
		h.succeeded = r.Outcome.Finished()
		h.why = why
		h.class = class
		if h.request.DeadLetter && why == status.WhyCorrupt { // No claim is granted, so no handler can fail.
			r.Err = fmt.Errorf("%w: %w", errMovedDead, r.Err)
			r.Outcome = dedup.Dead
		}
	})
}

// StartDelay records that the head is waiting for its next delivery. If an operator ends the delay, RetryNow returns
// true, and wake is called every second until that delivery starts. wake may be nil.
func (h *Head) StartDelay(d time.Duration, wake func()) {
	h.update(func() {
		h.due = time.Now().Add(d)
		h.wake = wake
	})
}

// RetryNow reports whether an operator has requested an immediate retry.
func (h *Head) RetryNow() (requested bool) {
	h.update(func() { requested = h.retryNow })
	return requested
}

// ExpireAt stops reporting the head as blocking at time t; a zero t means never. Use it with clients that do not report
// when a rebalance revokes a queue.
func (h *Head) ExpireAt(t time.Time) { h.update(func() { h.expires = t }) }

// Publishing records that the head is only waiting for its dead letter to be published.
func (h *Head) Publishing() {
	h.update(func() {
		h.why = status.WhyPublishing
		h.class = ""
	})
}

// Finish records that the queue has moved past the head, which is done or in the dead-letter queue.
func (h *Head) Finish() {
	h.update(func() {
		if h.name != "" { // An operator may be waiting for it.
			outcome := status.OutcomeDead
			if h.succeeded {
				outcome = status.OutcomeDone
			}
			h.heads.finished[h.name] = finishedHead{outcome, time.Now()}
		}
		h.heads.remove(h)
	})
}

// Drop records that this process no longer owns the head's queue. Any pending request is left for the next owner.
func (h *Head) Drop() { h.update(func() { h.heads.remove(h) }) }

// update calls f with the lock held, unless h is nil.
func (h *Head) update(f func()) {
	if h == nil {
		return
	}
	s := h.heads
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// start records that a delivery has started, and reports whether an operator has asked to dead-letter its message.
func (h *Head) start(d *dedup.Delivery) (deadLetter bool) {
	h.update(func() {
		if h.number != d.Message {
			h.number = d.Message
			h.name = ""
		}
		h.key = d.Key
		h.started = time.Now()
		h.due = time.Time{}
		h.wake = nil
		h.takeRequest()
		h.retryNow = false
		deadLetter = h.request.DeadLetter
	})
	return deadLetter
}

// takeRequest looks for a new request for this message. The caller holds the lock.
func (h *Head) takeRequest() {
	for _, r := range h.heads.requests {
		if r.Number == h.number && r.Name == h.ensureName() && r != h.request {
			h.request = r
			h.retryNow = true
		}
	}
}

// ensureName returns the name of the message at its position. The caller holds the lock.
func (h *Head) ensureName() string {
	if h.name == "" {
		p := h.position
		sum := sha256.Sum256(fmt.Appendf(nil, "%s%s%s%d %d %d",
			unicode17.Quote(h.heads.group), unicode17.Quote(p.Topic), unicode17.Quote(p.Broker), p.Queue, p.Offset, h.number))
		h.name = fmt.Sprintf("%x", sum[:16])
		delete(h.heads.finished, h.name) // After a rewind, the earlier outcome does not apply to a new request.
	}
	return h.name
}

func (h *Head) expired(now time.Time) bool { return !h.expires.IsZero() && now.After(h.expires) }

// isPaused reports whether the head is only waiting for its topic to resume. The caller holds the lock.
func (h *Head) isPaused() bool {
	return h.started.IsZero() && h.why != status.WhyPublishing && h.heads.pauses.IsReported(h.key.Topic)
}

// checkBacklog records whether a later message waits for the head, and not for a pause. The caller holds the lock.
func (h *Head) checkBacklog(now time.Time) {
	h.alone = h.isPaused() || !h.backlog.WaitsFor(h.position)
	if h.alone {
		h.aloneUntil = now
	}
}

// slowDelivery is how long a delivery may take before its message is reported.
const slowDelivery = 3 * time.Second

// reason returns why the head is still in its queue, or "" if it is not reported. The caller holds the lock.
func (h *Head) reason(now time.Time) string {
	switch {
	case h.expired(now), h.isPaused():
		return ""
	case h.canceled:
		return status.WhyCanceled
	case !h.started.IsZero() && now.Sub(h.started) >= slowDelivery, h.why == "" && now.Sub(h.since) >= slowDelivery:
		return status.WhyRunning
	}
	return h.why
}

// describe returns the head as operators see it. The caller holds the lock.
func (h *Head) describe(now time.Time) status.BlockedMessage {
	p := h.position
	queue := strings.TrimSuffix(p.Topic+"/"+p.Broker, "/")
	if p.Queue >= 0 {
		queue += "/" + strconv.Itoa(p.Queue)
	}
	m := status.BlockedMessage{
		Name: h.ensureName(), Number: h.number, Topic: forDisplay(cmp.Or(h.key.Topic, p.Topic)), Queue: forDisplay(queue),
		MessageID: forDisplay(cmp.Or(p.MessageID, fmt.Sprintf("%d@%d", p.Queue, p.Offset))),
		Why:       h.reason(now), Error: h.class, Age: now.Sub(h.since), Delay: max(h.due.Sub(now), 0),
		Alone: h.alone, AloneFor: h.aloneUntil.Sub(h.since),
	}
	if h.key.ID != "" {
		m.Key = h.key.String()
	}
	return m
}

// forDisplay shortens a text that a producer may have chosen, and replaces its control characters.
func forDisplay(text string) string {
	return strings.Map(func(r rune) rune {
		if strconv.IsPrint(r) {
			return r
		}
		return '?'
	}, fmt.Sprintf("%.300s", text))
}

// whyUnfinished returns why a delivery has left its message in the queue. It returns "" if the message is finished or
// was not delivered.
func whyUnfinished(d *dedup.Delivery, r *dedup.Result) string {
	switch {
	case r.Outcome == 0, r.Outcome.Finished() && !r.Unrecorded:
		return ""
	case errors.Is(d.Err, ErrKey):
		return status.WhyNoKey
	case d.Err != nil:
		return status.WhyCannotRun
	case r.HandlerFailed:
		return status.WhyFails
	case errors.Is(r.Err, dedup.ErrBusy) && !r.Unrecorded:
		return status.WhyBusy
	case errors.Is(r.Err, dedup.ErrCorrupt):
		return status.WhyCorrupt
	}
	return status.WhyDeferred
}

package admin

import (
	"context"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/ops"
)

// ErrStillBlocked indicates that no consumer confirmed in time that the queue was unblocked. The change is not undone.
var ErrStillBlocked error = catalog.StillBlocked

// Blocked lists the ordered queues in which the first message is holding up a later one.
type Blocked struct {
	Queues []BlockedQueue `json:"queues"` // oldest first
	More   int            `json:"more"`   // number omitted, for any topic or age; each process lists at most 256

	// Alone holds the messages at the head of a queue with nothing waiting behind them. They are retrying or running like
	// any other message and block nothing, but [Admin.Unblock] accepts them too.
	Alone []BlockedQueue `json:"-"`
}

// BlockedQueue describes an ordered queue and its first message. When Kafka messages are ordered by key, a partition
// has one BlockedQueue per waiting key. During a rebalance, two processes may report the same message.
type BlockedQueue struct {
	Application string    `json:"application"`
	Topic       string    `json:"topic"`
	Queue       string    `json:"queue"` // such as "orders/broker-a/3"; package anylistener reports only the topic
	MessageID   string    `json:"message_id"`
	Key         string    `json:"key,omitempty"`
	Process     string    `json:"process"`           // host name and process id
	Since       time.Time `json:"since"`             // when a later message started waiting, else when this one arrived
	Why         string    `json:"why"`               // such as "its handler fails"
	Error       string    `json:"error,omitempty"`   // the class of the latest error
	NextTry     time.Time `json:"next_try,omitzero"` // zero unless the message is backing off

	ErrorText string `json:"error_text,omitempty"` // see Entry.ErrorText
	Alone     bool   `json:"alone,omitempty"`      // it is in Blocked.Alone

	origin ops.BlockedQueue // what Unblock acts on
}

// Blocked returns the blocked queues of a topic, or of all topics if topic is "". The atLeast threshold is compared
// with the time a queue has been blocked plus the time until its next retry. Only running consumers that use Run or
// Attach report their queues. They do so one second after a failure, or once a handler has run for four seconds. The
// topic and atLeast filters do not apply to Blocked.Alone.
func (a *Admin) Blocked(ctx context.Context, topic string, atLeast time.Duration) (Blocked, error) {
	b, err := a.ops().Blocked(ctx, topic, atLeast)
	return blockedOf(b), err
}

// Unblock moves the first message of a queue from [Admin.Blocked] to the dead-letter queue, preserving its steps. It
// uses c's Who, Reason, DryRun and Wait. A running handler is canceled, and the queue waits for it to return.
//
// Unblock returns once the queue advances. The status is Dead, or Done if the message succeeded in the meantime. If
// Unblock returns [ErrStillBlocked], the request remains valid for an hour, even if another consumer takes over the
// queue. The request never affects a replayed message.
func (a *Admin) Unblock(ctx context.Context, c Change, q BlockedQueue) (Status, error) {
	status, err := a.ops().Unblock(ctx, c.internal(), q.origin)
	return Status(status), err
}

func blockedOf(b ops.Blocked) Blocked {
	return Blocked{Queues: convertAll(b.Queues, blockedQueueOf), More: b.More, Alone: convertAll(b.Alone, blockedQueueOf)}
}

func blockedQueueOf(q ops.BlockedQueue) BlockedQueue {
	return BlockedQueue{
		Application: q.Application, Topic: q.Topic, Queue: q.Queue, MessageID: q.MessageID, Key: q.Key,
		Process: q.Process, Since: q.Since, Why: q.Why, Error: q.Error, NextTry: q.NextTry, ErrorText: q.ErrorText,
		Alone: q.Alone, origin: q,
	}
}

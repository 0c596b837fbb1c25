package push

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// Copies links the client's messages to the copies that interceptors and a framework's middleware have got. The zero
// value works, and it is safe for concurrent use.
type Copies struct {
	used        atomic.Bool // a message has been intercepted
	byPlace     sync.Map    // from a place to its *interceptedMessage, until the client has its answer
	intercepted sync.Map    // from a message of the client to the middleware's copy, while the listener has it
}

// place identifies a stored message, also if middleware has copied it or dropped its context.
type place struct {
	offsetID string
	storedAt int64
}

func placeOf(m *primitive.MessageExt) place { return place{m.OffsetMsgId, m.StoreTimestamp} }

// OnOriginals returns a callback that calls cb with the client's messages in place of the middleware's copies, and
// with the values of the client's context. During that call, AfterInterceptors finds the copies.
//
// The interception learns the answer of cb, whatever the middleware makes of it. If cb has moved a message to the retry
// topic or the dead-letter queue, the middleware is told of a failure, so that it does not commit half of the work.
func (s *Copies) OnOriginals(cb Callback) Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if !s.used.Load() {
			return cb(ctx, msgs...)
		}
		result := consumer.ConsumeRetryLater // This stays if cb panics.
		msgs = slices.Clone(msgs)
		movesBefore := map[*interceptedMessage]int{}
		for i, m := range msgs {
			var end func(consumer.ConsumeResult)
			linked := s.link(ctx, m)
			switch call := interceptionOf(ctx); {
			case linked != nil:
				end = linked.call.begin(&linked.listener)
				movesBefore[linked] = linked.moveCount()
				msgs[i] = linked.original
				ctx = linked.call.restore(ctx)
			case call != nil:
				end = call.beginUnlinked()
			default:
				continue
			}
			defer func() {
				if linked != nil {
					s.intercepted.Delete(linked.original)
				}
				end(result)
			}()
		}
		var err error
		result, err = cb(ctx, msgs...)
		for linked, before := range movesBefore {
			if linked.moveCount() > before {
				return failure(linked.call.orderly), err
			}
		}
		return result, err
	}
}

// link finds the client's message of which m is a copy, and makes AfterInterceptors return m for it. It returns nil if
// there is none, or if the listener already has that message.
func (s *Copies) link(ctx context.Context, m *primitive.MessageExt) (linked *interceptedMessage) {
	if call := interceptionOf(ctx); call != nil {
		linked = call.find(m)
	}
	if linked == nil {
		entry, found := s.byPlace.Load(placeOf(m))
		if !found {
			return nil
		}
		linked = entry.(*interceptedMessage)
	}
	if _, inUse := s.intercepted.LoadOrStore(linked.original, m); inUse {
		return nil
	}
	return linked
}

// add lets link find a message until remove is called.
func (s *Copies) add(m *interceptedMessage) {
	s.used.Store(true)
	s.byPlace.Store(placeOf(m.original), m)
}

func (s *Copies) remove(m *interceptedMessage) { s.byPlace.CompareAndDelete(placeOf(m.original), m) }

// AfterInterceptors returns m with the changes that interceptors have made, such as a decrypted body. Without
// interceptors, it returns m itself.
func (s *Copies) AfterInterceptors(m *primitive.MessageExt) *primitive.MessageExt {
	if changed, ok := s.intercepted.Load(m); ok {
		return changed.(*primitive.MessageExt)
	}
	return m
}

// ForHandler returns the copy of a message that a handler gets.
func (s *Copies) ForHandler(m *primitive.MessageExt) *primitive.MessageExt {
	c := Clone(s.AfterInterceptors(m))
	c.ReconsumeTimes = m.ReconsumeTimes // The orderly listener sets it after the interceptors have run.
	return c
}

// Clone returns a deep copy of a message. The user's code gets only copies, because the client and the listener need
// the original to choose the callback, to commit the offset, and to make the retry or the dead letter.
//
// Client bug: the client commits the offset that it reads from the message after the callback
// (TestClientCommitsByTheCallbacksMessage).
func Clone(m *primitive.MessageExt) *primitive.MessageExt {
	c := &primitive.MessageExt{
		Message: primitive.Message{
			Topic: m.Topic, Body: bytes.Clone(m.Body), CompressedBody: bytes.Clone(m.CompressedBody), Flag: m.Flag,
			TransactionId: m.TransactionId, Batch: m.Batch, Compress: m.Compress, Queue: cloneQueue(m.Queue),
		},
		MsgId: m.MsgId, OffsetMsgId: m.OffsetMsgId, StoreSize: m.StoreSize, QueueOffset: m.QueueOffset,
		SysFlag: m.SysFlag, BornTimestamp: m.BornTimestamp, BornHost: m.BornHost, StoreTimestamp: m.StoreTimestamp,
		StoreHost: m.StoreHost, CommitLogOffset: m.CommitLogOffset, BodyCRC: m.BodyCRC,
		ReconsumeTimes: m.ReconsumeTimes, PreparedTransactionOffset: m.PreparedTransactionOffset,
	}
	c.WithProperties(m.GetProperties())
	return c
}

// CloneConsumerContext returns the client's description of a delivery with copies of its messages and its queue.
func CloneConsumerContext(c primitive.ConsumeMessageContext) *primitive.ConsumeMessageContext {
	c.Msgs = CopyAll(c.Msgs, Clone)
	c.MQ = cloneQueue(c.MQ)
	return &c
}

// CopyAll returns the copies that f makes of msgs.
func CopyAll(
	msgs []*primitive.MessageExt, f func(*primitive.MessageExt) *primitive.MessageExt,
) []*primitive.MessageExt {
	copies := make([]*primitive.MessageExt, len(msgs))
	for i, m := range msgs {
		copies[i] = f(m)
	}
	return copies
}

func cloneQueue(q *primitive.MessageQueue) *primitive.MessageQueue {
	if q == nil {
		return nil
	}
	c := *q
	return &c
}

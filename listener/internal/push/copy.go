package push

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// Copies links the client's messages to the copies that the user's interceptors have got. The zero value works, and
// it is safe for concurrent use.
type Copies struct {
	intercepted sync.Map // from a message of the client to the interceptors' copy, while its callback runs
}

// OnOriginals returns a callback that calls cb with the client's messages in place of the interceptors' copies.
// During that call, AfterInterceptors finds the copies.
func (s *Copies) OnOriginals(cb Callback) Callback {
	return func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		call, _ := ctx.Value(interceptionKey{}).(*interception)
		if call == nil {
			return cb(ctx, msgs...)
		}
		msgs = slices.Clone(msgs)
		for n, m := range msgs {
			i := call.indexOf(m)
			if i < 0 {
				continue
			}
			_, inUse := s.intercepted.LoadOrStore(call.originals[i], m)
			if !inUse {
				msgs[n] = call.originals[i]
				defer s.intercepted.Delete(msgs[n])
			}
		}
		return cb(ctx, msgs...)
	}
}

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

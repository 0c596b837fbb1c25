package push

import (
	"bytes"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/rmq"
)

// Clone returns a deep copy of a message. The user's code gets only copies, because the client and the listener need
// the original to choose the callback, to commit the offset, and to build the retry or the dead letter.
//
// Client bug: the client commits the offset that it reads from the message after the callback
// (TestClientCommitsByTheCallbacksMessage).
func Clone(m *primitive.MessageExt) *primitive.MessageExt {
	c := &primitive.MessageExt{
		Topic: m.Topic, Body: bytes.Clone(m.Body), CompressedBody: bytes.Clone(m.CompressedBody), Flag: m.Flag,
		TransactionId: m.TransactionId, Batch: m.Batch, Compress: m.Compress, Queue: cloneQueue(m.Queue),
		MsgId: m.MsgId, OffsetMsgId: m.OffsetMsgId, StoreSize: m.StoreSize, QueueOffset: m.QueueOffset,
		SysFlag: m.SysFlag, BornTimestamp: m.BornTimestamp, BornHost: m.BornHost, StoreTimestamp: m.StoreTimestamp,
		StoreHost: m.StoreHost, CommitLogOffset: m.CommitLogOffset, BodyCRC: m.BodyCRC,
		ReconsumeTimes: m.ReconsumeTimes, PreparedTransactionOffset: m.PreparedTransactionOffset,
	}
	c.WithProperties(m.GetProperties())
	return c
}

// CloneConsumerContext returns a copy of the client's delivery context, including its messages and queue.
func CloneConsumerContext(c primitive.ConsumeMessageContext) *primitive.ConsumeMessageContext {
	c.Msgs = AllForHandler(c.Msgs)
	c.MQ = cloneQueue(c.MQ)
	return &c
}

// ForHandler returns a deep copy of a message, without the listener's own properties.
func ForHandler(m *primitive.MessageExt) *primitive.MessageExt {
	c := Clone(m)
	rmq.HideProperties(c)
	return c
}

// AllForHandler calls ForHandler for each message.
func AllForHandler(msgs []*primitive.MessageExt) []*primitive.MessageExt {
	copies := make([]*primitive.MessageExt, len(msgs))
	for i, m := range msgs {
		copies[i] = ForHandler(m)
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

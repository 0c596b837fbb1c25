package listener

import (
	"bytes"
	"context"
	"database/sql"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
)

// eachHandler returns a handler that calls h with a copy of the message. It has no function if h is nil.
func (l *base) eachHandler(h Handler) *handler {
	if h == nil {
		return new(handler)
	}
	return &handler{One: func(ctx context.Context, m *primitive.MessageExt) error { return h(ctx, l.forHandler(m)) }}
}

// txHandler returns a transaction handler that calls h with a copy of the message. It has no function if h is nil.
func (l *base) txHandler(h TxHandler) *handler {
	if h == nil {
		return new(handler)
	}
	return &handler{Tx: func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		return h(ctx, tx, l.forHandler(m))
	}}
}

// batchHandler returns a handler that calls cb with copies of the messages.
func (l *base) batchHandler(cb Callback) *handler {
	batch := func(ctx context.Context, msgs ...*primitive.MessageExt) error {
		return asError(cb(ctx, copyAll(msgs, l.forHandler)...))
	}
	return &handler{
		One:   func(ctx context.Context, m *primitive.MessageExt) error { return batch(ctx, m) },
		Batch: batch,
	}
}

// forHandler returns the copy of a message that a handler gets.
func (l *base) forHandler(m *primitive.MessageExt) *primitive.MessageExt {
	c := clone(l.afterInterceptors(m))
	c.ReconsumeTimes = m.ReconsumeTimes // The orderly listener sets it after the interceptors have run.
	return c
}

// clone returns a deep copy of a message. The user's code gets only copies, because the client and the listener need
// the original to choose the callback, to commit the offset, and to make the retry or the dead letter.
func clone(m *primitive.MessageExt) *primitive.MessageExt {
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

func copyAll(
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

// cloneFields returns a deep copy of what a key function gets.
func cloneFields(fields key.Message) *key.Message {
	m := clone(fields.Source.(*primitive.MessageExt))
	fields.Source = m
	fields.Body = m.Body
	return &fields
}

// cloneConsumerContext returns the client's description of a delivery with copies of its messages and its queue.
func cloneConsumerContext(c primitive.ConsumeMessageContext) *primitive.ConsumeMessageContext {
	c.Msgs = copyAll(c.Msgs, clone)
	c.MQ = cloneQueue(c.MQ)
	return &c
}

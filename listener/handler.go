package listener

import (
	"context"
	"database/sql"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/internal/push"
)

// eachHandler returns a handler that calls h with a copy of the message. It has no function if h is nil.
func (l *base) eachHandler(h Handler) *handler {
	if h == nil {
		return new(handler)
	}
	return &handler{One: func(ctx context.Context, m *primitive.MessageExt) error {
		return h(ctx, l.copies.ForHandler(m))
	}}
}

// txHandler returns a transaction handler that calls h with a copy of the message. It has no function if h is nil.
func (l *base) txHandler(h TxHandler) *handler {
	if h == nil {
		return new(handler)
	}
	return &handler{Tx: func(ctx context.Context, tx *sql.Tx, m *primitive.MessageExt) error {
		return h(ctx, tx, l.copies.ForHandler(m))
	}}
}

// batchHandler returns a handler that calls cb with copies of the messages.
func (l *base) batchHandler(cb Callback) *handler {
	batch := func(ctx context.Context, msgs ...*primitive.MessageExt) error {
		return push.AsError(cb(ctx, push.CopyAll(msgs, l.copies.ForHandler)...))
	}
	return &handler{
		One:   func(ctx context.Context, m *primitive.MessageExt) error { return batch(ctx, m) },
		Batch: batch,
	}
}

// cloneFields returns a deep copy of what a key function gets.
func cloneFields(fields key.Message) *key.Message {
	m := push.Clone(fields.Source.(*primitive.MessageExt))
	fields.Source = m
	fields.Body = m.Body
	return &fields
}

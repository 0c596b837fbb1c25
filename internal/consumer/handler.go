package consumer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

// Handler is the user's function for a topic. Set One or Tx. Batch also needs One, and TxBatch needs Tx.
type Handler[M any] struct {
	One   func(context.Context, M) error
	Batch func(context.Context, ...M) error // gets the new messages of a batch in one call
	Tx    func(context.Context, *sql.Tx, M) error

	TxBatch func(context.Context, *sql.Tx, []M) error // gets the new messages of a batch in one transaction
}

// NewTxBatchHandler returns a handler that calls h with a new slice, also for a message that runs alone. clone makes
// the user's copy of a message. The handler has no function if h is nil.
func NewTxBatchHandler[M, Copy any](h func(context.Context, *sql.Tx, []Copy) error, clone func(M) Copy) *Handler[M] {
	if h == nil {
		return new(Handler[M])
	}
	batch := func(ctx context.Context, tx *sql.Tx, messages []M) error {
		copies := make([]Copy, len(messages))
		for i, m := range messages {
			copies[i] = clone(m)
		}
		return h(ctx, tx, copies)
	}
	return &Handler[M]{
		Tx:      func(ctx context.Context, tx *sql.Tx, m M) error { return batch(ctx, tx, []M{m}) },
		TxBatch: batch,
	}
}

// Route is the handler that the broker's client has chosen for a topic.
type Route[M any] struct {
	Topic   string
	Handler *Handler[M]
	Preview bool // the messages are decoded again at their turn, so they cause no warning
}

// handlers maps topics to their handlers.
type handlers[M any] struct {
	mu       sync.RWMutex // guards the fields below
	byTopic  map[string]*Handler[M]
	unrouted map[*Handler[M]]bool // the handlers from AddHandler whose topics are not known yet
	fallback *Handler[M]          // the handler from AddHandler, as long as there is only one
	added    int
	exact    bool // DisableFallback was called
}

// CheckHandler returns an error if the handler is nil, or does not suit the store or the topic's settings.
func (c *Consumer[M]) CheckHandler(topic string, h *Handler[M]) error {
	switch {
	case h.TxBatch != nil && c.broker.NoBatches != "":
		return errors.New("a transaction handler for a slice needs batches: use one for a single message, " +
			c.broker.NoBatches)
	case h.Tx != nil:
		return c.CheckTx(topic)
	case h.One == nil:
		return errors.New("the handler is nil")
	}
	return nil
}

// CheckTx returns an error if the store or the topic's policy cannot give transactions.
func (c *Consumer[M]) CheckTx(topic string) error {
	switch {
	case !c.Guard.Transacts():
		return dedup.ErrTxUnsupported
	case c.ruleOf(topic).Policy.Mode == dedup.Shadow:
		return errors.New("shadow mode has no transactions: use a handler without one, or dedup.Enforce")
	case c.ruleOf(topic).Policy.OnStoreDown == dedup.RunUnprotected:
		return errors.New("a transaction cannot run while the store is down: set the topic's Policy.OnStoreDown " +
			"(on_store_down) to dedup.WaitForStore (wait) or dedup.RetryLater (retry)")
	}
	return nil
}

// checkHandlers returns an error if a handler does not suit its topic. If that is not known yet, the handler must suit
// one of the topics that have none.
func (c *Consumer[M]) checkHandlers(topics []string) error {
	routed := c.Topics()
	for _, topic := range routed {
		if err := c.CheckHandler(topic, c.handlers.find(topic, Route[M]{})); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return slices.Contains(routed, topic) })
	if len(topics) == 0 { // The empty name stands for all topics that the options do not list.
		topics = slices.AppendSeq([]string{""}, maps.Keys(c.rules))
	}
	for _, h := range c.UnroutedHandlers() {
		suits := func(topic string) bool { return c.CheckHandler(topic, h) == nil }
		if !slices.ContainsFunc(topics, suits) {
			return c.CheckHandler(topics[0], h)
		}
	}
	return nil
}

// SharesTx reports whether the handler of a topic takes several messages in one transaction.
func (c *Consumer[M]) SharesTx(topic string) bool {
	h := c.handlers.find(topic, Route[M]{})
	return h != nil && h.TxBatch != nil
}

// hasHandler reports whether any handler matches, whether its topic is known or not.
func (c *Consumer[M]) hasHandler(matches func(*Handler[M]) bool) bool {
	all := c.UnroutedHandlers()
	c.handlers.mu.RLock()
	defer c.handlers.mu.RUnlock()
	return slices.ContainsFunc(slices.AppendSeq(all, maps.Values(c.handlers.byTopic)), matches)
}

// SetHandler makes h the handler of a topic. It is cheap enough to be called for every message.
func (c *Consumer[M]) SetHandler(topic string, h *Handler[M]) {
	s := &c.handlers
	s.mu.RLock()
	current := s.byTopic[topic]
	s.mu.RUnlock()
	if current == h {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byTopic == nil {
		s.byTopic = map[string]*Handler[M]{}
	}
	s.byTopic[topic] = h
	delete(s.unrouted, h)
}

// AddHandler registers a handler whose topics may not be known yet. As long as it is the only one, it gets the
// messages of all topics, unless DisableFallback is called.
func (c *Consumer[M]) AddHandler(h *Handler[M]) {
	s := &c.handlers
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unrouted == nil {
		s.unrouted = map[*Handler[M]]bool{}
	}
	s.unrouted[h] = true
	s.added++
	s.fallback = h
	if s.added > 1 {
		s.fallback = nil
	}
}

// RemoveHandler forgets a handler from AddHandler whose subscription was refused.
func (c *Consumer[M]) RemoveHandler(h *Handler[M]) {
	c.handlers.mu.Lock()
	defer c.handlers.mu.Unlock()
	delete(c.handlers.unrouted, h)
}

// UnroutedHandlers returns the handlers from AddHandler that have not been passed to SetHandler.
func (c *Consumer[M]) UnroutedHandlers() []*Handler[M] {
	c.handlers.mu.RLock()
	defer c.handlers.mu.RUnlock()
	return slices.Collect(maps.Keys(c.handlers.unrouted))
}

// DisableFallback limits every handler to the topics that were passed to SetHandler with it.
func (c *Consumer[M]) DisableFallback() {
	c.handlers.mu.Lock()
	defer c.handlers.mu.Unlock()
	c.handlers.exact = true
}

// Topics returns the sorted names of the topics that were passed to SetHandler.
func (c *Consumer[M]) Topics() []string {
	c.handlers.mu.RLock()
	defer c.handlers.mu.RUnlock()
	return slices.Sorted(maps.Keys(c.handlers.byTopic))
}

// find returns the handler of a topic, or nil if none is known.
func (s *handlers[M]) find(topic string, route Route[M]) *Handler[M] {
	if route.Handler != nil && route.Topic == topic {
		return route.Handler
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if h := s.byTopic[topic]; h != nil || s.exact {
		return h
	}
	return s.fallback
}

package consumer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer/diag"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// CheckHandler returns an error if the handler is nil or is incompatible with the store or the topic's settings.
func (c *Consumer[M]) CheckHandler(topic string, h *Handler[M]) error {
	switch {
	case h.TxBatch != nil && c.Rules.broker.NoBatches != "":
		return errors.New("a batch transaction handler requires batching: use a single-message handler, " +
			c.Rules.broker.NoBatches)
	case h.Tx != nil:
		return c.CheckTx(topic)
	case h.One == nil:
		return errors.New("the handler is nil")
	}
	return nil
}

// CheckTx returns an error if the store or the topic's policy does not support transactions.
func (c *Consumer[M]) CheckTx(topic string) error {
	switch {
	case !c.Guard.Transacts():
		return dedup.ErrTxUnsupported
	case c.errTx.Load() != nil:
		return *c.errTx.Load()
	case c.Rules.of(topic).Policy.Mode == dedup.Shadow:
		return errors.New("shadow mode does not support transactions: use a plain handler or dedup.Enforce")
	case c.Rules.of(topic).Policy.OnStoreDown == dedup.RunUnprotected:
		return errors.New("a transaction cannot run while the store is down: set the topic's Policy.OnStoreDown " +
			"(on_store_down) to dedup.WaitForStore (wait) or dedup.RetryLater (retry)")
	}
	return nil
}

// checkStart returns an error if the consumer must not start with these topics.
func checkStart[M any](ctx context.Context, c *Consumer[M], topics []string) error {
	if err := checkHandlers(c, topics); err != nil {
		return err
	}
	if err := checkStore(ctx, c); err != nil {
		return fmt.Errorf("check the store: %w", err)
	}
	if err := c.Keys.Check(ctx, topics...); err != nil {
		return err
	}
	warnOfUnusedFilter(c, topics)
	return nil
}

// checkHandlers returns an error if a handler is incompatible with its topic. If the topic is not known yet, the
// handler must fit one of the topics that have none.
func checkHandlers[M any](c *Consumer[M], topics []string) error {
	routed := c.Handlers.Topics()
	for _, topic := range routed {
		if err := c.CheckHandler(topic, c.Handlers.find(topic, Route[M]{})); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(topic string) bool { return slices.Contains(routed, topic) })
	if len(topics) == 0 { // The empty name represents all topics that the options do not list.
		topics = slices.AppendSeq([]string{""}, maps.Keys(c.Rules.byTopic))
	}
	for _, h := range c.Handlers.Unrouted() {
		suits := func(topic string) bool { return c.CheckHandler(topic, h) == nil }
		if !slices.ContainsFunc(topics, suits) {
			return c.CheckHandler(topics[0], h)
		}
	}
	return nil
}

// transactionChecker is a store whose transactions depend on how its pool was opened, as on MySQL and SQLite.
type transactionChecker interface {
	CheckTransactions(ctx context.Context) error
}

// CheckTxStore tests the server of a store that must run transactions, for a caller that has no consumer.
func CheckTxStore(ctx context.Context, s store.Store) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout(Options{}))
	defer cancel()
	err := s.Check(ctx)
	if checker, ok := store.As[transactionChecker](s); ok && err == nil {
		return checker.CheckTransactions(ctx)
	}
	return err
}

// checkStore tests the server, and whether the store can run the transactions that the handlers need. If no handler
// needs them yet, it saves the error for [Consumer.CheckTx].
func checkStore[M any](ctx context.Context, c *Consumer[M]) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout(c.Rules.Options))
	defer cancel()
	if err := c.store.Check(ctx); err != nil {
		if what, fix := diag.Unreachable("the store", err); what != "" {
			return fmt.Errorf("%w (%s: %s)", err, what, fix)
		}
		return err
	}
	if checker, ok := store.As[transactionChecker](c.store); ok {
		err := checker.CheckTransactions(ctx)
		if errors.Is(err, store.ErrInvalid) && !c.Handlers.hasTx() {
			c.errTx.Store(&err)
		} else if err != nil {
			return err
		}
	}
	sharesTx := func(h *Handler[M]) bool { return h.TxBatch != nil }
	if transactor, ok := c.store.(store.Transactor); ok && c.Handlers.has(sharesTx) {
		_, err := transactor.TransactBatch(ctx, nil, nil)
		return err
	}
	return nil
}

// warnOfUnusedFilter logs a warning if the store has a filter and no topic has a transaction handler. That is not an
// error, because another listener on the same store, or a topic that is added later, may use the filter.
func warnOfUnusedFilter[M any](c *Consumer[M], topics []string) {
	if c.store.Traits().HasFilter && len(topics) > 0 && !c.Handlers.hasTx() {
		c.Log.Warn("dedup: the store's filter is unused because this listener has no transaction handler: "+
			"add a transaction handler or remove Options.Filter (store.layered.filter)", "consumerGroup", c.Rules.Options.Group)
	}
}

// storeTimeout returns the time limit for a series of store calls, such as the check when a consumer starts. It is 10
// seconds, unless the user allows a slow store more than that for one claim.
func storeTimeout(o Options) time.Duration {
	return max(10*time.Second, settings.ClaimTimeoutFor(o.Guard.CallTimeout))
}

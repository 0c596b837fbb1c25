package consumer

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// storeTimeout returns the time limit for a series of store calls, such as the check when a consumer starts. It is 10
// seconds, unless the user allows a slow store more than that for one claim.
func (c *Consumer[M]) storeTimeout() time.Duration {
	return max(10*time.Second, settings.ClaimTimeoutFor(c.Options.Guard.CallTimeout))
}

// check returns an error if the consumer must not start with these topics.
func (c *Consumer[M]) check(ctx context.Context, topics []string) error {
	if err := c.checkHandlers(topics); err != nil {
		return err
	}
	if err := c.checkStore(ctx); err != nil {
		return fmt.Errorf("check the store: %w", err)
	}
	if err := c.Keys.Check(ctx, topics...); err != nil {
		return err
	}
	c.warnOfUnusedFilter(topics)
	return nil
}

// transactionChecker is a store whose transactions depend on how its pool was opened, as those of package mysqlstore.
type transactionChecker interface {
	CheckTransactions(ctx context.Context) error
}

// checkStore tests the server, and whether the store can make the transactions that the handlers need.
func (c *Consumer[M]) checkStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.storeTimeout())
	defer cancel()
	if err := c.store.Check(ctx); err != nil {
		return err
	}
	if s, ok := store.As[transactionChecker](c.store); ok && c.hasTxHandler() {
		if err := s.CheckTransactions(ctx); err != nil {
			return err
		}
	}
	sharesTx := func(h *Handler[M]) bool { return h.TxBatch != nil }
	if s, ok := c.store.(store.Transactor); ok && c.hasHandler(sharesTx) {
		_, err := s.TransactBatch(ctx, nil, nil)
		return err
	}
	return nil
}

// warnOfUnusedFilter logs a warning if the store has a filter and no topic has a transaction handler. That is no error,
// because another listener on the same store, or a topic that is added later, may use the filter.
func (c *Consumer[M]) warnOfUnusedFilter(topics []string) {
	if c.store.Traits().HasFilter && len(topics) > 0 && !c.hasTxHandler() {
		c.Log.Warn("dedup: this listener has no transaction handler, so it does not use the store's filter: "+
			"use one, or leave out Options.Filter (store.layered.filter)", "consumerGroup", c.Options.Group)
	}
}

func (c *Consumer[M]) hasTxHandler() bool {
	return c.hasHandler(func(h *Handler[M]) bool { return h.Tx != nil })
}

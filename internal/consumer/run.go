package consumer

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/backport"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// storeTimeout returns the time limit for a series of store calls, such as the check when a consumer starts. It is 10
// seconds, unless the user allows a slow store more than that for one claim.
func (c *Consumer[M]) storeTimeout() time.Duration {
	return max(10*time.Second, settings.ClaimTimeoutFor(c.Options.Guard.CallTimeout))
}

// Run checks the store and the key settings of the topics, and then calls consume. That function must receive
// messages until ctx ends, and drain. The loss detector and the sweeper run until it has returned.
// Run returns nil if ctx ends during the checks.
func (c *Consumer[M]) Run(ctx context.Context, topics []string, consume func() error) error {
	if !c.running.CompareAndSwap(false, true) {
		return fmt.Errorf("%s: run: it is running already", c.broker.Name)
	}
	defer c.running.Store(false)
	err := c.check(ctx, topics)
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: run: %w", c.broker.Name, err)
	}
	c.warnOfUnusedFilter(topics)
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	var tasks backport.WaitGroup
	defer tasks.Wait()
	defer stop()
	if w := c.newHeadWatcher(); w != nil {
		w.readRequests(ctx) // A dead-letter request from before a restart must apply to the first delivery.
	}
	tasks.Go(func() { _ = c.watch(background) }) // It fails only without an application.
	if c.sweeper != nil {
		tasks.Go(func() { _ = c.sweeper.Run(background) }) // It fails only if it is running already.
	}
	c.consuming.Store(true)
	defer c.consuming.Store(false)
	unregister := context.AfterFunc(ctx, func() { c.consuming.Store(false) })
	defer unregister()
	return consume()
}

func (c *Consumer[M]) check(ctx context.Context, topics []string) error {
	if err := c.checkHandlers(topics); err != nil {
		return err
	}
	if err := c.checkStore(ctx); err != nil {
		return fmt.Errorf("check the store: %w", err)
	}
	return c.Health.CheckKeys(ctx, topics...)
}

// checkStore tests the server and, if a topic needs that, whether the store lets a batch share a transaction.
func (c *Consumer[M]) checkStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.storeTimeout())
	defer cancel()
	if err := c.store.Check(ctx); err != nil {
		return err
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
	hasTx := func(h *Handler[M]) bool { return h.Tx != nil }
	if c.store.Traits().HasFilter && len(topics) > 0 && !c.hasHandler(hasTx) {
		c.Log.Warn("dedup: this listener has no transaction handler, so it does not use the store's filter: "+
			"use one, or leave out Options.Filter (store.layered.filter)", "consumerGroup", c.Options.Group)
	}
}

// watch detects lost records and saves counts and settings for dedupctl until ctx ends; see [dedup.Guard.Watch].
func (c *Consumer[M]) watch(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var tasks backport.WaitGroup
	defer tasks.Wait()
	defer stop()
	if w := c.newHeadWatcher(); w != nil {
		tasks.Go(func() { w.run(ctx) })
	}
	tasks.Go(func() { c.saveHistory(ctx) })
	return c.Guard.Watch(ctx, c.Options.Application)
}

// HandlerContext returns the parent context for handlers. It ends when Drain runs out of time.
func (c *Consumer[M]) HandlerContext() context.Context { return c.handlerContext }

// Drain ends all waiting for the store, and waits until every idle channel is closed. If ctx ends first, it cancels
// the handlers' contexts with [dedup.ErrDraining]; running tells how many handlers that affects.
func (c *Consumer[M]) Drain(ctx context.Context, running func() int, idle ...<-chan struct{}) error {
	c.consuming.Store(false)
	c.Guard.StopWaiting()
	defer c.reportUnstored()
	for _, done := range idle {
		select {
		case <-done:
		case <-ctx.Done():
			defer c.cancelHandlers(dedup.ErrDraining)
			return fmt.Errorf("%s: drain ran out of time: %d handlers are still running: %w: %w",
				c.broker.Name, running(), dedup.ErrDraining, ctx.Err())
		}
	}
	return nil
}

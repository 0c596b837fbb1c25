package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/limits"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// claim is one record under a token of its own.
type claim struct {
	*pass
	seen  *store.Record // as the scan has shown it
	token store.Owner
}

// take claims the record if nobody has been at it since the scan.
func (c *claim) take(ctx context.Context) (bool, error) {
	v, err := c.ask(ctx)
	switch {
	case err != nil:
		if store.ErrorClassOf(err) == store.MaybeApplied {
			_ = c.release(ctx) // what cannot be given back either lapses
		}
		return false, fmt.Errorf("claim: %w", err)
	case v.State == store.Done, v.State == store.DeadLettered:
		c.known.forget(c.seen.Key)
		return false, nil
	case v.State != store.Claimed:
		return false, nil
	}
	// A run since then was counted. Another reconciler gave its attempt back, but
	// drew a fence before.
	unchanged, err := false, error(nil)
	if v.Attempt == c.seen.Attempt+1 {
		unchanged, err = c.mark(ctx)
	}
	if err != nil || !unchanged {
		return false, errors.Join(err, c.release(ctx))
	}
	return true, nil
}

func (c *claim) ask(ctx context.Context) (store.ClaimResult, error) {
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	defer cancel()
	return c.store.Claim(ctx, store.Claim{
		Key: c.seen.Key, Owner: c.token, Lease: c.options.Lease, AttemptRetention: max(c.seen.AttemptRetention, limits.MinDuration),
	})
}

// mark draws a fence if nobody has drawn one since the scan.
func (c *claim) mark(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.options.Timeout)
	defer cancel()
	now, err := c.inspector.Get(ctx, c.seen.Key)
	if err != nil {
		return false, fmt.Errorf("get: %w", err)
	}
	if now.FencingToken != c.seen.FencingToken {
		return false, nil
	}
	_, err = c.store.FencingToken(ctx, c.seen.Key, c.token)
	switch {
	case errors.Is(err, store.ErrNotOwner): // the lease is over already
		return false, nil
	case err != nil:
		return false, fmt.Errorf("fence: %w", err)
	}
	return true, nil
}

// complete records that the effect is there, although ctx has ended.
func (c *claim) complete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.options.Timeout)
	defer cancel()
	if _, err := c.store.Complete(ctx, c.seen.Key, c.token, c.options.Retention); err != nil {
		return fmt.Errorf("complete: %w", err)
	}
	c.known.forget(c.seen.Key)
	c.stats.Completed++
	return nil
}

// release gives the claim and its attempt back, although ctx has ended. That
// somebody else has the key by now is no error.
func (c *claim) release(ctx context.Context) error {
	if err := c.giveBack(ctx); err != nil && !errors.Is(err, store.ErrNotOwner) {
		return fmt.Errorf("release: %w", err)
	}
	return nil
}

func (c *claim) giveBack(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.options.Timeout)
	defer cancel()
	return c.store.Release(ctx, c.seen.Key, c.token, false)
}

// again releases the claim and then calls Retry; in the other order, the next run would
// find the key busy. After a crash between the two, the claim becomes overdue again.
func (c *claim) again(ctx context.Context) error {
	err := c.giveBack(ctx)
	switch {
	case errors.Is(err, store.ErrNotOwner): // the lease was over, and another run has begun
		c.stats.Skipped++
		return nil
	case err != nil:
		return fmt.Errorf("release: %w", err)
	case ctx.Err() != nil:
		return nil
	}
	n := c.known.of(c.seen, c.options.Lease)
	if n.retries >= c.options.RetryAgain {
		c.leave(ctx, c.seen, &c.stats.GivenUp, fmt.Errorf("the work is not done after %d retries", n.retries))
		return nil
	}
	if err := c.retry(ctx, c.seen.Key); err != nil {
		return fmt.Errorf("retry: %w", err)
	}
	n.retries++
	c.stats.Retried++
	return nil
}

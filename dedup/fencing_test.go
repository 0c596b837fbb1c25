package dedup_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/flakystore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestFencingTokensRiseFromOwnerToOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFixture(t, nil)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		var last int64
		for range 3 {
			b.Deliver(t.Context(), d, func(ctx context.Context) error {
				one, err := dedup.FencingToken(ctx)
				two, again := dedup.FencingToken(ctx)
				if err != nil || again != nil || one != two || one <= last {
					t.Errorf("fences: got %d, %v and %d, %v after %d", one, err, two, again, last)
				}
				last = one
				return errBoom
			})
		}
		if _, err := dedup.FencingToken(t.Context()); !errors.Is(err, dedup.ErrNoFencingToken) {
			t.Errorf("outside a handler: got %v, want ErrNoFencingToken", err)
		}
	})
}

func TestFencingTokenIsFetchedOnce(t *testing.T) {
	t.Parallel() // in real time: a bubble's clock does not advance while goroutines wait for a mutex
	b, f := newFlaky(t)
	f.Delay = 20 * time.Millisecond
	f.Next(flakystore.FencingToken, flakystore.Slow)
	r := b.Deliver(t.Context(), dedup.Delivery{Key: key("1"), Policy: realTime()}, func(ctx context.Context) error {
		var all sync.WaitGroup
		numbers := make(chan int64, 10)
		for range cap(numbers) {
			all.Go(func() {
				n, err := dedup.FencingToken(ctx)
				if err != nil {
					t.Error(err)
				}
				numbers <- n
			})
		}
		all.Wait()
		for first := <-numbers; len(numbers) > 0; {
			if n := <-numbers; n != first {
				t.Errorf("got %d and %d, want one number", first, n)
			}
		}
		return nil
	})
	want(t, r, dedup.Ran, nil)
	if got := f.Calls(flakystore.FencingToken); got != 1 {
		t.Errorf("got %d calls, want 1", got)
	}
}

func TestAFencingTokenThatCannotBeFetchedIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, f := newFlaky(t)
		f.Next(flakystore.FencingToken, flakystore.CutBefore)
		d := dedup.Delivery{Key: key("1"), Policy: short()}
		b.Deliver(t.Context(), d, func(ctx context.Context) error {
			if n, err := dedup.FencingToken(ctx); n != 0 || !errors.Is(err, flakystore.ErrInjected) {
				t.Errorf("got %d, %v; want the store's error", n, err)
			}
			if n, err := dedup.FencingToken(ctx); n == 0 || err != nil {
				t.Errorf("again: got %d, %v; want a number", n, err)
			}
			return errBoom
		})
		b.Deliver(t.Context(), d, func(ctx context.Context) error {
			if _, err := b.one.Complete(ctx, d.Key, store.NewOwner(), time.Hour); err != nil {
				t.Error(err)
			}
			if n, err := dedup.FencingToken(ctx); n != 0 || !errors.Is(err, store.ErrNotOwner) {
				t.Errorf("with the claim lost: got %d, %v; want ErrNotOwner", n, err)
			}
			return nil
		})
		if n, err := dedup.FencingToken(t.Context()); n != 0 || !errors.Is(err, dedup.ErrNoFencingToken) {
			t.Errorf("outside: got %d, %v; want ErrNoFencingToken", n, err)
		}
	})
}

// The store would respond, because a delayed copy of the claim returned the key to this run.
func TestARunThatHasLostItsLeaseGetsNoFencingToken(t *testing.T) {
	withOrder(t, func(o *order) {
		o.db.downUntil = time.Now().Add(time.Hour)
		o.run(func(ctx context.Context) error {
			<-ctx.Done()
			o.loseAndRegainKey(func(context.Context) error { return errBoom })
			if n, err := dedup.FencingToken(context.WithoutCancel(ctx)); !errors.Is(err, store.ErrNotOwner) {
				o.t.Errorf("got %d, %v; want ErrNotOwner", n, err)
			}
			return errBoom
		})
	})
}

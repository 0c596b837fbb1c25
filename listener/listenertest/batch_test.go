package listenertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// ledger counts the effects of a batch by order.
type ledger struct {
	mu    sync.Mutex
	count map[string]int
}

func (l *ledger) add(order string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count[order]++
}

// batchOf is the body of a test whose handlers run at the same time, of a batch
// with orders 1, 2 and 3. check judges how often each was charged.
func batchOf(check func(order string, charges int) error) func(*listenertest.Run) error {
	return func(r *listenertest.Run) error {
		l := &ledger{count: map[string]int{}}
		r.Start(func(c *listenertest.Consumer, records store.Store) error {
			d, err := listener.NewDedupConcurrentListener("billing", records, listener.Options{
				BatchSize: 3, Key: key.Keys(), Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
			})
			if err != nil {
				return err
			}
			charge := func(ctx context.Context, m *primitive.MessageExt) error {
				return r.Effect(ctx, "charge "+m.GetKeys(), func() error { l.add(m.GetKeys()); return nil })
			}
			return c.Subscribe("orders", consumer.MessageSelector{}, d.Each(charge))
		})
		r.Deliver(order("1"), order("2"), order("3"))
		var errs []error
		for _, o := range []string{"1", "2", "3"} {
			errs = append(errs, check(o, l.count[o]))
		}
		return errors.Join(errs...)
	}
}

func TestABatchPassesAllPointsAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		err := listenertest.TestCrashes(batchOf(func(order string, charges int) error {
			runs++
			if charges < 1 || charges > 2 {
				return fmt.Errorf("order %s was charged %d times, want 1 or 2", order, charges)
			}
			return nil
		}))
		if err != nil {
			t.Error(err)
		}
		// One without a fault, seven for each of three effects, two for the claim of
		// the batch, five for each of three records, and the copy.
		if got, want := runs/3, 1+3*7+2+3*5+1; got != want {
			t.Errorf("got %d runs, want %d", got, want)
		}
	})
}

func TestABatchIsCaughtByMessage(t *testing.T) {
	err := listenertest.TestCrashes(batchOf(func(order string, charges int) error {
		if charges != 1 {
			return fmt.Errorf("order %s was charged %d times", order, charges)
		}
		return nil
	}), listenertest.ReplyLost)
	got := points(err)
	slices.Sort(got)
	want := []string{`lost reply of "charge 1"`, `lost reply of "charge 2"`, `lost reply of "charge 3"`}
	if !slices.Equal(got, want) {
		t.Errorf("caught at %q, want %q", got, want)
	}
}

// delayedStore waits before it passes on a claim or a settlement.
type delayedStore struct {
	store.Store
	delays
}

// delays says how long the parts of a delivery take.
type delays struct{ claim, handler, settle time.Duration }

func (s delayedStore) Claim(ctx context.Context, claims []store.Claim) {
	time.Sleep(s.claim)
	s.Store.Claim(ctx, claims)
}

func (s delayedStore) Settle(ctx context.Context, settlements []store.Settlement) {
	time.Sleep(s.settle)
	s.Store.Settle(ctx, settlements)
}

// Timing decides how many store calls a batch needs, so a crash test must not count on their number.
func TestABatchPassesAlthoughItsRunsDifferInSpeed(t *testing.T) {
	const slow = 150 * time.Millisecond
	for name, c := range map[string]struct{ first, later delays }{
		"slow handlers at first":    {first: delays{handler: slow}},
		"slow handlers later":       {later: delays{handler: slow}},
		"slow claims at first":      {first: delays{claim: slow}},
		"slow claims later":         {later: delays{claim: slow}},
		"slow settlements at first": {first: delays{settle: slow}},
		"slow settlements later":    {later: delays{settle: slow}},
	} {
		for _, orderly := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", orderly=", orderly), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					next := c.first
					err := listenertest.TestCrashes(func(r *listenertest.Run) error {
						current := next
						next = c.later
						return deliverWithDelays(r, current, orderly)
					})
					if err != nil {
						t.Error(err)
					}
					time.Sleep(time.Minute) // Unused claims are released in the background.
				})
			})
		}
	}
}

// deliverWithDelays delivers three orders, and fails if one is never charged. Only the second has a slow handler.
func deliverWithDelays(r *listenertest.Run, d delays, orderly bool) error {
	r.Records = delayedStore{r.Records, d}
	l := &ledger{count: map[string]int{}}
	w := &world{options: listener.Options{BatchSize: 3, Key: key.Keys()}}
	w.handler = func(ctx context.Context, m *primitive.MessageExt) error {
		if m.GetKeys() == "2" {
			time.Sleep(d.handler)
		}
		return r.Effect(ctx, "charge "+m.GetKeys(), func() error { l.add(m.GetKeys()); return nil })
	}
	if orderly {
		r.Start(w.listenInOrder)
	} else {
		r.Start(w.listen)
	}
	r.Deliver(order("1"), order("2"), order("3"))
	if len(l.count) != 3 {
		return fmt.Errorf("got the charges %v, want some for each of three orders", l.count)
	}
	return nil
}

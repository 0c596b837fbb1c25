package dedup_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// lingering is a store whose claims take as long as the value of their context says. It waits
// for a child of the context, as drivers do, and notes how each claim went.
type lingering struct {
	store.Store
	calls sync.Map // of lingered, by ID
}

type lingered struct {
	took time.Duration
	err  error
	done <-chan struct{}
}

type lingerKey struct{}

func (l *lingering) Claim(ctx context.Context, claims []store.Claim) {
	child, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	linger, _ := ctx.Value(lingerKey{}).(time.Duration)
	select {
	case <-child.Done():
	case <-time.After(linger):
	}
	l.calls.Store(claims[0].Key.ID, lingered{time.Since(began), child.Err(), ctx.Done()})
	claims[0].Result, claims[0].Err = store.ClaimResult{State: store.Done}, nil
}

func TestCallsShareADeadlineAndNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		s := new(lingering)
		g, err := dedup.New(s, dedup.Options{CallTimeout: time.Second, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		life := t.Context()
		brief, cancel := context.WithCancel(life)
		time.AfterFunc(50*ms, cancel)
		callers := []struct {
			name                 string
			ctx                  context.Context
			begins, linger, took time.Duration
			err                  error
		}{
			{"the first", life, 0, 8 * ms, 8 * ms, nil},
			{"one without the value of the first", life, ms, 0, 0, nil},
			{"one that is cancelled", brief, 2 * ms, time.Hour, 48 * ms, context.Canceled},
			{"one that is cancelled with it", brief, 3 * ms, time.Hour, 47 * ms, context.Canceled},
			{"one that outlasts the first", life, 4 * ms, time.Hour, 996 * ms, context.DeadlineExceeded},
			{"one that comes too late to share", life, 10 * ms, time.Hour, time.Second, context.DeadlineExceeded},
			{"one that is soon over", life, 30 * ms, ms, ms, nil},
			{"one right after it", life, 32 * ms, 5 * ms, 5 * ms, nil},
		}
		var all sync.WaitGroup
		for _, c := range callers {
			if c.linger > 0 {
				c.ctx = context.WithValue(c.ctx, lingerKey{}, c.linger)
			}
			all.Go(func() {
				time.Sleep(c.begins)
				want(t, g.Deliver(c.ctx, dedup.Delivery{Key: key(c.name)}, mustNotRun(t)), dedup.Skipped, nil)
			})
		}
		all.Wait()
		for _, c := range callers {
			call, _ := s.calls.Load(c.name)
			got := call.(lingered)
			if got.took != c.took || !errors.Is(got.err, c.err) {
				t.Errorf("%s: got %v after %v, want %v after %v", c.name, got.err, got.took, c.err, c.took)
			}
			select {
			case <-got.done:
			default:
				t.Errorf("%s: its deadline is still running", c.name)
			}
		}
	})
}

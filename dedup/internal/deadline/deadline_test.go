package deadline_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/internal/deadline"
)

type durationKey struct{}

// slowCall takes as long as the value in its context says. Like a store driver, it waits on a child context.
func slowCall(ctx context.Context) (time.Duration, error) {
	child, cancel := context.WithCancel(ctx)
	defer cancel()
	start := time.Now()
	duration, _ := ctx.Value(durationKey{}).(time.Duration)
	select {
	case <-child.Done():
	case <-time.After(duration):
	}
	return time.Since(start), child.Err()
}

func TestCallsShareADeadlineAndNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		limiter := deadline.New(time.Second)
		life := t.Context()
		brief, cancel := context.WithCancel(life)
		time.AfterFunc(50*ms, cancel)
		callers := []struct {
			name                     string
			ctx                      context.Context
			startsAt, duration, took time.Duration
			err                      error
		}{
			{"the first", life, 0, 8 * ms, 8 * ms, nil},
			{"one without the value of the first", life, ms, 0, 0, nil},
			{"one that is canceled", brief, 2 * ms, time.Hour, 48 * ms, context.Canceled},
			{"one that is canceled with it", brief, 3 * ms, time.Hour, 47 * ms, context.Canceled},
			{"one that outlasts the first", life, 4 * ms, time.Hour, 996 * ms, context.DeadlineExceeded},
			{"one that comes too late to share", life, 10 * ms, time.Hour, time.Second, context.DeadlineExceeded},
			{"one that is soon over", life, 30 * ms, ms, ms, nil},
			{"one right after it", life, 32 * ms, 5 * ms, 5 * ms, nil},
		}
		var all sync.WaitGroup
		calls := make([]context.Context, len(callers))
		for i, c := range callers {
			if c.duration > 0 {
				c.ctx = context.WithValue(c.ctx, durationKey{}, c.duration)
			}
			all.Go(func() {
				time.Sleep(c.startsAt)
				call, done := limiter.Limit(c.ctx)
				defer done()
				calls[i] = call
				if took, err := slowCall(call); took != c.took || !errors.Is(err, c.err) {
					t.Errorf("%s: got %v after %v, want %v after %v", c.name, err, took, c.err, c.took)
				}
			})
		}
		all.Wait()
		for i, call := range calls {
			if call.Err() == nil {
				t.Errorf("%s: its deadline is still running", callers[i].name)
			}
		}
	})
}

func TestWithoutATimeoutTheContextIsUnchanged(t *testing.T) {
	call, done := deadline.New(0).Limit(t.Context())
	done()
	if call != t.Context() || call.Err() != nil {
		t.Errorf("got %v, want the caller's context", call)
	}
}

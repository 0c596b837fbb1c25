package dedup_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
)

func TestRetryAfterReachesTheResult(t *testing.T) {
	const (
		m    = time.Minute
		huge = time.Duration(math.MaxInt64)
	)
	after := func(d time.Duration) error { return dedup.RetryAfter(errBoom, d) }
	for name, c := range map[string]struct {
		err      error
		delivery dedup.Delivery
		outcome  dedup.Outcome
		want     time.Duration
	}{
		"a minute":          {err: after(m), outcome: dedup.Failed, want: m},
		"nil":               {err: dedup.RetryAfter(nil, m), outcome: dedup.Failed, want: m},
		"nil and zero":      {err: dedup.RetryAfter(nil, 0), outcome: dedup.Failed},
		"nil, permanent":    {err: dedup.Permanent(nil), outcome: dedup.Dead},
		"nil, not started":  {err: dedup.NotStarted(nil), outcome: dedup.Deferred},
		"nil, already done": {err: dedup.AlreadyDone(nil), outcome: dedup.Ran},
		"zero":              {err: after(0), outcome: dedup.Failed},
		"negative":          {err: after(math.MinInt64), outcome: dedup.Failed},
		"huge":              {err: after(huge), outcome: dedup.Failed, want: 2 * time.Hour},
		"wrapped":           {err: dedup.WithClass("limit", fmt.Errorf("pay: %w", after(m))), outcome: dedup.Failed, want: m},
		"joined":            {err: errors.Join(after(m), after(3*m), after(2*m)), outcome: dedup.Failed, want: 3 * m},
		"inside another":    {err: dedup.RetryAfter(after(2*m), m), outcome: dedup.Failed, want: 2 * m},
		"permanent":         {err: dedup.RetryAfter(dedup.Permanent(errBoom), m), outcome: dedup.Dead},
		"already done":      {err: dedup.AlreadyDone(after(m)), outcome: dedup.Skipped},
		"not started":       {err: dedup.NotStarted(after(m)), outcome: dedup.Failed, want: m},
		"the last delivery": {after(m), dedup.Delivery{MaxWait: m}, dedup.Failed, m},
		"the caller's cap":  {after(huge), dedup.Delivery{MaxRetryAfter: 5 * time.Hour, Policy: dedup.Policy{AttemptRetention: 6 * time.Hour}}, dedup.Failed, 5 * time.Hour},
		"shadow mode":       {after(m), dedup.Delivery{Policy: dedup.Policy{Mode: dedup.Shadow}}, dedup.Failed, m},
		"attempts that expire soon": {
			after(huge), dedup.Delivery{Policy: dedup.Policy{Lease: m, AttemptRetention: 10 * m}}, dedup.Failed, 9 * m,
		},
		"attempts that expire within a lease": {
			after(huge), dedup.Delivery{Policy: dedup.Policy{Lease: m, AttemptRetention: 1e9}}, dedup.Failed, time.Millisecond,
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFixture(t, nil)
			d := c.delivery
			d.Key = key("1")
			r := b.Deliver(t.Context(), d, func(context.Context) error { return c.err })
			if e := <-b.events; r.Outcome != c.outcome || r.RetryAfter != c.want || e.RetryAfter != c.want {
				t.Errorf("got %v after %v (event: %v), want %v after %v", r.Outcome, r.RetryAfter, e.RetryAfter, c.outcome, c.want)
			}
		})
	}
}

func TestRetryAfterOfAStepCountsAsAnAttempt(t *testing.T) {
	b := newFixture(t, nil)
	calls := 0
	d := dedup.Delivery{Key: key("1"), Policy: dedup.Policy{MaxAttempts: 2}}
	handler := func(ctx context.Context) error {
		_, err := dedup.StepOnce(ctx, "pay", func(context.Context) (int, error) {
			calls++
			return 0, dedup.RetryAfter(dedup.NotStarted(errBoom), time.Minute)
		})
		return err
	}
	for range 2 {
		if r := b.Deliver(t.Context(), d, handler); r.Outcome != dedup.Failed || r.RetryAfter != time.Minute {
			t.Errorf("got %v after %v, want failed after a minute", r.Outcome, r.RetryAfter)
		}
	}
	if r := b.Deliver(t.Context(), d, handler); r.Outcome != dedup.Dead || calls != 2 {
		t.Errorf("got %v after %d calls, want a dead letter after 2", r.Err, calls)
	}
}

func TestADuplicateInTheBatchWaitsForRetryAfter(t *testing.T) {
	b := newFixture(t, nil)
	runs := 0
	results := b.DeliverBatch(t.Context(), []dedup.Delivery{{Key: key("1")}, {Key: key("1")}}, dedup.BatchOptions{
		Handler: func(context.Context, int) error { runs++; return dedup.RetryAfter(errBoom, time.Minute) },
	})
	if r := results[1]; runs != 1 || r.Outcome != dedup.Deferred || r.RetryAfter != time.Minute {
		t.Errorf("got %d runs and %v after %v, want 1 run and deferred after a minute", runs, r.Outcome, r.RetryAfter)
	}
}

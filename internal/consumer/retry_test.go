package consumer_test

import (
	"errors"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/consumer"
)

func TestNextActionKeepsARequestedDelay(t *testing.T) {
	const m = time.Minute
	limited := dedup.RetryAfter(errors.New("rate limit"), time.Hour)
	failed := func(capped time.Duration) dedup.Result {
		return dedup.Result{Outcome: dedup.Failed, Err: limited, RetryAfter: capped}
	}
	for name, c := range map[string]struct {
		result        dedup.Result
		interrupted   bool
		before, after int // retries
		action        consumer.Action
		delay         time.Duration
	}{
		"longer than the delay":  {failed(5 * m), false, 0, 1, consumer.Retry, 5 * m},
		"shorter than the delay": {failed(time.Second), false, 0, 1, consumer.Retry, m},
		"no retry is left":       {failed(5 * m), false, 1, 1, consumer.DeadLetter, 0},
		"in an outage":           {failed(5 * m), true, 1, 1, consumer.Wait, 5 * m},
		"not started": {
			dedup.Result{Outcome: dedup.Failed, Err: dedup.NotStarted(limited), RetryAfter: 5 * m},
			false, 0, 1, consumer.Retry, 5 * m,
		},
		"not started, without a delay": {
			dedup.Result{Outcome: dedup.Deferred, Err: dedup.NotStarted(errors.New("refused")), Attempt: 1},
			false, 0, 0, consumer.Wait, time.Second,
		},
		"a failed Verifier or commit": {
			dedup.Result{Outcome: dedup.Deferred, Err: errors.New("refused"), Attempt: 2},
			false, 0, 0, consumer.Wait, time.Second,
		},
		"in an outage, without a delay": {failed(0), true, 0, 0, consumer.Wait, time.Second},
		"a duplicate in the batch": {
			dedup.Result{Outcome: dedup.Deferred, Err: limited, RetryAfter: 5 * m}, false, 0, 0, consumer.Wait, 5 * m,
		},
		"a busy key is asked for sooner": {
			dedup.Result{Outcome: dedup.Deferred, Err: dedup.ErrBusy, RetryAfter: m}, false, 0, 0, consumer.Wait, time.Second,
		},
	} {
		retries := c.before
		action, delay := consumer.NextAction(&c.result, c.interrupted, []time.Duration{m}, &retries, new(int))
		if action != c.action || delay != c.delay || retries != c.after {
			t.Errorf("%s: got action %d, %v and %d retries, want %d, %v and %d", name, action, delay, retries, c.action, c.delay, c.after)
		}
	}
}

func TestTheDelayAfterNotStartedDoublesUpTo30Seconds(t *testing.T) {
	refused := dedup.NotStarted(errors.New("refused"))
	for name, next := range map[string]func(run int, count *int) (dedup.Result, *int){
		"in place": func(_ int, count *int) (dedup.Result, *int) {
			return dedup.Result{Outcome: dedup.Deferred, Err: refused, Attempt: 1}, count
		},
		"after a step, through a retry topic": func(run int, _ *int) (dedup.Result, *int) {
			return dedup.Result{Outcome: dedup.Failed, Err: refused, Attempt: run + 1}, new(int)
		},
	} {
		var retries, inPlace int
		for run, want := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
			r, count := next(run, &inPlace)
			if _, got := consumer.NextAction(&r, false, nil, &retries, count); got != want*time.Second || retries != 0 {
				t.Errorf("%s, run %d: got %v and %d retries, want %ds and none", name, run, got, retries, want)
			}
		}
	}
}

func TestTheLongestDelayLetsNoRecordExpire(t *testing.T) {
	const (
		m = time.Minute
		h = time.Hour
	)
	usual := settings.KafkaRetries()
	for name, c := range map[string]struct {
		options consumer.Options
		delays  []time.Duration
		want    time.Duration
	}{
		"the defaults":             {delays: usual, want: 2 * h},
		"no retries":               {want: 2 * h},
		"a longer delay":           {delays: []time.Duration{m, 6 * h}, want: 6 * h},
		"100 retries":              {delays: make([]time.Duration, 100), want: 10 * m},
		"a short Retention":        {consumer.Options{Policy: dedup.Policy{Retention: h}}, usual, 7 * m},
		"a short AttemptRetention": {consumer.Options{Policy: dedup.Policy{AttemptRetention: h}}, usual, 30 * m},
		"a short one in any topic": {
			consumer.Options{Topics: []key.Topic{{}, {Policy: dedup.Policy{Retention: 9 * h}}}}, usual, h,
		},
	} {
		if got := c.options.MaxDelay(c.delays); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

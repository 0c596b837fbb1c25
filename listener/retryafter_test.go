package listener_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// delayByKey asks for the delay that the key names, such as "1m". It succeeds for other keys.
func delayByKey(_ context.Context, m *primitive.MessageExt) error {
	d, _ := time.ParseDuration(m.GetKeys())
	if d == 0 {
		return nil
	}
	return dedup.RetryAfter(errBoom, d)
}

// The default levels are 1s 5s 10s 30s 1m 2m … 10m 20m 30m 1h 2h.
func TestRetryAfterChoosesTheDelayLevel(t *testing.T) {
	const h = time.Hour
	type options = listener.Options
	for name, c := range map[string]struct {
		options    options
		keys       []string
		reconsumed int32
		level      int
	}{
		"exactly a level":          {keys: []string{"1m"}, level: 5},
		"between two levels":       {keys: []string{"61s"}, level: 6},
		"less than the usual":      {keys: []string{"1s"}, reconsumed: 6, level: 9},
		"negative":                 {keys: []string{"-1s"}, level: 0},
		"more than the longest":    {keys: []string{"999h"}, level: 18},
		"the longest of a batch":   {options{BatchSize: 8}, []string{"1m", "fine", "3m", "2m"}, 0, 7},
		"a broker with long ones":  {options{DelayLevels: []time.Duration{1e9, 2e9, 3e9, 6 * h, 48 * h}, MaxReconsumeTimes: 1, Policy: dedup.Policy{Lease: 1e9}}, []string{"999h"}, 0, 4},
		"levels out of order":      {options{DelayLevels: []time.Duration{h, 6e10, 1e9}}, []string{"2s"}, 0, 2},
		"a short Retention":        {options{MaxReconsumeTimes: 3, Policy: dedup.Policy{Retention: h}}, []string{"2h"}, 0, 16},
		"a short AttemptRetention": {options{MaxReconsumeTimes: 3, Policy: dedup.Policy{AttemptRetention: h}}, []string{"50m"}, 0, 16},
		"batches and 24 hours":     {options{BatchSize: 8}, []string{"2h"}, 0, 17},
		"batches and 48 hours":     {options{BatchSize: 8, Policy: dedup.Policy{Retention: 48 * h}}, []string{"2h"}, 0, 18},
	} {
		t.Run(name, func(t *testing.T) {
			var msgs []*primitive.MessageExt
			for _, id := range c.keys {
				msgs = append(msgs, delivered("orders", id, c.reconsumed))
			}
			want(t, newFixture(t, c.options).Each(delayByKey), retry, c.level, msgs...)
		})
	}
}

func TestRetryAfterInAWrappedCallback(t *testing.T) {
	limited := dedup.RetryAfter(errBoom, time.Minute)
	for name, c := range map[string]struct {
		err           error
		keys          []string
		chosen, level int
	}{
		"one message":                    {limited, []string{"a"}, 0, 5},
		"a batch":                        {limited, []string{"a", "b"}, 0, 5},
		"permanent":                      {dedup.Permanent(limited), []string{"a"}, 0, -1},
		"permanent in a batch":           {dedup.Permanent(limited), []string{"a", "b"}, 0, 5},
		"the callback chooses less":      {limited, []string{"a"}, 1, 5},
		"the callback chooses more":      {limited, []string{"a"}, 9, 9},
		"the callback chooses too much":  {limited, []string{"a"}, math.MaxInt, 18},
		"the callback asks for no retry": {limited, []string{"a"}, -1, -1},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixture(t, listener.Options{BatchSize: 8})
			want(t, r.Wrap(func(ctx context.Context, _ ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				client, _ := primitive.GetConcurrentlyCtx(ctx)
				client.DelayLevelWhenNextConsume = c.chosen
				return retry, c.err
			}), retry, c.level, orders(c.keys...)...)
		})
	}
}

func TestDuplicateHonorsRetryAfterOnLastDelivery(t *testing.T) {
	for _, reconsumed := range []int32{0, 15, 16} {
		r := newFixture(t, listener.Options{BatchSize: 8})
		cb := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
			if err := r.handler("a")(ctx, m); err != nil {
				return dedup.RetryAfter(err, time.Hour)
			}
			return nil
		})
		result, level := consume(t, cb, delivered("orders", "a", reconsumed), delivered("orders", "a", reconsumed))
		if result != retry || level < 17 {
			t.Errorf("retry %d: got %v and level %d, want a retry after an hour or more", reconsumed, result, level)
		}
		r.wantRan(t, "a")
	}
}

// If the broker rejects the client's own retry request, the client sends the message with the usual delay.
func TestTheListenerSendsTheRetriesOfRetryAfterItself(t *testing.T) {
	p := new(producer)
	cb := newFixture(t, listener.Options{BatchSize: 8}).sendingTo(p).Each(delayByKey)
	want(t, cb, success, 0, orders("1m")...)
	want(t, cb, success, 0, orders("3m", "fine", "2m")...)
	want(t, cb, success, 0, delivered("orders", "4m", 16))
	var got []string
	for _, m := range p.sent {
		got = append(got, fmt.Sprint(m.GetKeys(), m.Topic, m.GetProperty(primitive.PropertyDelayTimeLevel)))
	}
	if want := []string{"1m%RETRY%billing5", "3m%RETRY%billing7", "2m%RETRY%billing6", "4m%DLQ%billing"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	p.err = errBoom
	want(t, cb, retry, 5, orders("1m")...)
}

func TestAnOrderlyQueueWaitsForRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records, _ := memstore.New(memstore.Options{}) // The zero options are valid.
		l, err := listener.NewDedupOrderlyListener("billing", records, listener.Options{Key: key.Keys(), Logger: quiet()})
		if err != nil {
			t.Fatal(err)
		}
		var runs []time.Time
		cb := l.Each(func(ctx context.Context, m *primitive.MessageExt) error {
			runs = append(runs, time.Now())
			return delayByKey(ctx, m)
		})
		for msgs := orders("999h"); len(runs) < 2; {
			client := primitive.NewConsumeOrderlyContext()
			_, _ = cb(primitive.WithOrderlyCtx(t.Context(), client), msgs...) // The error is always nil.
			time.Sleep(time.Duration(client.SuspendCurrentQueueTimeMillis) * time.Millisecond)
		}
		if got := runs[1].Sub(runs[0]); got != 2*time.Hour {
			t.Errorf("it ran again after %v, want the longest delay level", got)
		}
	})
}

func TestADeadLetterKeepsItsStepsForTheRetention(t *testing.T) {
	for name, c := range map[string]struct {
		policy dedup.Policy
		marked bool // the last delivery reaches the listener, which marks the key as dead
		later  time.Duration
	}{
		"the defaults":              {marked: true, later: 23 * time.Hour},
		"without a mark":            {later: 23 * time.Hour},
		"a longer Retention":        {policy: dedup.Policy{Retention: 72 * time.Hour}, later: 71 * time.Hour},
		"a short AttemptRetention":  {dedup.Policy{AttemptRetention: 3 * time.Hour}, true, 23 * time.Hour},
		"MaxAttempts ends the runs": {dedup.Policy{MaxAttempts: 2}, true, 23 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := listener.Options{Policy: c.policy, DelayLevels: listener.DefaultDelayLevels()}
				locks := 0
				failure := errBoom
				cb := newFixture(t, o).Each(func(ctx context.Context, _ *primitive.MessageExt) error {
					if _, err := dedup.Step(ctx, "lock", func(context.Context) (int, error) { locks++; return 1, nil }); err != nil {
						return err
					}
					return failure
				})
				for retries, level := int32(0), 0; level >= 0 && (retries < 16 || (retries == 16 && c.marked)); retries++ {
					time.Sleep(delay(o, level, max(retries-1, 0)))
					_, level = consume(t, cb, delivered("orders", "a", retries))
				}
				time.Sleep(c.later)
				failure = nil
				resent := delivered("orders", "a", 0)
				resent.OffsetMsgId = "resent"
				resent.MsgId = "resent"
				want(t, cb, success, 0, resent)
				if locks != 1 {
					t.Errorf("the step ran %d times, want 1", locks)
				}
			})
		})
	}
}

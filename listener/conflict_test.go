package listener_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/pushtest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
)

// accepted calls play for every listener among many that its constructor accepts, and
// wants that some are. Batches have up to size messages.
func accepted(t *testing.T, size int, policies []dedup.Policy, play func(t *testing.T, r *fixture, o listener.Options)) {
	t.Helper()
	played := 0
	for _, table := range [][]time.Duration{
		listener.DefaultDelayLevels(), pushtest.BrokerLevels(), {time.Second}, {time.Minute, 5 * time.Second},
	} {
		for _, retries := range []int32{1, 2, 3, 16} {
			for _, p := range policies {
				o := listener.Options{DelayLevels: table, MaxReconsumeTimes: retries, Policy: p, BatchSize: size, Key: key.Keys(), Logger: quiet()}
				if _, err := listener.NewDedupConcurrentListener("billing", busy{}, o); err != nil {
					continue
				}
				played++
				t.Run(fmt.Sprint(table[:1], retries, p.Lease, p.Retention), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { play(t, newFixture(t, o), o) })
				})
			}
		}
	}
	if played < 10 {
		t.Errorf("only %d listeners were accepted", played)
	}
}

// delay is for how long the broker keeps what was sent back.
func delay(o listener.Options, level int, retries int32) time.Duration {
	if level == 0 {
		level = 3 + int(retries)
	}
	return o.DelayLevels[min(level, len(o.DelayLevels))-1]
}

func TestCrashCausesNoDeadLetterUnderAcceptedLease(t *testing.T) {
	var policies []dedup.Policy
	for _, lease := range []time.Duration{time.Second, 30 * time.Second, 99 * time.Second, 101 * time.Second, time.Hour} {
		policies = append(policies, dedup.Policy{Lease: lease})
	}
	accepted(t, 1, policies, func(t *testing.T, r *fixture, o listener.Options) {
		cb := r.Each(r.handler())
		last := o.MaxReconsumeTimes
		if o.Policy.Lease >= 100*time.Second { // which is warned of
			last -= 2
		}
		for crashed := range last + 1 {
			id := fmt.Sprint("order-", crashed)
			claimFor(t, r.store, id, o.Policy.Lease) // by a consumer that then crashes
			result := retry
			retries := crashed
			for ; result != success && retries <= o.MaxReconsumeTimes; retries++ {
				var level int
				result, level = consume(t, cb, delivered("orders", id, retries))
				time.Sleep(delay(o, level, retries))
			}
			if result != success {
				t.Errorf("after a crash at retry %d it went to the dead-letter queue without a run", crashed)
			}
		}
	})
}

func TestNoDuplicateRunsAgainAfterAnAcceptedRetention(t *testing.T) {
	var policies []dedup.Policy
	for _, keep := range []time.Duration{2 * time.Second, 20 * time.Second, 61 * time.Second, 3 * time.Hour} {
		policies = append(policies, dedup.Policy{Lease: 10 * time.Second, Retention: keep})
	}
	accepted(t, 1, policies, func(t *testing.T, r *fixture, o listener.Options) {
		cb := r.Each(r.handler())
		for retries := range o.MaxReconsumeTimes - 1 { // a copy that has failed so often meets the running original
			id := fmt.Sprint("order-", retries)
			var level int
			original := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
				_, level = consume(t, cb, delivered("orders", id, retries))
				return nil
			})
			want(t, original, success, 0, delivered("orders", id, 0))
			time.Sleep(delay(o, level, retries) + 100*time.Millisecond)
			want(t, cb, success, 0, delivered("orders", id, retries+1))
		}
		r.wantRan(t)
	})
}

// When one message fails, its whole batch is redelivered, including the done and dead messages.
func TestNeighborsCauseNoRerunAfterAcceptedRetention(t *testing.T) {
	var policies []dedup.Policy
	for _, keep := range []time.Duration{20 * time.Second, 3 * time.Minute, 3 * time.Hour, 24 * time.Hour} {
		policies = append(policies, dedup.Policy{Lease: 10 * time.Second, MaxConsumeTime: time.Minute, Retention: keep})
	}
	for _, failure := range []error{errBoom, dedup.RetryAfter(errBoom, math.MaxInt64)} {
		accepted(t, 8, policies, func(t *testing.T, r *fixture, o listener.Options) {
			cb := r.Each(func(ctx context.Context, m *primitive.MessageExt) error {
				if m.GetKeys() == "fails" {
					time.Sleep(59 * time.Second)
					return failure
				}
				if err := r.handler()(ctx, m); m.GetKeys() != "dead" {
					return err
				}
				return dedup.Permanent(errBoom)
			})
			for retries := range o.MaxReconsumeTimes + 1 {
				_, level := consume(t, cb, delivered("orders", "done", retries), delivered("orders", "dead", retries),
					delivered("orders", "fails", retries))
				time.Sleep(delay(o, level, retries) + 100*time.Millisecond)
			}
			r.wantRan(t, "done", "dead")
		})
	}
}

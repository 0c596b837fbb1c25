package listener_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// noRenewals is a store whose leases expire, as in an outage.
type noRenewals struct{ store.Store }

func (noRenewals) Renew(_ context.Context, renewals []store.Renewal) {
	for i := range renewals {
		renewals[i].Err = &store.Error{Driver: "test", Op: "renew", Class: store.NotApplied, Err: errBoom}
	}
}

func TestTheListenerNeverCancelsAWrappedCallback(t *testing.T) {
	for _, cause := range []error{dedup.ErrDraining, dedup.ErrLeaseLost, dedup.ErrMaxConsumeTime} {
		for _, mode := range []dedup.Mode{dedup.Enforce, dedup.Shadow} {
			for _, orderly := range []bool{false, true} {
				t.Run(fmt.Sprint(cause, "/", mode, "/orderly ", orderly), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { outlastClaim(t, cause, mode, orderly) })
				})
			}
		}
	}
}

// outlastClaim runs a callback for 50 seconds. A handler's context would be canceled with cause in that time.
func outlastClaim(t *testing.T, cause error, mode dedup.Mode, orderly bool) {
	o := listener.Options{Key: key.Keys(), Logger: quiet(), Policy: dedup.Policy{Mode: mode}}
	var s store.Store = newFixture(t, listener.Options{}).store
	switch {
	case errors.Is(cause, dedup.ErrLeaseLost):
		s = noRenewals{s}
	case errors.Is(cause, dedup.ErrMaxConsumeTime):
		o.Policy.MaxConsumeTime = 40 * time.Second
	}
	l := newListenerOfKind(t, orderly, "billing", s, o)
	attached := l.Attach(t.Context(), new(stopper))
	charges := 0
	cb := l.Wrap(func(ctx context.Context, _ ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		select {
		case <-time.After(50 * time.Second):
			charges++
		case <-ctx.Done():
		}
		_, err := dedup.Step(ctx, "late", func(context.Context) (int, error) { return 0, nil })
		if mode == dedup.Enforce && !errors.Is(err, cause) {
			t.Errorf("a new step: got %v, want %v", err, cause)
		}
		return success, nil
	})
	var running sync.WaitGroup
	running.Go(func() {
		if got, _ := cb(t.Context(), orders("1")...); got == success && mode == dedup.Enforce {
			t.Error("got a success, want a retry because the step has not run")
		}
	})
	synctest.Wait()
	if start := time.Now(); errors.Is(cause, dedup.ErrDraining) {
		if err := l.Close(); !errors.Is(err, cause) || time.Since(start) > 35*time.Second {
			t.Errorf("Close: got %v after %v, want %v after DrainTimeout", err, time.Since(start), cause)
		}
	}
	running.Wait()
	_ = l.Close() // Its error is checked above.
	if charges != 1 || attached != nil {
		t.Errorf("got %d charges and %v, want 1", charges, attached)
	}
}

func TestAFrameworksDeadlineReachesAWrappedCallback(t *testing.T) {
	for _, batch := range [][]string{{"1"}, {"1", "2"}} {
		synctest.Test(t, func(t *testing.T) {
			r := newFixture(t, listener.Options{BatchSize: 2})
			deadline := time.Now().Add(time.Hour) // It is later than MaxConsumeTime.
			ctx, cancel := context.WithDeadlineCause(t.Context(), deadline, errBoom)
			defer cancel()
			var cause error
			_, _ = r.Wrap(func(ctx context.Context, _ ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				if got, _ := ctx.Deadline(); !got.Equal(deadline) {
					t.Errorf("got the deadline %v, want %v", got, deadline)
				}
				<-ctx.Done()
				cause = context.Cause(ctx)
				return retry, nil
			})(ctx, orders(batch...)...)
			if !errors.Is(cause, errBoom) {
				t.Errorf("got the cause %v, want %v", cause, errBoom)
			}
		})
	}
}

func TestTheReconsumeTimesOfAWrappedCallback(t *testing.T) {
	for name, c := range map[string]struct {
		failures        int
		crashed, busy   bool
		deadLetter      bool
		mode            dedup.Mode
		broker, wantSee int32
	}{
		"only deferred":                          {broker: 5, wantSee: 0},
		"only deferred, now in shadow mode":      {mode: dedup.Shadow, broker: 5, wantSee: 0},
		"deferred after a crash":                 {crashed: true, broker: 1, wantSee: 0},
		"deferred and failed":                    {failures: 2, broker: 5, wantSee: 2},
		"other messages with its key have run":   {failures: 3, broker: 1, wantSee: 1},
		"the last delivery of a key that ran":    {failures: 1, broker: 16, wantSee: 16},
		"the last delivery of one that did not":  {broker: 16, wantSee: 0},
		"without a claim, the runs are unknown":  {mode: dedup.Shadow, busy: true, broker: 5, wantSee: 5},
		"another group's dead letter, as stored": {deadLetter: true, broker: 17, wantSee: 17},
	} {
		t.Run(name, func(t *testing.T) {
			r := newFixtureOn(t, listener.Options{Policy: dedup.Policy{Mode: c.mode}}, func(s *memstore.Store) store.Store {
				if c.busy {
					claim(t, s, "1")
				}
				if c.crashed {
					claimFor(t, s, "1", time.Millisecond)
					time.Sleep(3 * time.Millisecond)
				}
				return s
			})
			var seen [2]int32 // in the message and in the context
			cb := r.Wrap(func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
				delivery, _ := primitive.GetConsumerCtx(ctx)
				seen = [2]int32{msgs[0].ReconsumeTimes, delivery.Msgs[0].ReconsumeTimes}
				return retry, nil
			})
			deliver := func(msgs ...*primitive.MessageExt) {
				seen = [2]int32{-1, -1}
				_, _ = cb(primitive.WithConsumerCtx(t.Context(), &primitive.ConsumeMessageContext{Msgs: msgs}), msgs...)
			}
			for range c.failures {
				deliver(orders("1")...)
			}
			m := delivered("orders", "1", c.broker)
			if c.deadLetter {
				m.Topic = "%DLQ%shipping"
				m.WithProperty(primitive.PropertyRetryTopic, "orders")
			}
			deliver(m)
			if seen != [2]int32{c.wantSee, c.wantSee} || m.ReconsumeTimes != c.broker {
				t.Errorf("the callback got %v and the client %d, want %d and %d", seen, m.ReconsumeTimes, c.wantSee, c.broker)
			}
		})
	}
}

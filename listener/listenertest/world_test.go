package listenertest_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// world is what outlives the crashes of one run, and the program under test.
type world struct {
	*listenertest.Run
	handler listener.Handler
	wrapped bool // the handler is called from a wrapped callback, with a derived context
	options listener.Options
	start   func(*listenertest.Consumer, store.Store) error // instead of a listener with the above

	charges int
	marked  bool
}

// inWorld is the body of a test of program, which gets a new world for each run
// and must charge once in it. It runs in a bubble.
func inWorld(program func(*world)) func(*listenertest.Run) error {
	return func(r *listenertest.Run) error {
		w := &world{Run: r}
		w.start = w.listen
		program(w)
		r.Start(w.start)
		r.Deliver(primitive.NewMessage("orders", []byte("7")))
		time.Sleep(time.Minute) // for those that do not wait for their effects
		synctest.Wait()
		if w.charges != 1 {
			return fmt.Errorf("%d charges", w.charges)
		}
		return nil
	}
}

func (w *world) listen(c *listenertest.Consumer, records store.Store) error {
	o := w.options
	o.Guard.Logger = slog.New(slog.DiscardHandler)
	l, err := listener.NewDedupConcurrentListener("billing", records, o)
	if err != nil {
		return err
	}
	if !w.wrapped {
		return c.Subscribe("orders", consumer.MessageSelector{}, l.Each(w.handler))
	}
	callback := func(ctx context.Context, msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return consumer.ConsumeSuccess, w.handler(ctx, msgs[0])
	}
	return c.Subscribe("orders", consumer.MessageSelector{}, l.Wrap(callback))
}

func (w *world) handle(do func(context.Context) error) {
	w.handler = func(ctx context.Context, _ *primitive.MessageExt) error { return do(ctx) }
}

func (w *world) charge(ctx context.Context) error {
	return w.Effect(ctx, "charge", func() error { w.charges++; return nil })
}

// chargeOnce is a charge that can be repeated.
func (w *world) chargeOnce(ctx context.Context) error {
	return w.Effect(ctx, "charge", func() error { w.charges = 1; return nil })
}

// byHand is a program that uses the store without a listener. It repeats do until
// its success is recorded; if careless is set, it mistakes a failed claim for a rejected one.
func (w *world) byHand(careless bool, do func(context.Context) error) func(*listenertest.Consumer, store.Store) error {
	return func(c *listenertest.Consumer, records store.Store) error {
		one := contract.Single(records)
		return c.Subscribe("orders", consumer.MessageSelector{}, func(ctx context.Context,
			msgs ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			k := store.Key{Application: "billing", Topic: "orders", ID: string(msgs[0].Body)}
			t := store.NewOwner()
			v, err := one.Claim(ctx, store.Claim{Key: k, Owner: t, Lease: time.Minute, AttemptRetention: time.Hour})
			switch {
			case err != nil && !careless, v.State == store.Busy:
				return consumer.ConsumeRetryLater, nil
			case v.State != store.Claimed:
				return consumer.ConsumeSuccess, nil
			}
			for {
				if err := do(ctx); err != nil {
					return consumer.ConsumeRetryLater, one.Release(ctx, k, t, true)
				}
				if _, err := one.Complete(ctx, k, t, time.Hour); err == nil {
					return consumer.ConsumeSuccess, nil
				}
			}
		})
	}
}

// everything is all faults, the one that waits included.
func everything() []listenertest.Fault {
	return []listenertest.Fault{
		listenertest.CrashBefore, listenertest.CrashAfter, listenertest.PanicBefore, listenertest.PanicAfter,
		listenertest.Rejected, listenertest.ReplyLost, listenertest.LeaseLost, listenertest.Canceled, listenertest.DuplicateAfterAck,
	}
}

// points are the runs of err that failed, in order.
func points(err error) (all []string) {
	switch e := err.(type) {
	case *listenertest.Failure:
		return []string{e.Point}
	case interface{ Unwrap() []error }:
		for _, f := range e.Unwrap() {
			all = append(all, points(f)...)
		}
	}
	return all
}

func TestCorrectHandlerPassesAllPoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, wrapped := range []bool{false, true} {
			program := func(w *world) {
				w.wrapped = wrapped
				w.handle(w.chargeOnce)
			}
			if err := listenertest.TestCrashes(inWorld(program), everything()...); err != nil {
				t.Errorf("wrapped %v: %v", wrapped, err)
			}
		}
	})
}

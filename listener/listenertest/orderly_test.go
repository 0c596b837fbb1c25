package listenertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func (w *world) listenInOrder(c *listenertest.Consumer, records store.Store) error {
	o := w.options
	o.Guard.Logger = slog.New(slog.DiscardHandler)
	l, err := listener.NewDedupOrderlyListener("billing", records, o)
	if err != nil {
		return err
	}
	return c.Subscribe("orders", consumer.MessageSelector{}, l.Each(w.handler))
}

func TestOrderlyAndConcurrentListenersShareFaultPoints(t *testing.T) {
	t.Parallel()
	for name, handle := range map[string]func(*world, context.Context) error{
		"a repeatable effect": (*world).chargeOnce,
		"another effect":      (*world).charge,
		"Step": func(w *world, ctx context.Context) error {
			_, err := dedup.Step(ctx, "pay", func(ctx context.Context) (int, error) { return 1, w.charge(ctx) })
			return err
		},
		"StepOnce": func(w *world, ctx context.Context) error {
			_, err := dedup.StepOnce(ctx, "pay", func(ctx context.Context) (int, error) { return 1, w.charge(ctx) })
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			try := func(orderly bool) error {
				return listenertest.TestCrashes(inWorld(func(w *world) {
					w.handle(func(ctx context.Context) error { return handle(w, ctx) })
					if orderly {
						w.start = w.listenInOrder
					}
				}), everything()...)
			}
			got := try(true)
			want := try(false)
			if fmt.Sprint(points(got)) != fmt.Sprint(points(want)) {
				t.Errorf("%s: got %v\nwant failures at %q", name, got, points(want))
			}
		})
	}
}

func TestAnOrderlyBatchIsSuspendedUntilItsFailingMessageIsDead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ran := ""
		w := &world{options: listener.Options{MaxReconsumeTimes: 2}}
		w.handler = func(_ context.Context, m *primitive.MessageExt) error {
			ran += string(m.Body)
			if string(m.Body) == "b" {
				return errors.New("refused")
			}
			time.Sleep(time.Millisecond)
			return nil
		}
		var c listenertest.Consumer
		records, err := memstore.New(memstore.Options{})
		if err = errors.Join(err, w.listenInOrder(&c, records)); err != nil {
			t.Fatal(err)
		}
		var m []*primitive.MessageExt
		for _, body := range []byte("abcd") {
			m = append(m, c.Message(primitive.NewMessage("orders", []byte{body})))
		}
		got := fmt.Sprint(c.Deliver(m[:3]...), c.Deliver(m[:3]...), c.Deliver(m[:3]...))
		c.DeliverConcurrently(m[3], m[3])
		if want := "suspended suspended dead"; got != want || ran != "abbbcd" {
			t.Errorf("got %s and the runs %s, want %s and abbbcd", got, ran, want)
		}
	})
}

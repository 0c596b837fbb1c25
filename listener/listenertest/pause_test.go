package listenertest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func TestABatchOfAPausedTopicIsSuspendedAndKeepsItsRetries(t *testing.T) {
	t.Parallel()
	o := listener.Options{BatchParallel: 1, Logger: slog.New(slog.DiscardHandler)}
	for name, newListener := range map[string]func(store.Store) (listener.Listener, error){
		"concurrent": func(s store.Store) (listener.Listener, error) {
			return listener.NewDedupConcurrentListener("g", s, o)
		},
		"orderly": func(s store.Store) (listener.Listener, error) { return listener.NewDedupOrderlyListener("g", s, o) },
	} {
		synctest.Test(t, func(t *testing.T) {
			records, err := memstore.New(memstore.Options{})
			must(t, err)
			l, err := newListener(records)
			must(t, err)
			ran := ""
			callback := l.Each(func(_ context.Context, m *primitive.MessageExt) error {
				ran += fmt.Sprint(string(m.Body), m.ReconsumeTimes, " ")
				return nil
			})
			c := listenertest.Consumer{MaxReconsumeTimes: 1}
			must(t, c.Subscribe("orders", listener.Tags(), callback))
			must(t, c.Subscribe("refunds", listener.Tags(), callback))
			message := func(topic, body string) *primitive.MessageExt {
				return c.Message(primitive.NewMessage(topic, []byte(body)))
			}
			a, b := message("orders", "a"), message("orders", "b")
			last := c.Retry(message("orders", "c"), 0)

			must(t, l.Pause("orders"))
			start := time.Now()
			got := fmt.Sprint(c.Deliver(a, b), c.Deliver(a, b), c.Deliver(a, b), c.Deliver(last))
			if want := "suspended suspended suspended suspended"; got != want || ran != "" || time.Since(start) > 0 {
				t.Errorf("%s: got %s after %v and the runs %q, want %s immediately", name, got, time.Since(start), ran, want)
			}
			other := c.Deliver(message("refunds", "r"))
			must(t, l.Resume("orders"))
			got = fmt.Sprint(other, c.Deliver(a, b))
			if want := "acknowledged acknowledged"; got != want || ran != "r0 a0 b0 " {
				t.Errorf("%s: got %s and the runs %q, want %s and r0 a0 b0", name, got, ran, want)
			}
		})
	}
}

func TestARunDeliversProbesUntilOneSucceeds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		records, err := memstore.New(memstore.Options{})
		must(t, err)
		var counts []int32
		run := listenertest.Run{Records: records}
		run.Start(func(c *listenertest.Consumer, records store.Store) error {
			l, err := listener.NewDedupConcurrentListener("g", records, listener.Options{
				PauseAfter: 1, Policy: dedup.Policy{MaxAttempts: 2}, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				return err
			}
			return c.Subscribe("orders", listener.Tags(), l.Each(func(_ context.Context, m *primitive.MessageExt) error {
				counts = append(counts, m.ReconsumeTimes)
				if len(counts) < 5 {
					return errors.New("the bank is down")
				}
				return nil
			}))
		})
		got := fmt.Sprint(run.Deliver(primitive.NewMessage("orders", []byte("a"))), counts)
		if want := "acknowledged [0 1 1 1 1]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package ratelimit // A reader copies Wait into their own package, so the manual's code calls it without a prefix.

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/listenertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// billing counts the orders that it charges.
type billing struct{ charges atomic.Int64 }

func (b *billing) Handle(context.Context, *primitive.MessageExt) error {
	b.charges.Add(1)
	return nil
}

func connect(t *testing.T, server *testserver.Server) *redis.Client {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	t.Cleanup(func() { _ = client.Close() }) // A test may have closed it already.
	return client
}

// instance returns a consumer with the handler from "Limit the rate" in docs/handlers.md.
func instance(t *testing.T, client *redis.Client, billing *billing) *listenertest.Consumer {
	t.Helper()
	limiter := redis_rate.NewLimiter(client) // a go-redis client
	limit := redis_rate.Limit{Rate: 50, Period: time.Second, Burst: 1}
	limited := func(ctx context.Context, m *primitive.MessageExt) error {
		if err := Wait(ctx, limiter, "bank", limit); err != nil {
			return err
		}
		return billing.Handle(ctx, m)
	}

	records, err := memstore.New(memstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	options := listener.Options{Key: key.Body(), Logger: slog.New(slog.DiscardHandler)}
	l, err := listener.NewDedupConcurrentListener("billing", records, options)
	if err != nil {
		t.Fatal(err)
	}
	c := new(listenertest.Consumer)
	if err := c.Subscribe("orders", consumer.MessageSelector{}, l.Each(limited)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestWait(t *testing.T) {
	server := testserver.Redis(t)

	t.Run("orders over the limit wait instead of failing", func(t *testing.T) {
		const orders = 20
		var b billing
		instances := []*listenertest.Consumer{instance(t, connect(t, server), &b), instance(t, connect(t, server), &b)}
		var deliveries sync.WaitGroup
		for i := range orders {
			deliveries.Go(func() {
				c := instances[i%len(instances)]
				got := c.Deliver(c.Message(primitive.NewMessage("orders", fmt.Appendf(nil, "A%d", i))))
				if got.Disposition != listenertest.Acknowledged {
					t.Errorf("order %d: got %v, want it acknowledged", i, got)
				}
			})
		}
		deliveries.Wait()
		if got := b.charges.Load(); got != orders {
			t.Errorf("got %d charges, want %d", got, orders)
		}
	})

	t.Run("instances share a limit with the same name", func(t *testing.T) {
		first := redis_rate.NewLimiter(connect(t, server))
		second := redis_rate.NewLimiter(connect(t, server))
		limit := redis_rate.PerHour(1)
		if err := Wait(t.Context(), first, "merchant-1", limit); err != nil {
			t.Fatal(err)
		}
		if err := Wait(t.Context(), second, "merchant-2", limit); err != nil {
			t.Errorf("another name: got %v, want nil", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		if err := Wait(ctx, second, "merchant-1", limit); !dedup.IsNotStarted(err) {
			t.Errorf("the same name: got %v, want NotStarted", err)
		}
	})

	t.Run("nothing runs without Redis", func(t *testing.T) {
		client := connect(t, server)
		if err := client.Close(); err != nil {
			t.Fatal(err)
		}
		err := Wait(t.Context(), redis_rate.NewLimiter(client), "closed", redis_rate.PerSecond(50))
		if !dedup.IsNotStarted(err) {
			t.Errorf("got %v, want NotStarted", err)
		}
	})
}

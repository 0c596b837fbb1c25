package config_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config/open"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/wait"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// The consumer of the RocketMQ client leaves 12 goroutines behind each time. It
// is left out here, so that ours are seen.
func TestNothingIsLeftOfTwoHundredStartsAndStops(t *testing.T) {
	nothingIsLeft(t, at(testserver.Shared(t, "DEDUP_TEST_REDIS")), 200)
}

func TestNothingIsLeftOfStartsAndStopsWithADatabase(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Run("MariaDB", func(t *testing.T) {
		c := atMySQL(t, testserver.Shared(t, "DEDUP_TEST_MARIADB"))
		tables(t, c)
		nothingIsLeft(t, c, 50)
	})
	t.Run("SQLite", func(t *testing.T) { nothingIsLeft(t, atFile(t), 50) })
	t.Run("layers", func(t *testing.T) { nothingIsLeft(t, inLayers(t, testserver.Shared(t, "DEDUP_TEST_REDIS")), 50) })
}

func nothingIsLeft(t *testing.T, c config.Config, cycles int) {
	t.Helper()
	const warmUp = 40
	liveAll(t, c, warmUp)
	time.Sleep(3 * time.Second) // The goroutines of those lives end.
	goroutines := runtime.NumGoroutine()
	heap := heapInUse()
	liveAll(t, c, cycles)
	wait.Until(t, fmt.Sprint("at most ", goroutines, " goroutines, as before"), func() bool {
		return runtime.NumGoroutine() <= goroutines
	})
	grown := heapInUse()
	t.Logf("%d bytes before %d cycles, %d after", heap, cycles, grown)
	if most := int(heap) + cycles<<10; int(grown) > most {
		t.Errorf("got %d bytes after %d cycles, %d before: want less than 1 KB more for each", grown, cycles, heap)
	}
}

// liveAll goes through lives, a few at a time because each has to wait.
func liveAll(t *testing.T, c config.Config, lives int) {
	t.Helper()
	var all sync.WaitGroup
	slots := make(chan struct{}, 10)
	for range lives {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			if err := live(c); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// live is a start, some deliveries and a stop of everything but the client's own
// consumer.
func live(c config.Config) error {
	ctx, cancel := context.WithTimeout(context.Background(), wait.Limit)
	defer cancel()
	records, closeRecords, err := open.Store(ctx, c)
	if err != nil {
		return err
	}
	quiet := dedup.Options{Logger: slog.New(slog.DiscardHandler)}
	l, err := open.Listener(c, records, open.Options{Guard: quiet})
	if err != nil {
		return errors.Join(err, closeRecords())
	}
	err = l.Attach(ctx, stopper{})
	callback := l.Each(func(_ context.Context, m *primitive.MessageExt) error {
		if m.GetKeys() == "fails" {
			return errors.New("as it should")
		}
		return nil
	})
	for range 2 { // the second time as duplicates
		callback(ctx, someOrders()...)
	}
	return errors.Join(err, l.Close(), l.Healthy(), closeRecords())
}

// someOrders are a batch of which one fails.
func someOrders() (msgs []*primitive.MessageExt) {
	own := store.NewOwner().String()
	for i, id := range []string{own, "", "fails", own} {
		m := &primitive.MessageExt{OffsetMsgId: own + strconv.Itoa(i)}
		m.Topic = "orders"
		m.Body = []byte(own)
		m.WithKeys([]string{id})
		msgs = append(msgs, m)
	}
	return msgs
}

func heapInUse() uint64 {
	var m runtime.MemStats
	for range 3 { // what is finalized or pooled goes with a later collection
		runtime.GC()
	}
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

type subscriptions map[string]func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error)

func (s subscriptions) Subscribe(topic string, _ consumer.MessageSelector,
	f func(context.Context, ...*primitive.MessageExt) (consumer.ConsumeResult, error)) error {
	s[topic] = f
	return nil
}

type stopper struct{}

func (stopper) Shutdown() error { return nil }

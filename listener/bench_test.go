package listener_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func benchListener(b testing.TB) listener.Callback {
	mem, err := memstore.New(memstore.Options{MaxRecords: 100_000_000})
	if err != nil {
		b.Fatal(err)
	}
	l, err := listener.NewDedupConcurrentListener("billing", mem, listener.Options{
		Key: key.Keys(), Policy: dedup.Policy{Retention: 2 * time.Minute, MaxConsumeTime: time.Second / 4}, Logger: quiet(), BatchSize: 32,
		DelayLevels: []time.Duration{time.Second / 5}, MaxReconsumeTimes: 1,
	})
	if err != nil {
		b.Fatal(err)
	}
	return l.Each(func(context.Context, *primitive.MessageExt) error { return nil })
}

func BenchmarkOneMessage(b *testing.B) {
	cb := benchListener(b)
	m := delivered("orders", "1", 0)
	ctx := primitive.WithConcurrentlyCtx(context.Background(), primitive.NewConsumeConcurrentlyContext())
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		m.WithKeys([]string{strconv.Itoa(i)})
		if result, _ := cb(ctx, m); result != success {
			b.Fatal(result)
		}
	}
}

func BenchmarkBatchOf32(b *testing.B) {
	cb := benchListener(b)
	batch := make([]*primitive.MessageExt, 32)
	for i := range batch {
		batch[i] = delivered("orders", "1", 0)
	}
	ctx := primitive.WithConcurrentlyCtx(context.Background(), primitive.NewConsumeConcurrentlyContext())
	b.ReportAllocs()
	for i := 0; b.Loop(); i += len(batch) {
		for n, m := range batch {
			m.WithKeys([]string{strconv.Itoa(i + n)})
		}
		if result, _ := cb(ctx, batch...); result != success {
			b.Fatal(result)
		}
	}
}

func TestABatchAllocatesAFewTimesForEachMessage(t *testing.T) {
	if tier.Race {
		t.Skip("the race detector allocates by itself")
	}
	cb := benchListener(t)
	ctx := primitive.WithConcurrentlyCtx(context.Background(), primitive.NewConsumeConcurrentlyContext())
	batch := make([]*primitive.MessageExt, 32)
	for i := range batch {
		batch[i] = delivered("orders", strconv.Itoa(i), 0)
	}
	got := testing.AllocsPerRun(100, func() {
		if result, _ := cb(ctx, batch...); result != success {
			t.Fatal(result)
		}
	})
	if most := float64(2 * len(batch)); got > most {
		t.Errorf("allocations for %d copies of finished work: got %v, want at most %v", len(batch), got, most)
	}
}

func TestASingleMessageAllocatesAFewTimes(t *testing.T) {
	if tier.Race {
		t.Skip("the race detector allocates by itself")
	}
	const (
		runs = 1000
		most = 13 // Four are for the handler's copy of the message.
	)
	cb := benchListener(t)
	msgs := make([]*primitive.MessageExt, runs+1)
	for i := range msgs {
		msgs[i] = delivered("orders", strconv.Itoa(i), 0)
	}
	ctx := primitive.WithConcurrentlyCtx(context.Background(), primitive.NewConsumeConcurrentlyContext())
	got := testing.AllocsPerRun(runs, func() {
		if result, _ := cb(ctx, msgs[:1]...); result != success {
			t.Fatal(result)
		}
		msgs = msgs[1:]
	})
	if got > most {
		t.Errorf("allocations for a new message: got %v, want at most %v", got, most)
	}
}

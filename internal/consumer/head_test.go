package consumer

import (
	"errors"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

func TestTheHeadOfASuccessfulMessageAllocatesNothing(t *testing.T) {
	c := &Consumer[int]{heads: &heads{requests: []status.Request{{Name: "other", Number: 7}}}}
	it := &Item[int]{Result: dedup.Result{Outcome: dedup.Ran}}
	got := testing.AllocsPerRun(100, func() {
		h := c.NewHead(Position{Topic: "orders"}, nil)
		it.BeforeDelivery(h)
		it.AfterDelivery(h)
		h.StartDelay(0, nil)
		h.Finish()
	})
	if got != 0 {
		t.Errorf("got %v allocations, want 0", got)
	}
}

func TestOnlyAFailedOrDeferredHeadHasAnErrorClass(t *testing.T) {
	noStock := dedup.WithClass("no stock", errors.New("sold out"))
	for result, want := range map[dedup.Result]string{
		{Outcome: dedup.Failed, HandlerFailed: true, Err: noStock}: "no stock",
		{Outcome: dedup.Deferred, Err: noStock}:                    "no stock",
		{Outcome: dedup.Deferred, Err: dedup.ErrBusy}:              "",
	} {
		c := &Consumer[int]{heads: new(heads)}
		h := c.NewHead(Position{Topic: "orders"}, nil)
		it := &Item[int]{Result: result}
		it.AfterDelivery(h)
		if h.class != want {
			t.Errorf("%+v: got the class %q, want %q", result, h.class, want)
		}
	}
}

// BenchmarkHeads shows what a message pays for the mutex that all queues share, if the queues do nothing else.
func BenchmarkHeads(b *testing.B) {
	c := &Consumer[int]{heads: new(heads)}
	b.ReportAllocs()
	b.SetParallelism(16)
	b.RunParallel(func(pb *testing.PB) {
		it := &Item[int]{Result: dedup.Result{Outcome: dedup.Ran}}
		for pb.Next() {
			h := c.NewHead(Position{Topic: "orders"}, nil)
			it.BeforeDelivery(h)
			it.AfterDelivery(h)
			h.StartDelay(0, nil)
			h.Finish()
		}
	})
}

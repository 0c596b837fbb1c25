package prommetrics_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/internal/exportertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/prommetrics"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var event = dedup.Event{
	Key:     store.Key{Application: "billing", Topic: "orders", ID: "secret-order"},
	Outcome: dedup.Ran, ClaimTime: time.Millisecond, RunTime: time.Second,
}

func Example() {
	registry := prometheus.NewRegistry()
	observer, _ := prommetrics.New(registry, "billing", "orders")
	records, _ := memstore.New(memstore.Options{})
	guard, _ := dedup.New(records, dedup.Options{Observer: observer})
	_ = observer.Gauges(guard)

	for range 3 {
		guard.Deliver(context.Background(), dedup.Delivery{Key: event.Key}, func(context.Context) error { return nil })
	}
	families, _ := registry.Gather()
	for _, f := range families {
		if f.GetName() == "dedup_duplicates_prevented_total" {
			fmt.Println(f.Metric[0].Counter.GetValue())
		}
	}
	// Output: 2
}

func TestGroupsShareARegistryAndShowNoKey(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	for group, topics := range map[string][]string{"billing": {"orders"}, "shipping": {"orders", "parcels"}, "mail": nil} {
		o, err := prommetrics.New(registry, group, topics...)
		if err != nil {
			t.Fatal(err)
		}
		if n := testing.AllocsPerRun(100, func() { o.Observe(t.Context(), event) }); n != 0 {
			t.Errorf("got %v allocations, want none", n)
		}
		if _, err := prommetrics.New(registry, group); !strings.Contains(fmt.Sprint(err), "reuse the Observer") {
			t.Errorf("%s a second time: got %v, want the advice to reuse the observer", group, err)
		}
	}
	families, err := registry.Gather()
	if text := fmt.Sprint(families); err != nil || strings.Contains(text, event.Key.ID) || !strings.Contains(text, "parcels") {
		t.Errorf("got %v, %s, want all topics and no key", err, text)
	}
}

func TestGaugesFollowTopicsAndListeners(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	o, _ := prommetrics.New(registry, "billing", "orders")
	exportertest.Gauges(t, o.Gauges, func() map[string]float64 {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		paused := map[string]float64{}
		for _, f := range families {
			for _, m := range f.Metric {
				if f.GetName() == "dedup_paused" {
					paused[m.Label[1].GetValue()] = m.Gauge.GetValue()
				}
			}
		}
		return paused
	})
}

func BenchmarkObserve(b *testing.B) {
	o, _ := prommetrics.New(prometheus.NewRegistry(), "billing")
	b.ReportAllocs()
	for b.Loop() {
		o.Observe(context.Background(), event)
	}
}

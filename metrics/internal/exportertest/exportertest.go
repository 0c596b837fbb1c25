// Package exportertest has the tests that packages prommetrics and otelmetrics share.
package exportertest

import (
	"context"
	"log/slog"
	"maps"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup/key"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/listener/anylistener"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

// Gauges tests the Gauges method of an observer that was created with the topic "orders". paused collects the metrics,
// and returns the values of dedup_paused by topic.
func Gauges(t *testing.T, export func(store.Gauger) error, paused func() map[string]float64) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	expect := func(when string, orders, refunds float64) {
		t.Helper()
		if got, want := paused(), map[string]float64{"orders": orders, "refunds": refunds}; !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	records, err := memstore.New(memstore.Options{})
	must(err)
	newListener := func() *anylistener.Listener {
		discard := func(context.Context, anylistener.Message, error) error { return nil }
		l, err := anylistener.New("billing", records, discard, anylistener.Options{
			Key: key.Keys(), Guard: dedup.Options{Logger: slog.New(slog.DiscardHandler)},
		})
		must(err)
		t.Cleanup(func() { must(l.Close()) })
		return l
	}

	first := newListener()
	must(export(first))
	must(first.Pause("refunds"))
	expect("a new topic is paused", 0, 1)

	second := newListener()
	if export(second) == nil {
		t.Error("a listener that has not started yet was replaced")
	}
	must(first.Start(t.Context(), nil))
	if export(second) == nil {
		t.Error("a running listener was replaced")
	}
	expect("the second listener was rejected", 0, 1)

	must(first.Close())
	must(export(second))
	must(second.Pause("orders"))
	expect("the second listener has taken over", 1, 0)

	must(second.Close()) // It has never run, as after a failed start.
	must(export(newListener()))
	expect("a third listener has taken over", 0, 0)
}

// Package otelmetrics exports deliveries to OpenTelemetry as metrics and spans. Use it if your service has a
// MeterProvider or TracerProvider. It depends only on the OpenTelemetry API and does not use the global providers.
//
// [New] creates the metrics observer and [NewTracer] the tracing observer; combine them with dedup.Observers. When
// exported to Prometheus, the metrics have the same names as in package prommetrics. Keys are never exported.
package otelmetrics

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/internal/metrics"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

const scope = "github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/otelmetrics"

// Observer records metrics for one consumer group. It is safe for concurrent use.
type Observer struct {
	meter        metric.Meter
	group        attribute.KeyValue
	claims, runs metric.Float64Histogram
	table        *metrics.Table[[]metric.RecordOption]
	source       metrics.Source
}

// New creates the instruments for a consumer group. Pass its topics so that their counters start at zero.
func New(p metric.MeterProvider, group string, topics ...string) (*Observer, error) {
	if p == nil || group == "" {
		return nil, errors.New("otelmetrics: a MeterProvider and a consumer group are required")
	}
	o := &Observer{meter: p.Meter(scope), group: attribute.String("consumer_group", group)}
	o.table = metrics.NewTable(func(topic string) []metric.RecordOption {
		return []metric.RecordOption{metric.WithAttributes(o.group, attribute.String("topic", topic))}
	}, topics...)
	var errClaims, errRuns error
	o.claims, errClaims = o.histogram(metrics.ClaimTime.Name, metrics.ClaimTime.Help)
	o.runs, errRuns = o.histogram(metrics.RunTime.Name, metrics.RunTime.Help)
	if err := errors.Join(errClaims, errRuns, o.counters()); err != nil {
		return nil, fmt.Errorf("otelmetrics: %w", err)
	}
	return o, nil
}

// Observe counts a delivery.
func (o *Observer) Observe(ctx context.Context, e dedup.Event) {
	labels := *o.table.Count(&e)
	if e.ClaimTime > 0 {
		o.claims.Record(ctx, e.ClaimTime.Seconds(), labels...)
	}
	if e.RunTime > 0 {
		o.runs.Record(ctx, e.RunTime.Seconds(), labels...)
	}
}

// Gauges exports the gauges of a listener or guard, including its store's gauges. After a listener has stopped, call
// it again for the one that replaces it. It returns an error, and keeps the earlier one, if that has not stopped.
func (o *Observer) Gauges(of store.Gauger) error {
	read := func(observe observation) {
		for _, g := range o.table.Gauges(of) {
			if g.Topic == "" {
				observe(g.Name, g.Value)
			} else {
				observe(g.Name, g.Value, attribute.String("topic", g.Topic))
			}
		}
	}
	err := o.source.Replace(of, func() (func(), error) {
		r, err := o.register(metrics.Declared(of), read)
		return func() { _ = r.Unregister() }, err // The SDK never returns an error here.
	})
	if err != nil {
		return fmt.Errorf("otelmetrics: gauges: %w", err)
	}
	return nil
}

func (o *Observer) counters() error {
	var all []store.Gauge
	for _, c := range metrics.Counters() {
		all = append(all, store.Gauge{Name: c.Name, Help: c.Help})
	}
	_, err := o.register(all, func(observe observation) {
		o.table.Each(func(topic string, c metrics.Counter, n int64) {
			labels := []attribute.KeyValue{attribute.String("topic", topic)}
			if c.Outcome != "" {
				labels = append(labels, attribute.String("outcome", c.Outcome))
			}
			observe(c.Name, float64(n), labels...)
		})
	})
	return err
}

type observation func(name string, value float64, labels ...attribute.KeyValue)

// register creates an observable instrument for each name, and calls read whenever metrics are collected.
func (o *Observer) register(all []store.Gauge, read func(observation)) (_ metric.Registration, err error) {
	var instruments []metric.Observable
	byName := map[string]metric.Float64Observable{}
	for _, g := range all {
		if byName[g.Name] != nil {
			continue
		}
		if name, grows := strings.CutSuffix(metrics.Prefix+g.Name, "_total"); grows {
			byName[g.Name], err = o.meter.Float64ObservableCounter(name, metric.WithDescription(g.Help))
		} else {
			byName[g.Name], err = o.meter.Float64ObservableGauge(name, metric.WithDescription(g.Help))
		}
		if err != nil {
			return nil, err
		}
		instruments = append(instruments, byName[g.Name])
	}
	return o.meter.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		read(func(name string, value float64, labels ...attribute.KeyValue) {
			if instrument := byName[name]; instrument != nil { // A callback must not create an instrument.
				to.ObserveFloat64(instrument, value, metric.WithAttributes(append(labels, o.group)...))
			}
		})
		return nil
	}, instruments...)
}

func (o *Observer) histogram(name, help string) (metric.Float64Histogram, error) {
	return o.meter.Float64Histogram(metrics.Prefix+name, metric.WithDescription(help), metric.WithUnit("s"),
		metric.WithExplicitBucketBoundaries(metrics.Buckets()...))
}

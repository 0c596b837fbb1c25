// Package prommetrics exports delivery metrics and gauges to Prometheus. Use it if your service has a client_golang
// registry.
//
// Create an [Observer] with [New], set it as Options.Guard.Observer of your listener, then pass the listener
// to [Observer.Gauges]. The labels are consumer_group, topic and outcome; keys are never exported.
package prommetrics

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/internal/metrics"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Observer records metrics for one consumer group. It is safe for concurrent use.
type Observer struct {
	registry prometheus.Registerer
	table    *metrics.Table[times]
	source   metrics.Source
}

type times struct{ claim, run prometheus.Observer }

// New registers metrics for a consumer group. Pass its topics so that their counters start at zero and the very first
// failure can fire an alert. It returns an error if the group's metrics are already registered with r, so keep the
// Observer when you replace a listener.
func New(r prometheus.Registerer, group string, topics ...string) (*Observer, error) {
	if r == nil || group == "" {
		return nil, errors.New("prommetrics: a registry and a consumer group are required")
	}
	claims := histogram(metrics.ClaimTime.Name, metrics.ClaimTime.Help)
	runs := histogram(metrics.RunTime.Name, metrics.RunTime.Help)
	o := &Observer{
		registry: prometheus.WrapRegistererWith(prometheus.Labels{"consumer_group": group}, r),
		table: metrics.NewTable(func(topic string) times {
			return times{claims.WithLabelValues(topic), runs.WithLabelValues(topic)}
		}, topics...),
	}
	for _, c := range []prometheus.Collector{claims, runs, prometheus.CollectorFunc(o.collect)} {
		err := o.registry.Register(c)
		if errors.As(err, new(prometheus.AlreadyRegisteredError)) {
			return nil, fmt.Errorf("prommetrics: group %s: reuse the Observer that New returned before: %w", group, err)
		}
		if err != nil {
			return nil, fmt.Errorf("prommetrics: group %s: %w", group, err)
		}
	}
	return o, nil
}

// Observe counts a delivery. It does not allocate.
func (o *Observer) Observe(_ context.Context, e dedup.Event) {
	t := o.table.Count(&e)
	if e.ClaimTime > 0 {
		t.claim.Observe(e.ClaimTime.Seconds())
	}
	if e.RunTime > 0 {
		t.run.Observe(e.RunTime.Seconds())
	}
}

// Gauges exports the gauges of a listener or guard, including its store's gauges. After a listener has stopped, call
// it again for the one that replaces it. It returns an error, and keeps the earlier one, if that has not stopped.
func (o *Observer) Gauges(of store.Gauger) error {
	c := &gauges{of: of, declared: metrics.Declared(of), table: o.table}
	err := o.source.Replace(of, func() (func(), error) {
		return func() { o.registry.Unregister(c) }, o.registry.Register(c)
	})
	if err != nil {
		return fmt.Errorf("prommetrics: gauges: %w", err)
	}
	return nil
}

func (o *Observer) collect(out chan<- prometheus.Metric) {
	o.table.Each(func(topic string, c metrics.Counter, n int64) {
		g := store.Gauge{Name: c.Name, Help: c.Help, Value: float64(n)}
		if c.Outcome == "" {
			out <- sample(g, []string{"topic"}, topic)
		} else {
			out <- sample(g, []string{"topic", "outcome"}, topic, c.Outcome)
		}
	})
}

// gauges is the collector of a listener's or guard's gauges.
type gauges struct {
	of       store.Gauger
	declared []store.Gauge
	table    *metrics.Table[times]
}

func (c *gauges) Describe(out chan<- *prometheus.Desc) {
	for _, g := range c.declared {
		out <- sampleOf(g).Desc()
	}
}

func (c *gauges) Collect(out chan<- prometheus.Metric) {
	for _, g := range c.table.Gauges(c.of) {
		out <- sampleOf(g)
	}
}

func sampleOf(g store.Gauge) prometheus.Metric {
	if g.Topic == "" {
		return sample(g, nil)
	}
	return sample(g, []string{"topic"}, g.Topic)
}

func sample(g store.Gauge, labels []string, values ...string) prometheus.Metric {
	desc := prometheus.NewDesc(metrics.Prefix+g.Name, g.Help, labels, nil)
	kind := prometheus.GaugeValue
	if strings.HasSuffix(g.Name, "_total") {
		kind = prometheus.CounterValue
	}
	m, err := prometheus.NewConstMetric(desc, kind, g.Value, values...)
	if err != nil {
		return prometheus.NewInvalidMetric(desc, err)
	}
	return m
}

func histogram(name, help string) *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: metrics.Prefix + name + "_seconds", Help: help, Buckets: metrics.Buckets(),
	}, []string{"topic"})
}

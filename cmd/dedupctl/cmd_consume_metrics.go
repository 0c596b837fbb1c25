package main

import (
	"context"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/prommetrics"
)

// serveMetrics serves the consumer's Prometheus metrics and its probes at the address until stop is called.
func (t *tool) serveMetrics(ctx context.Context, c config.Config, address string) (stop func() error, err error) {
	if address == "" {
		return func() error { return nil }, nil
	}
	registry := prometheus.NewRegistry()
	if t.metrics, err = prommetrics.New(registry, c.Group(), topicNames(c)...); err != nil {
		return nil, err
	}
	metrics := promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	at, stop, err := listen(ctx, address, withProbes(http.HandlerFunc(t.probe), metrics))
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	t.log.Info(fmt.Sprintf("dedupctl: the metrics are at http://%s/metrics", at))
	return stop, nil
}

// guardOptions returns dedup.Options with the logger, and observers for the final log line and the metrics.
func (t *tool) guardOptions(counts *counter) dedup.Options {
	if t.metrics == nil {
		return dedup.Options{Observer: counts, Logger: t.log}
	}
	return dedup.Options{Observer: dedup.Observers(counts, t.metrics), Logger: t.log}
}

package consume

import (
	"context"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/cli"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/toolconfig"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/config"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/prommetrics"
)

// serveMetrics serves the consumer's Prometheus metrics and its probes at the address of --metrics until stop is
// called.
func (o *consumeCommand) serveMetrics(ctx context.Context, c config.Config) (stop func() error, err error) {
	if o.metricsAddress == "" {
		return func() error { return nil }, nil
	}
	registry := prometheus.NewRegistry()
	if o.metrics, err = prommetrics.New(registry, c.Group(), toolconfig.TopicNames(c)...); err != nil {
		return nil, err
	}
	metrics := promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	at, stop, err := cli.Listen(ctx, o.metricsAddress, cli.WithProbes(http.HandlerFunc(o.probe), metrics))
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	o.Log.Info(fmt.Sprintf("dedupctl: serving metrics at http://%s/metrics", at))
	return stop, nil
}

// guardOptions returns dedup.Options with the logger, and observers for the final log line and the metrics.
func (o *consumeCommand) guardOptions(counts *counter) dedup.Options {
	if o.metrics == nil {
		return dedup.Options{Observer: counts, Logger: o.Log}
	}
	return dedup.Options{Observer: dedup.Observers(counts, o.metrics), Logger: o.Log}
}

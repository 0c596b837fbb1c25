package firstchecks

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/prommetrics"
)

// Metrics is the exporter of one consumer. Give its Observer to the listener, and then the listener to Gauges.
type Metrics struct {
	*prommetrics.Observer
	registry *prometheus.Registry
}

// NewMetrics returns the exporter for a consumer of the group and the topics.
func NewMetrics(t *testing.T, group string, topics ...string) *Metrics {
	t.Helper()
	registry := prometheus.NewRegistry()
	observer, err := prommetrics.New(registry, group, topics...)
	if err != nil {
		t.Fatal(err)
	}
	return &Metrics{observer, registry}
}

// Gauge returns the highest current value of a gauge, such as "dedup_paused", or 0 if it is not exported.
func (m *Metrics) Gauge(t *testing.T, name string) (highest float64) {
	t.Helper()
	families, err := m.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, sample := range f.GetMetric() {
			if f.GetName() == name {
				highest = max(highest, sample.GetGauge().GetValue())
			}
		}
	}
	return highest
}

// object is a mapping in a test file of promtool, which reads JSON as YAML.
type object = map[string]any

// hourOfSeries scrapes the consumer, and returns a series for each sample with a value for every minute of an hour. A
// gauge keeps its value. A counter rises by its value every minute, as if the consumer's life so far were repeated.
func (m *Metrics) hourOfSeries(instance int) (all []object) {
	scrape := httptest.NewRecorder()
	handler := promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{ErrorHandling: promhttp.PanicOnError})
	handler.ServeHTTP(scrape, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	var isGauge bool
	for line := range strings.Lines(scrape.Body.String()) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "# TYPE") {
			isGauge = strings.HasSuffix(line, " gauge")
		}
		name, value, isSample := strings.Cut(line, "} ")
		if !isSample || strings.HasPrefix(line, "#") || strings.Contains(name, "_bucket{") { // No rule reads a bucket.
			continue
		}
		values := "0+" + value + "x60"
		if isGauge {
			values = value + "+0x60"
		}
		all = append(all, object{"series": fmt.Sprintf(`%s,instance="%d"}`, name, instance), "values": values})
	}
	return all
}

// CheckAlerts has promtool evaluate all rules for an hour. Exactly the wanted alerts must fire in that time.
func CheckAlerts(t *testing.T, consumers []*Metrics, want []string) {
	promtool := filepath.Join(testserver.Shared(t, "DEDUP_TEST_PROMETHEUS"), "promtool")
	var series, samples []object
	for i, m := range consumers {
		series = append(series, m.hourOfSeries(i)...)
	}
	if len(series) == 0 {
		t.Error("the consumers export no metrics")
	}
	for _, alert := range want {
		samples = append(samples, object{"labels": fmt.Sprintf("{alertname=%q}", alert), "value": 1})
	}
	rules, err := filepath.Abs("../../metrics/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	const fired = `group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))`
	text, _ := json.Marshal(object{ // Strings and numbers always marshal.
		"rule_files": []string{rules},
		"tests": []object{{
			"interval": "1m", "input_series": series,
			"promql_expr_test": []object{{"expr": fired, "eval_time": "1h", "exp_samples": samples}},
		}},
	})
	file := filepath.Join(t.TempDir(), "alerts_test.yml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(promtool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

package otelmetrics_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/internal/exportertest"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/otelmetrics"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

var order = store.Key{Application: "billing", Topic: "orders", ID: "secret-order"}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func succeed(context.Context) error { return nil }

func Example() {
	ctx := context.Background()
	reader := metric.NewManualReader()
	meters := metric.NewMeterProvider(metric.WithReader(reader))
	tracers := sdk.NewTracerProvider()
	records, _ := memstore.New(memstore.Options{})

	observer, err := otelmetrics.New(meters, "billing", "orders")
	check(err)
	tracer, err := otelmetrics.NewTracer(tracers, "rocketmq", "billing")
	check(err)
	options := dedup.Options{Observer: dedup.Observers(observer, tracer)}
	l, _ := dedup.New(records, options)
	check(observer.Gauges(l))

	for range 3 {
		l.Deliver(ctx, dedup.Delivery{Key: order}, succeed)
	}
	var all metricdata.ResourceMetrics
	check(reader.Collect(ctx, &all))
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Name == "dedup_duplicates_prevented" || m.Name == "dedup_losses" {
			fmt.Println(m.Name, m.Data.(metricdata.Sum[float64]).DataPoints[0].Value)
		}
	}
	// Output:
	// dedup_duplicates_prevented 2
	// dedup_losses 0
}

func TestGaugesFollowTopicsAndListeners(t *testing.T) {
	reader := metric.NewManualReader()
	o, _ := otelmetrics.New(metric.NewMeterProvider(metric.WithReader(reader)), "billing", "orders")
	exportertest.Gauges(t, o.Gauges, func() map[string]float64 {
		var all metricdata.ResourceMetrics
		check(reader.Collect(t.Context(), &all))
		paused := map[string]float64{}
		for _, m := range all.ScopeMetrics[0].Metrics {
			if m.Name != "dedup_paused" {
				continue
			}
			for _, p := range m.Data.(metricdata.Gauge[float64]).DataPoints {
				topic, _ := p.Attributes.Value("topic")
				paused[topic.AsString()] = p.Value
			}
		}
		return paused
	})
}

type properties map[string]string

func (p properties) GetProperty(name string) string { return p[name] }

func TestEachDeliveryHasOneSpanWithALinkAndAnHonestStatus(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(spans))
	tracer, _ := otelmetrics.NewTracer(provider, "rocketmq", "billing")
	records, _ := memstore.New(memstore.Options{})
	g, _ := dedup.New(records, dedup.Options{Observer: dedup.Observers(tracer), Logger: slog.New(slog.DiscardHandler)})
	sending, sender := provider.Tracer("test").Start(t.Context(), "send")
	message := properties{}
	otelmetrics.Inject(sending, func(name, value string) { message[name] = value })
	d := dedup.Delivery{Key: order, Properties: message}

	var inHandler trace.SpanContext
	g.Deliver(t.Context(), d, func(context.Context) error { return errors.New("secret-body") })
	g.Deliver(t.Context(), d, func(context.Context) error { return dedup.NotStarted(errors.New("secret-body")) })
	g.Deliver(t.Context(), d, func(context.Context) error { return dedup.NotStarted(retry.ErrPaused) })
	g.Deliver(t.Context(), d, func(ctx context.Context) error {
		inHandler = trace.SpanContextFromContext(ctx)
		g.Deliver(t.Context(), d, succeed)
		return nil
	})
	g.Deliver(t.Context(), d, succeed)

	ended := spans.Ended()
	if len(ended) != 6 || len(spans.Started()) != 7 || !ended[4].SpanContext().Equal(inHandler) {
		t.Fatalf("got %d spans, want 6, the fifth in the handler's context", len(ended))
	}
	for i, outcome := range []string{"failed", "deferred", "deferred", "deferred", "ran", "skipped"} {
		s := ended[i]
		text := fmt.Sprint(s.Name(), s.Attributes(), s.Status())
		if !strings.Contains(text, outcome) || strings.Contains(text, "secret") || (s.Status().Code == codes.Error) != (i < 2) {
			t.Errorf("got %s, want %s, no secret, and an error for the first two only", text, outcome)
		}
		if len(s.Links()) != 1 || s.Links()[0].SpanContext.SpanID() != sender.SpanContext().SpanID() {
			t.Errorf("%s: got the links %v, want one to the sender", outcome, s.Links())
		}
	}
}

func TestEachStepIsAChildSpan(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	tracer, _ := otelmetrics.NewTracer(sdk.NewTracerProvider(sdk.WithSpanProcessor(spans)), "rocketmq", "billing")
	records, _ := memstore.New(memstore.Options{})
	g, _ := dedup.New(records, dedup.Options{Observer: dedup.Observers(tracer), Logger: slog.New(slog.DiscardHandler)})
	var inStep trace.SpanContext
	for _, pay := range []func(context.Context) (int, error){
		func(context.Context) (int, error) { return 0, errors.New("secret") },
		func(context.Context) (int, error) { panic("secret") },
	} {
		g.Deliver(t.Context(), dedup.Delivery{Key: order}, func(ctx context.Context) error {
			_, _ = dedup.Step(ctx, "lock", func(ctx context.Context) (string, error) {
				inStep = trace.SpanContextFromContext(ctx)
				return "secret", nil
			})
			_, err := dedup.Step(ctx, "pay", pay)
			return err
		})
	}
	ended := spans.Ended()
	if len(ended) != 6 || !ended[0].SpanContext().Equal(inStep) {
		t.Fatalf("got %d spans, want 6, the first in the step's context", len(ended))
	}
	for i, want := range map[int]string{
		0: "step lock true ", 1: "step pay true error", 3: "step lock false ", 4: "step pay true panic",
	} {
		s := ended[i]
		delivery := ended[i/3*3+2]
		got := fmt.Sprintf("%s %t %s", s.Name(), s.Attributes()[0].Value.AsBool(), s.Status().Description)
		if got != want || !s.Parent().Equal(delivery.SpanContext()) || strings.Contains(fmt.Sprint(s.Attributes()), "secret") {
			t.Errorf("span %d: got %q, want %q below its delivery and no secret", i, got, want)
		}
	}
}

func BenchmarkObserve(b *testing.B) {
	observer, _ := otelmetrics.New(metric.NewMeterProvider(metric.WithReader(metric.NewManualReader())), "billing")
	all, _ := otelmetrics.NewTracer(sdk.NewTracerProvider(), "rocketmq", "billing")
	none, _ := otelmetrics.NewTracer(sdk.NewTracerProvider(sdk.WithSampler(sdk.NeverSample())), "rocketmq", "billing")
	e := dedup.Event{Key: order, Outcome: dedup.Ran, ClaimTime: time.Millisecond, RunTime: time.Second}
	for name, o := range map[string]dedup.Observer{"metrics": observer, "spans": all, "unsampled spans": none} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				o.Observe(context.Background(), e)
			}
		})
	}
}

package otelmetrics

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Inject writes the span in ctx to a message as W3C trace context. Pass a RocketMQ message's WithProperty method, or a
// function that adds a header to a Kafka record.
func Inject(ctx context.Context, set func(name, value string)) {
	propagation.TraceContext{}.Inject(ctx, carrier{set: set})
}

// Tracer creates a "process TOPIC" span for each delivery, linked to the span that sent the message. Single-message
// handlers receive the span in their context, and each step gets a "step NAME" child span. A Tracer is safe for
// concurrent use.
//
// The dedup.outcome attribute records how the delivery ended. A skipped or deferred duplicate is not an error, nor is a
// handler that a pause has held back. Only an error's class is recorded, never its message.
type Tracer struct {
	tracer trace.Tracer
	common []trace.SpanStartOption
}

var (
	_ dedup.RunObserver  = (*Tracer)(nil)
	_ dedup.StepObserver = (*Tracer)(nil)
)

// NewTracer returns a tracer for a consumer group. system is "rocketmq" or "kafka".
func NewTracer(p trace.TracerProvider, system, group string) (*Tracer, error) {
	if p == nil || system == "" || group == "" {
		return nil, errors.New("otelmetrics: a TracerProvider, a system and a consumer group are required")
	}
	return &Tracer{p.Tracer(scope), []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(
			attribute.String("messaging.system", system), attribute.String("messaging.consumer.group.name", group),
			attribute.String("messaging.operation.name", "process"), attribute.String("messaging.operation.type", "process")),
	}}, nil
}

// running is the context key for the span of a running handler. It includes the business key, because a handler may
// process other messages with the same context, and their spans must stay apart.
type running struct {
	tracer *Tracer
	key    store.Key
}

// ObserveRun starts a delivery's span just before its handler runs.
func (t *Tracer) ObserveRun(ctx context.Context, e dedup.Event) context.Context {
	ctx, span := t.start(ctx, &e, time.Now())
	return context.WithValue(ctx, running{t, e.Key}, span)
}

// Observe ends a delivery's span. If no handler ran, it creates the span first.
func (t *Tracer) Observe(ctx context.Context, e dedup.Event) {
	span, started := ctx.Value(running{t, e.Key}).(trace.Span)
	if !started || errors.Is(e.Err, dedup.ErrNested) {
		_, span = t.start(ctx, &e, time.Now().Add(-e.WaitTime-e.ClaimTime-e.RunTime-e.SettleTime))
	}
	defer span.End()
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(attribute.String("dedup.outcome", e.Outcome.String()),
		attribute.Bool("dedup.duplicate_prevented", e.Prevented))
	if e.Attempt > 0 {
		span.SetAttributes(attribute.Int("dedup.attempt", e.Attempt))
	}
	if e.Conflict {
		span.SetAttributes(attribute.Bool("dedup.conflict", true))
	}
	waits := e.Outcome == dedup.Deferred && errors.Is(e.Err, dedup.ErrBusy) && !errors.Is(e.Err, dedup.ErrExhausted)
	if !e.Outcome.Finished() && !waits && !errors.Is(e.Err, retry.ErrPaused) {
		setError(span, e.Err)
	}
}

// ObserveStep starts a span for a step. Its dedup.step.ran attribute is false if the saved result was used.
func (t *Tracer) ObserveStep(ctx context.Context, name string) (context.Context, func(ran bool, err error)) {
	ctx, span := t.tracer.Start(ctx, "step "+name)
	return ctx, func(ran bool, err error) {
		span.SetAttributes(attribute.Bool("dedup.step.ran", ran))
		if err != nil {
			setError(span, err)
		}
		span.End()
	}
}

func setError(span trace.Span, err error) {
	class := dedup.ClassOf(err)
	span.SetAttributes(attribute.String("error.type", class))
	span.SetStatus(codes.Error, class)
}

func (t *Tracer) start(ctx context.Context, e *dedup.Event, at time.Time) (context.Context, trace.Span) {
	sender := propagation.TraceContext{}.Extract(context.Background(), carrier{get: e.Property})
	return t.tracer.Start(ctx, "process "+e.Key.Topic, append(slices.Clip(t.common),
		trace.WithTimestamp(at), trace.WithLinks(trace.LinkFromContext(sender)),
		trace.WithAttributes(attribute.String("messaging.destination.name", e.Key.Topic)))...)
}

// carrier adapts the properties of a message to OpenTelemetry's TextMapCarrier.
type carrier struct {
	get func(string) string
	set func(name, value string)
}

func (c carrier) Get(name string) string { return c.get(name) }
func (c carrier) Set(name, value string) { c.set(name, value) }
func (carrier) Keys() []string           { return nil } // the W3C propagator never calls Keys

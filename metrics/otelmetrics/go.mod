module github.com/rocketmq-dedup/rocketmq-dedup-go/metrics/otelmetrics

go 1.24

require (
	github.com/rocketmq-dedup/rocketmq-dedup-go v0.1.0
	go.opentelemetry.io/otel v1.21.0
	go.opentelemetry.io/otel/metric v1.21.0
	go.opentelemetry.io/otel/sdk v1.21.0
	go.opentelemetry.io/otel/sdk/metric v1.21.0
	go.opentelemetry.io/otel/trace v1.21.0
)

require (
	github.com/go-logr/logr v1.3.0 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
	golang.org/x/sys v0.22.0 // indirect
)

package store

// Gauge is a metric that describes the current state of a consumer component.
type Gauge struct {
	Name  string // as in metrics, such as "filter_fill_ratio"; names ending in "_total" are counters
	Help  string // one sentence
	Value float64
	Topic string // set only for a gauge that a listener reports for each topic, such as "paused"
}

// Gauger is a component that reports gauges: a guard, a layered store, a filter, a sweeper or a reconciler.
type Gauger interface {
	// Gauges returns the current values. Those without a Topic always have the same names. It does no I/O and is safe
	// for concurrent use.
	Gauges() []Gauge
}

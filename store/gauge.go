package store

// Gauge is a number that tells operators how a part of a consumer is doing.
type Gauge struct {
	Name  string // as in metrics, such as "filter_fill_ratio"; one that ends in "_total" only grows
	Help  string // one sentence
	Value float64
}

// Gauger is a part of a consumer that has gauges: a guard, a layered store, a filter, a sweeper or a reconciler.
type Gauger interface {
	// Gauges returns the current numbers, always with the same names. It does no I/O and is safe for concurrent use.
	Gauges() []Gauge
}

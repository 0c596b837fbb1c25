package store

// Gauge is a number that tells operators how a part of a consumer is doing.
type Gauge struct {
	Name  string // as in metrics, such as "filter_fill_ratio"; one that ends in "_total" only grows
	Help  string // one sentence
	Value float64
}

// Package usage defines the gauges that all kinds of filters have.
package usage

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// Usage tells how full a filter is. The zero value describes a filter that is not in use.
type Usage struct {
	Keys  uint64
	Bytes uint64
	Fill  float64 // Keys divided by the number that the filter was made for
}

// Gauges returns u for metrics and tools.
func (u Usage) Gauges() []store.Gauge {
	return []store.Gauge{
		{Name: "filter_keys", Help: "Keys in the filter.", Value: float64(u.Keys)},
		{Name: "filter_bytes", Help: "Memory of the filter; 0 if it is not in use.", Value: float64(u.Bytes)},
		{Name: "filter_fill_ratio", Help: "Keys in the filter, as a share of those it was made for.", Value: u.Fill},
	}
}

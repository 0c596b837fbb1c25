package layeredstore

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// Gauges returns the counts of the cache, with the gauges of the filter and the index.
func (s *Store) Gauges() []store.Gauge {
	asked := float64(s.cache.asked.Load())
	known := float64(s.cache.known.Load())
	failures := float64(s.cache.failures.Load())
	all := []store.Gauge{
		{Name: "recent_asked_total", Help: "Keys that the layer in front was asked about.", Value: asked},
		{Name: "recent_known_total", Help: "Duplicates that never reached the database.", Value: known},
		{Name: "recent_failures_total", Help: "Keys that the layer in front did not answer.", Value: failures},
	}
	if g, ok := s.filter.(store.Gauger); ok {
		all = append(all, g.Gauges()...)
	}
	if g, ok := store.As[store.Gauger](s.index); ok {
		all = append(all, g.Gauges()...)
	}
	return all
}

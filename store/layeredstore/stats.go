package layeredstore

import "github.com/rocketmq-dedup/rocketmq-dedup-go/store"

// Stats count keys since the Store was made.
type Stats struct {
	Asked       uint64 // keys that were looked up in the cache
	Known       uint64 // of Asked: the cache knew that they are done, so the index was not asked
	Failures    uint64 // of Asked: the cache gave no answer within 0.1 seconds, or an error
	Read        uint64 // Transact read the index first, because they may have been done
	FalseAlarms uint64 // of Read: they were not done, although Options.Filter had seen them
}

// Stats returns the numbers of this moment. It is cheap.
func (s *Store) Stats() Stats {
	return Stats{
		Asked: s.cache.asked.Load(), Known: s.cache.known.Load(), Failures: s.cache.failures.Load(),
		Read: s.readFirst.Load(), FalseAlarms: s.falseAlarms.Load(),
	}
}

// Gauges returns the numbers of Stats for metrics and tools, with the gauges of the filter and the index.
func (s *Store) Gauges() []store.Gauge {
	n := s.Stats()
	all := []store.Gauge{
		{Name: "recent_asked_total", Help: "Keys that the layer in front was asked about.", Value: float64(n.Asked)},
		{Name: "recent_known_total", Help: "Duplicates that never reached the database.", Value: float64(n.Known)},
		{Name: "recent_failures_total", Help: "Keys that the layer in front did not answer.", Value: float64(n.Failures)},
	}
	if g, ok := s.filter.(store.Gauger); ok {
		all = append(all, g.Gauges()...)
	}
	if g, ok := store.As[store.Gauger](s.index); ok {
		all = append(all, g.Gauges()...)
	}
	return all
}

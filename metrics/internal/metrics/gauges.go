package metrics

import (
	"errors"
	"slices"
	"sync"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Declared returns the gauges that an adapter must register for a listener or guard, even if it has no topic yet. A
// name may occur more than once. Only a gauge's Name and Help matter, and whether it has a Topic.
func Declared(of store.Gauger) []store.Gauge {
	return append(contract.PauseGauges(otherTopics, false, false), of.Gauges()...)
}

// Gauges returns the gauges of a listener or guard, with the topic labels of the table's counters. If topics share a
// label, the highest value wins. Every topic of the table has the gauges of a pause, because a listener that does not
// know its subscriptions reports them only during one.
func (t *Table[T]) Gauges(of store.Gauger) (all []store.Gauge) {
	gauges := slices.Clone(of.Gauges())
	for topic := range *t.rows.Load() {
		if topic != "" { // A message that cannot be decoded may have no topic.
			gauges = append(gauges, contract.PauseGauges(topic, false, false)...)
		}
	}
	index := map[[2]string]int{}
	for _, g := range gauges {
		if g.Topic != "" {
			g.Topic = t.add(g.Topic).topic
		}
		series := [2]string{g.Name, g.Topic}
		if i, found := index[series]; found {
			all[i].Value = max(all[i].Value, g.Value)
			continue
		}
		index[series] = len(all)
		all = append(all, g)
	}
	return all
}

// Source is the listener or guard whose gauges an adapter exports. The zero value has none. It is safe for concurrent
// use.
type Source struct {
	mu         sync.Mutex // guards the fields below
	current    store.Gauger
	unregister func()
}

// Replace unregisters the gauges of the current source, and calls register for those of the next. It returns an error
// unless the current source has stopped, because its alerts would silently end.
func (s *Source) Replace(next store.Gauger, register func() (unregister func(), _ error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		if !slices.Contains(s.current.Gauges(), contract.StoppedGauge(true)) {
			return errors.New("the observer already exports a listener or guard that has not stopped: close that " +
				"listener first, or give each one its own observer and labels")
		}
		s.unregister()
		s.current = nil
	}
	unregister, err := register()
	if err != nil {
		return err
	}
	s.current = next
	s.unregister = unregister
	return nil
}

// Package notice lets a listener log a text once for each topic. Use this when a warning would otherwise
// be repeated for every message.
package notice

import "sync"

// limit bounds the memory of a [Set], because the names of topics come from outside.
const limit = 1000

// Set remembers what was logged. The zero value is ready, and it is safe for concurrent use.
type Set struct {
	said sync.Map // of entry
	mu   sync.Mutex
	n    int // guarded by mu
}

type entry struct{ text, topic string }

// First reports whether text is new for this topic. After 1000 new ones it always returns false.
func (s *Set) First(text, topic string) bool {
	e := entry{text, topic}
	if _, known := s.said.Load(e); known {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.n >= limit {
		return false
	}
	_, known := s.said.LoadOrStore(e, true)
	if !known {
		s.n++
	}
	return !known
}

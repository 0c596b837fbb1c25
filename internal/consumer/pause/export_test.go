package pause

import (
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
)

// TimeToWait is one step of Wait.
func (s *Topics) TimeToWait(m Message) (time.Duration, <-chan struct{}) { return s.timeToWait(m) }

// Obey takes the place of reading the store.
func (s *Topics) Obey(p status.Pause) { s.obey(p) }

// RememberedKeys returns how many failing keys a topic remembers.
func (s *Topics) RememberedKeys(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.topic(name).keys.byHash)
}

package filter

import (
	"time"
)

// Hurry has Run look more often than options allow.
func (m *Manager) Hurry(every time.Duration) { m.options.Every = every }

// Stats returns the numbers behind the gauges.
func (m *Manager) Stats() stats { return m.currentStats() }

package filter

import (
	"time"
)

// Hurry has Run look more often than options allow.
func (m *Manager) Hurry(every time.Duration) { m.options.Every = every }

package filter

import (
	"time"
)

// Hurry has Run look more often than options allow.
func (k *Manager) Hurry(every time.Duration) { k.options.Every = every }

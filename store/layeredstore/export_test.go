package layeredstore

import "time"

// Hurry has Forget wait for d only, and recent be told within d or never.
func (s *Store) Hurry(d time.Duration) { s.cache.writeDelay = d }

package mysqlstore

import "time"

// lockWait is how long a batch of claims waits for locked rows with the recommended
// innodb_lock_wait_timeout of one second: once as a batch, and once more for each claim alone.
const lockWait = 2 * time.Second

// LockTimeout returns how long a claim can wait for a locked row before it answers that the key is busy.
// The listeners choose their default timeouts above it.
func (s *Store) LockTimeout() time.Duration { return lockWait }

// LockTimeout is [Store.LockTimeout].
func (s *Sharded) LockTimeout() time.Duration { return lockWait }

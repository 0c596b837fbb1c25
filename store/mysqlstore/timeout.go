package mysqlstore

import "time"

// lockWait is the longest that a claim waits for a locked row with the recommended innodb_lock_wait_timeout of one
// second: once in a multi-row statement, and once more when it is retried alone.
const lockWait = 2 * time.Second

// LockTimeout returns how long a claim can wait for a locked row before it answers that the key is busy.
// The listeners choose their default timeouts above it.
func (s *Store) LockTimeout() time.Duration { return lockWait }

// LockTimeout is [Store.LockTimeout].
func (s *Sharded) LockTimeout() time.Duration { return lockWait }

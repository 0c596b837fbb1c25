package store

import (
	"context"
	"time"
)

// As finds one of the optional interfaces of s, which the package comment lists. If s itself lacks the interface
// and is a [Wrapper], As looks into the store that s wraps. The outermost store that has the interface wins.
//
// Use a type assertion for [Transactor] and [Instant], which must not bypass a wrapper: a transaction claims a key,
// and a wrapper can block although the store inside never does.
func As[T any](s Store) (ability T, ok bool) {
	for s != nil {
		ability, ok = s.(T)
		if ok {
			return ability, true
		}
		wrapper, wraps := s.(Wrapper)
		if !wraps {
			break
		}
		s = wrapper.Unwrap()
	}
	return ability, false
}

// Wrapper is a store that passes calls on to another store.
type Wrapper interface {
	// Unwrap returns the store inside, so that [As] finds its optional interfaces.
	Unwrap() Store
}

// Checker is a store that can test its server. A listener's Run calls it before it consumes.
type Checker interface {
	// Check returns an error if the server cannot be reached, or is set up in a way that the store cannot rely on.
	Check(ctx context.Context) error
}

// Instant is a store that never blocks and is never down, so that callers can skip deadlines and retries.
type Instant interface {
	// Instant does nothing; it only marks the store.
	Instant()
}

// LockWaiter is a store whose claims can wait for a lock. The listeners choose their default timeouts above that wait.
type LockWaiter interface {
	// LockTimeout returns how long a claim can wait before it answers that the key is busy.
	LockTimeout() time.Duration
}

// JavaSharer is a store that can keep its records in the format of the Java library RocketMQDedupListener.
type JavaSharer interface {
	// SharesWithJava reports whether the store uses that format. The answer never changes.
	SharesWithJava() bool
}

// SharesWithJava reports whether s, or a store that it wraps, keeps its records in the Java library's format.
func SharesWithJava(s Store) bool {
	sharer, ok := As[JavaSharer](s)
	return ok && sharer.SharesWithJava()
}

// Compactor is a store that can replace done records by digests, which [Inspector.Scan] cannot list.
type Compactor interface {
	// HasCompactRecords reports whether Scan may omit done keys.
	HasCompactRecords(ctx context.Context) (bool, error)
}

// Cache describes the cache of done keys that a consumer asks before its database.
type Cache struct {
	Retention time.Duration `json:"retention"`        // how long the cache remembers a key
	Memory    string        `json:"memory,omitempty"` // the ID of an in-memory cache; "" for Redis
}

// Shared reports whether there is a cache that other processes can reach.
func (c Cache) Shared() bool { return c.Retention > 0 && c.Memory == "" }

// Cacher is a store whose consumers have a cache in front of the database. The cache may be in the memory of other
// processes; a store that can reach it is also [Layered].
type Cacher interface {
	// The method Unwrap returns the database without the cache.
	Wrapper
	// Cache describes the cache for tools, which must clear it when they let a done key run again.
	Cache() Cache
}

// Layered is a store that can read and change its cache without touching the database.
type Layered interface {
	// Cached reports whether the cache calls k done.
	Cached(ctx context.Context, k Key) (bool, error)
	// Evict removes k from the cache. It returns [ErrNoRecord] if the cache did not know k.
	Evict(ctx context.Context, k Key) error
	// CachedMetadata returns the cache as a Monitor, or nil if it is none, and how long the cache remembers a key.
	CachedMetadata() (Monitor, time.Duration)
}

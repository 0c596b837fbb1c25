package store

import "context"

// As finds one of the optional interfaces of s, which the package comment lists. If s itself lacks the interface
// and is a [Wrapper], As looks into the store that s wraps. The outermost store that has the interface wins.
//
// Use a type assertion to call Transact or TransactBatch of a [Transactor]. They claim keys, so they must not bypass a
// wrapper.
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

// Wrapper is a store that passes calls on to another store. Give every wrapper this method: without it, a wrapper is
// refused at start if the [Traits] show that it hides an optional interface.
type Wrapper interface {
	// Unwrap returns the store inside, so that [As] finds its optional interfaces.
	Unwrap() Store
}

// Layered is a store that can read and change its cache without touching the database.
type Layered interface {
	// Cached reports whether the cache calls k done.
	Cached(ctx context.Context, k Key) (bool, error)
	// Evict removes k from the cache. It returns [ErrNoRecord] if the cache did not know k.
	Evict(ctx context.Context, k Key) error
	// CachedMetadata returns the cache as a Monitor, or nil if the store has only a filter.
	CachedMetadata() Monitor
}

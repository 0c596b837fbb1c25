package ops

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/status"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/tool/catalog"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Cached describes what the consumers' cache holds for a key that is not done; see package layeredstore. It is "" if
// there is no cache or the key is not cached.
type Cached string

// Possible values of Cached.
const (
	CachedDone        Cached = "done"        // a change was interrupted, and the key is still cached as done
	CachedUnreachable Cached = "unreachable" // the cache is not responding
	CachedInMemory    Cached = "memory"      // the key was forgotten, but running consumers may remember it
)

// NextDelivery is like [Status.NextDelivery], but for a cached key. It returns nil if c is empty.
func (c Cached) NextDelivery() *catalog.Code {
	return map[Cached]*catalog.Code{
		CachedDone:        catalog.SkippedByCache,
		CachedUnreachable: catalog.MaybeSkippedByCache,
		CachedInMemory:    catalog.MaybeSkippedByMemory,
	}[c]
}

// caches reads and clears the cache in front of a store, and keeps track of the caches that it cannot reach.
type caches struct {
	store store.Store
}

// database returns the store without its cache.
func (cs caches) database() store.Store { return contract.WithoutLayers(cs.store) }

// cacheTimeout limits one lookup in the cache.
const cacheTimeout = 3 * time.Second

// ask looks a key up in the cache of a layered store. It returns "" if the store has no cache.
func (cs caches) ask(ctx context.Context, k store.Key) (Cached, error) {
	l, ok := store.As[store.Layered](cs.store)
	if !ok {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, cacheTimeout)
	defer cancel()
	switch done, err := l.Cached(ctx, k); {
	case err != nil:
		return CachedUnreachable, err
	case done:
		return CachedDone, nil
	}
	return "", nil
}

// evict removes a key from the cache. It returns store.ErrNoRecord if there is no cache or the key was not in it.
func (cs caches) evict(ctx context.Context, e Entry) error {
	l, ok := store.As[store.Layered](cs.store)
	if !ok || e.Status == Dead { // a dead key cannot be cached as done
		return store.ErrNoRecord
	}
	err := l.Evict(ctx, e.Key)
	if failed, ok := errors.AsType[*store.Error](err); ok { // drop the advice that is meant for callers of Forget
		return catalog.Detail.With(catalog.CacheDown, cmp.Or(errors.Unwrap(failed.Err), err))
	}
	return err
}

// foreignCaches describes the consumers' caches of done keys that this Admin cannot clear.
type foreignCaches struct {
	shared    bool          // the consumers use a Redis cache that this Admin is not configured with
	memories  []string      // the IDs of the consumers' in-memory caches
	retention time.Duration // the longest retention of the in-memory caches
}

// anyMemory is saved instead of a list of cache IDs. It means that any in-memory cache may still hold the key.
const anyMemory = "*"

// foreign finds, in the consumers' status reports, the caches of done keys that this Admin cannot clear.
func (cs caches) foreign(nodes map[string]*status.Process, application string) (f foreignCaches) {
	own := cs.store.Traits().Cache
	var reported, alive, sharedNow, sharedLately bool
	for _, r := range nodes {
		if r.Application != application {
			continue
		}
		reported = true
		alive = alive || r.Alive()
		switch c := r.Cache; {
		case c.Shared():
			sharedNow = sharedNow || r.Alive()
			sharedLately = sharedLately || r.Age < c.Retention
		case c.Memory != "" && c.Memory != own.Memory && r.Alive():
			f.memories = append(f.memories, c.Memory)
			f.retention = max(f.retention, c.Retention)
		}
	}
	f.shared = !own.Shared() && (sharedNow || (!alive && sharedLately))
	if _, clears := store.As[store.Layered](cs.store); own.Memory != "" && !clears && !reported {
		f.memories = []string{anyMemory}
		f.retention = own.Retention
	}
	return f
}

// rejection returns an error if a forget or replay would have no effect, because the consumers would still skip the
// key through a cache that this Admin cannot clear.
func (f foreignCaches) rejection(action Action, e Entry) error {
	switch {
	case action != Forget && action != Replay:
		return nil
	case e.Cached == CachedInMemory && (action == Replay || e.Status == Absent):
		return catalog.StillCached
	case e.Status == Done && f.shared:
		return catalog.LacksLayer
	case e.Status == Done && action == Replay && len(f.memories) > 0:
		return catalog.InMemoryCache
	}
	return nil
}

// saveMemoryCaches saves, before a done key is forgotten, which in-memory caches may still hold the key. Later
// commands use that list to warn that the key may still be skipped.
func (cs caches) saveMemoryCaches(ctx context.Context, k store.Key, f foreignCaches) error {
	text := strings.Join(f.memories, " ")
	if len(text) > settings.MaxMetadata {
		text = anyMemory
	}
	saved := store.Metadata{
		Group: status.KeyGroup(k), Name: status.MetaMemoryCaches, Text: text, Retention: f.retention + cacheTimeout,
	}
	if err := cs.store.PutMetadata(ctx, []store.Metadata{saved}); err != nil {
		return catalog.Unchanged.With(err)
	}
	return nil
}

// anyCacheAlive reports whether one of the in-memory caches in a saved list may belong to a running consumer.
func anyCacheAlive(saved string, nodes map[string]*status.Process) bool {
	memories := strings.Fields(saved)
	for _, r := range nodes {
		if r.Alive() && slices.Contains(memories, r.Cache.Memory) {
			return true
		}
	}
	return saved == anyMemory
}

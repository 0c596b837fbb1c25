package layeredstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/sleep"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
)

const (
	lookUpTimeout = 100 * time.Millisecond // limits one lookup in the cache
	minBypass     = 10 * time.Millisecond  // how long the cache is bypassed after a failure; doubles each time
	maxBypass     = time.Second            // the longest that the cache is bypassed

	maxWriteDelay = time.Second           // a done key reaches the cache within this time, or never
	maxRounding   = time.Second           // a cache may round an expiry up by this much, as compact Redis records do
	writeLinger   = 10 * time.Millisecond // how long writes to the cache are collected into one batch
	maxQueued     = 4096                  // further writes are dropped while this many are queued
)

// cache wraps the store that caches done keys. It bypasses that store after failures, and writes to it in batches.
type cache struct {
	layer      cacheLayer
	index      store.Inspector
	instant    bool // the layer is in memory
	retention  time.Duration
	writeDelay time.Duration // maxWriteDelay, except in tests
	sampler    sampler
	loss       suspectedLoss

	start       time.Time    // the origin of bypassUntil, which has to be a number to be atomic
	bypassUntil atomic.Int64 // nanoseconds after start until which the cache is bypassed
	bypasses    atomic.Int64 // how often the cache was bypassed since its last response

	asked, known, failures atomic.Uint64 // for Gauges

	background batcher.Tasks
	mu         sync.Mutex // guards the fields below
	queued     []doneKey
	flushing   bool // a goroutine is writing the queued keys
}

// cacheLayer has the methods of [store.Store] that a cache needs.
type cacheLayer interface {
	LookUp(ctx context.Context, queries []store.DoneQuery)
	Settle(ctx context.Context, settlements []store.Settlement)
	Forget(ctx context.Context, k store.Key) error
}

// doneKey is a key that the database has recorded as done and that is yet to be written to the cache.
type doneKey struct {
	key     store.Key
	owner   store.Owner
	since   time.Time // when the index recorded the key, or earlier
	expires time.Time // when the index's record expires, or earlier; zero if not known yet

	fingerprint store.Fingerprint // of the index's record; not known yet if expires is zero
}

// doneWithUnknownExpiry returns a doneKey whose expiry and fingerprint are yet to be read from the index.
func doneWithUnknownExpiry(k store.Key, t store.Owner) doneKey { return doneKey{key: k, owner: t} }

// newCache returns a cache in the given store. If layer is nil, the cache remembers nothing.
func newCache(layer store.Store, index store.Inspector, retention time.Duration) *cache {
	r := &cache{
		layer: noCache{}, index: index, instant: true, sampler: sampler{minHitRatio: cacheHitRatio},
		retention: retention, writeDelay: maxWriteDelay, start: time.Now(),
	}
	if layer != nil {
		r.layer = layer
		r.instant = contract.IsInstant(layer)
	}
	return r
}

// cacheKey returns the form of k that the cache stores: long fields are hashed, as in the database, and the
// application gets a suffix, so that it never collides with the records of a consumer that uses the same Redis.
func cacheKey(k store.Key) store.Key {
	k = k.Bounded()
	k.Application += "#recent"
	return k
}

// lookUp queries the cache for done keys, and returns how many it found. A key whose lookup fails counts as
// not done.
func (r *cache) lookUp(ctx context.Context, queries []store.DoneQuery) (done int) {
	if len(queries) == 0 || r.bypassed() {
		return 0
	}
	asked := ctx
	if !r.instant {
		var cancel context.CancelFunc
		asked, cancel = context.WithTimeout(ctx, lookUpTimeout)
		defer cancel()
	}
	named := make([]store.DoneQuery, len(queries))
	for i := range queries {
		named[i].Key = cacheKey(queries[i].Key)
	}
	r.layer.LookUp(asked, named)
	failures := 0
	for i := range named {
		q := &queries[i]
		if named[i].Err != nil {
			if ctx.Err() == nil {
				failures++
			}
			continue
		}
		q.ExpiresIn = named[i].ExpiresIn
		q.Fingerprint = named[i].Fingerprint
		if q.ExpiresIn > 0 {
			done++
		}
		r.sampler.count(&q.Key, q.ExpiresIn > 0)
	}
	r.asked.Add(uint64(len(queries)))
	r.known.Add(uint64(done))
	switch {
	case failures > 0:
		r.failures.Add(uint64(failures))
		r.backOff()
	case r.bypasses.Load() != 0:
		r.bypasses.Store(0)
	}
	return done
}

func (r *cache) bypassed() bool { return int64(time.Since(r.start)) < r.bypassUntil.Load() }

// backOff bypasses the cache for a while after a failure. The first bypass is short, so that one slow response costs
// little.
func (r *cache) backOff() {
	until := r.bypassUntil.Load()
	if now := int64(time.Since(r.start)); now >= until { // otherwise another failure has started a bypass already
		delay := retry.Backoff(int(r.bypasses.Load()), minBypass, maxBypass)
		if r.bypassUntil.CompareAndSwap(until, now+int64(delay)) {
			r.bypasses.Add(1)
		}
	}
}

// add writes a done key to the cache: immediately if the cache is in memory, otherwise in the background. It never
// blocks.
func (r *cache) add(n doneKey) {
	if !r.sampler.shouldLookUp(&n.key) {
		return
	}
	if r.instant && !n.expires.IsZero() {
		r.write([]doneKey{n})
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queued) >= maxQueued {
		return
	}
	r.queued = append(r.queued, n)
	if !r.flushing {
		r.flushing = true
		r.background.Go(r.flushLoop)
	}
}

// flushLoop writes the queued keys to the cache in batches, until the queue is empty.
func (r *cache) flushLoop() {
	for {
		time.Sleep(writeLinger)
		r.mu.Lock()
		all := r.queued
		r.queued = nil
		r.flushing = len(all) > 0
		r.mu.Unlock()
		if len(all) == 0 {
			return
		}
		r.fillFromIndex(all)
		r.write(all)
	}
}

// fillFromIndex queries the database for the expiry and the fingerprint of each key, where they are not known yet.
func (r *cache) fillFromIndex(all []doneKey) {
	var queries []store.DoneQuery
	for _, n := range all {
		if n.expires.IsZero() {
			queries = append(queries, store.DoneQuery{Key: n.key})
		}
	}
	if len(queries) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.writeDelay/4)
	defer cancel()
	start := time.Now()
	r.index.LookUp(ctx, queries)
	for i := range all {
		if n := &all[i]; n.expires.IsZero() {
			n.since = start
			n.expires = start.Add(queries[0].ExpiresIn) // 0 after an error: the key is not cached
			n.fingerprint = queries[0].Fingerprint
			queries = queries[1:]
		}
	}
}

// write stores done keys in the cache, except those that were queued too long ago or expire soon. It ignores errors,
// because a key that is missing from the cache only costs a database query.
func (r *cache) write(all []doneKey) {
	settlements := make([]store.Settlement, 0, len(all))
	sending := r.writeDelay / 4
	for _, n := range all {
		// Use half of the record's remaining time, so that even a delayed or rounded entry expires before the record.
		left := time.Until(n.expires)
		retention := min(r.retention, left/2, left-sending-maxRounding)
		if time.Since(n.since) < r.writeDelay-sending && retention >= r.writeDelay {
			settlements = append(settlements, store.Settlement{
				Key: cacheKey(n.key), Owner: n.owner, End: store.Complete, Retention: retention,
				Fingerprint: n.fingerprint,
			})
		}
	}
	if len(settlements) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), sending)
	defer cancel()
	r.layer.Settle(ctx, settlements)
}

// forget removes a key from the cache. It first waits until no process can still have a write of that key in flight.
func (r *cache) forget(ctx context.Context, k store.Key) error {
	if !sleep.For(ctx, r.writeDelay) {
		return ctx.Err()
	}
	return r.layer.Forget(ctx, cacheKey(k))
}

// noCache stands in for the cache when the Store has only a Bloom filter. It remembers nothing.
type noCache struct{}

func (noCache) Settle(context.Context, []store.Settlement) {}

func (noCache) LookUp(_ context.Context, queries []store.DoneQuery) {
	for i := range queries {
		queries[i] = store.DoneQuery{Key: queries[i].Key}
	}
}

func (noCache) Forget(context.Context, store.Key) error { return store.ErrNoRecord }

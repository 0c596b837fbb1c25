// Package redisfilter stores a filter of known keys in Redis, shared by all consumers. Use it when multiple processes
// share millions of records: each filter.Manager would have to read them all from the database, and would be slow to
// pick up keys from the other processes.
//
// Create a [Filter] with [New], call [Filter.Run], and pass it to layeredstore as Options.Filter. Unlike a Manager, it
// needs a Redis request for each new key.
package redisfilter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/internal/usage"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/batcher"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

const (
	parts         = 64 // a filter is split into this many strings, because one large one would block Redis
	bitsPerKey    = 8  // a key sets one bit in each 64-bit word of its block
	blockBits     = 512
	pollInterval  = 300 * time.Millisecond // how often Run reads the shared state
	stateLifetime = time.Second            // how long Seen trusts the state that was read last
	seenTimeout   = 100 * time.Millisecond // how long Seen may take
)

// Options configures a [Filter]. The zero value uses the defaults.
type Options struct {
	Rate     float64      // false positive rate: fraction of new keys mistaken for known ones; default 0.001
	MaxBytes uint64       // maximum filter size; default 256 MiB. Two filters exist during a rebuild
	Logger   *slog.Logger // defaults to slog.Default()
}

// Filter is a Bloom filter in Redis. All processes that use the same name share it; one process at a time maintains it.
// Its methods are safe for concurrent use.
//
// A wrong result only costs an extra query: layeredstore never skips a message because of it.
type Filter struct {
	client  redis.UniversalClient
	index   store.Store
	name    string
	keys    uint64 // the smallest capacity of a filter, in keys
	options Options
	every   time.Duration // the interval between two rounds of maintenance
	cached  atomic.Pointer[cachedState]
	running atomic.Bool

	obeysDeadlines bool          // the client honors context deadlines
	background     batcher.Tasks // runs Seen's requests if the client ignores deadlines
}

// cachedState is a local copy of the Redis entry that names the Bloom filters in use, and when the copy expires.
type cachedState struct {
	state
	until time.Time
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9_.:/-]{1,64}$`)

// New returns the named filter, sized for the given number of keys. Pass the number of keys that the index typically
// holds; the filter grows if there are more. New does no I/O. The error lists all invalid arguments.
func New(client redis.UniversalClient, name string, index store.Store, keys uint64, o Options) (*Filter, error) {
	o.Rate = cmp.Or(o.Rate, bloom.DefaultRate)
	o.MaxBytes = cmp.Or(o.MaxBytes, bloom.DefaultMaxBytes)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	var errs []error
	if client == nil || index == nil {
		errs = append(errs, errors.New("the client and the index must not be nil"))
	}
	if !namePattern.MatchString(name) {
		errs = append(errs, fmt.Errorf("the name is %q: must be 1 to 64 letters, digits and _ . : / -", name))
	}
	bytes, err := filter.Plan(keys, o.Rate)
	errs = append(errs, err)
	if bytes > o.MaxBytes {
		errs = append(errs, bloom.TooLarge(keys, bytes, o.MaxBytes))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("redisfilter: %w: %w", store.ErrInvalid, err)
	}
	return &Filter{
		client: client, index: index, name: name, keys: keys, options: o, every: time.Minute,
		obeysDeadlines: obeysDeadlines(client),
	}, nil
}

// Seen adds a key, and reports whether it may have been added before. It takes at most 100ms. If Redis is not
// responding, or [Filter.Run] has not built the first filter yet, Seen returns false and might not add the key.
func (f *Filter) Seen(k store.Key) bool { return f.SeenAll([]store.Key{k})[0] }

// SeenAll is like [Filter.Seen] for a batch of keys. It takes one round trip and returns one result per key.
func (f *Filter) SeenAll(keys []store.Key) []bool {
	v := f.cached.Load()
	if v == nil || time.Now().After(v.until) {
		return make([]bool, len(keys))
	}
	ctx, cancel := context.WithTimeout(context.Background(), seenTimeout)
	defer cancel()
	own := slices.Clone(keys) // A call in the background can outlive this one.
	var seen []bool
	ask := func() { seen, _ = f.testAndAdd(ctx, v.state, own) } // Run logs Redis failures.
	if f.obeysDeadlines {
		ask()
	} else if err := f.background.Await(ctx, ask); err != nil {
		return make([]bool, len(keys))
	}
	return seen
}

// obeysDeadlines reports whether the client honors context deadlines. By default it does not.
func obeysDeadlines(client redis.UniversalClient) bool {
	switch c := client.(type) {
	case *redis.Client:
		return c.Options().ContextTimeoutEnabled && c.Options().ReadTimeout >= 0
	case *redis.ClusterClient:
		return c.Options().ContextTimeoutEnabled && c.Options().ReadTimeout >= 0
	}
	return false
}

// Gauges reports how full the filter was at the last measurement, which is taken about once a minute.
func (f *Filter) Gauges() []store.Gauge {
	var s usage.Usage
	if v := f.cached.Load(); v != nil && v.Now != nil {
		s.Keys = uint64(v.Keys)
		s.Bytes = v.Now.Bytes * parts
		s.Fill = v.Keys / float64(v.Now.Keys)
	}
	return s.Gauges()
}

// testAndAdd adds keys to the current filter and to its replacement, and reports for each whether the current filter
// may have had it before. A key whose command failed counts as new.
func (f *Filter) testAndAdd(ctx context.Context, s state, keys []store.Key) ([]bool, error) {
	var oldBits []*redis.IntSliceCmd
	_, err := f.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		for _, k := range keys {
			hash := bloom.HashKey(k)
			if s.Next != nil {
				f.add(ctx, p, s.Next, hash)
			}
			if s.Now != nil {
				oldBits = append(oldBits, f.add(ctx, p, s.Now, hash))
			}
		}
		return nil
	})
	seen := make([]bool, len(keys))
	for i, old := range oldBits {
		seen[i] = len(old.Val()) == bitsPerKey && !slices.Contains(old.Val(), 0)
	}
	return seen, err
}

// add queues the commands that set a key's bits in one filter. The returned command yields the bits' old values.
func (f *Filter) add(ctx context.Context, p redis.Pipeliner, g *generation, hash uint64) *redis.IntSliceCmd {
	part, at := g.locate(hash)
	args := make([]any, 0, 4*bitsPerKey)
	for _, bit := range at {
		args = append(args, "SET", "u1", bit, 1)
	}
	name := f.partKey(g, part)
	old := p.BitField(ctx, name, args...)
	p.Expire(ctx, name, retention) // BITFIELD recreates a lost string without an expiry
	return old
}

// generation describes one Bloom filter in Redis. Each rebuild creates a new generation.
type generation struct {
	ID    string `json:"id"`
	Keys  uint64 `json:"keys"`  // capacity
	Bytes uint64 `json:"bytes"` // size of each of its strings
}

// locate returns which of a Bloom filter's 64 Redis strings holds a key, and the offsets of the key's bits in it.
// All those bits lie in one small block of the string.
func (g *generation) locate(hash uint64) (part uint64, at [bitsPerKey]uint64) {
	block, _ := bits.Mul64(hash<<6, g.Bytes*8/blockBits)
	chosen := hash * 0x9E3779B97F4A7C15
	for i := range at {
		at[i] = block*blockBits + uint64(i)*blockBits/bitsPerKey + chosen>>58
		chosen <<= 6
	}
	return hash >> 58, at
}

// partKey returns the Redis key of one of the strings that make up a Bloom filter. Its hash tag keeps the string and
// its temporary copy in the same cluster slot.
func (f *Filter) partKey(g *generation, part uint64) string {
	return fmt.Sprintf("dedup-filter:{%s:%d}:%s", f.name, part, g.ID)
}

// Package redisfilter keeps one filter of known keys in Redis for all consumers. Use this when a
// fleet finishes more than some 300,000 new keys a second: each process with a filter.Manager of its
// own would have to read them all from the database.
//
// Make a [Filter] with [New], call [Filter.Run], and pass it to layeredstore as Options.Filter. It
// costs a request to Redis for each new key, where a Manager costs none.
package redisfilter

import (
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
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

const (
	parts    = 64                     // strings of a filter: one of them would block Redis when it is made
	perKey   = 8                      // bits of a key, one in each word of a block
	block    = 512                    // bits
	lookTime = 300 * time.Millisecond // between two looks at the state
	viewTime = time.Second            // how long a consumer goes by a state
	seenTime = 100 * time.Millisecond // how long Seen may take
)

// Index is the store whose done keys are in the filter, such as a Store of mysqlstore.
type Index interface {
	store.Store
	store.Digester
}

// Options tune a [Filter]. The zero value works.
type Options struct {
	Rate     float64      // share of new keys that may be taken for known ones; 0 means bloom.DefaultRate
	MaxBytes uint64       // largest filter; 0 means bloom.DefaultMaxBytes. While one is replaced there are two
	Logger   *slog.Logger // nil means slog.Default()
}

// Filter is a Bloom filter in Redis. All processes that use the same name share it; one of them at
// a time looks after it. Its methods are safe for concurrent use.
//
// A wrong answer costs a statement and nothing else: layeredstore never skips a message because of it.
type Filter struct {
	client  redis.UniversalClient
	index   Index
	name    string
	keys    uint64 // that a filter is made for, at least
	options Options
	every   time.Duration // between two turns
	view    atomic.Pointer[view]
	running atomic.Bool
}

// view is a state, and how long to go by it.
type view struct {
	state
	until time.Time
}

var namePattern = regexp.MustCompile(`^[A-Za-z0-9_.:/-]{1,64}$`)

// New returns the filter of this name for so many keys: as many as the index has at a time. If there
// are more, it grows. It does no I/O. The error lists all mistakes in the arguments.
func New(client redis.UniversalClient, name string, index Index, keys uint64, o Options) (*Filter, error) {
	if o.Rate == 0 {
		o.Rate = bloom.DefaultRate
	}
	if o.MaxBytes == 0 {
		o.MaxBytes = bloom.DefaultMaxBytes
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	var errs []error
	if client == nil || index == nil {
		errs = append(errs, errors.New("the client or the index is nil"))
	}
	if !namePattern.MatchString(name) {
		errs = append(errs, fmt.Errorf("the name is %q, want 1 to 64 of letters, digits and _ . : / -", name))
	}
	bytes, err := filter.Plan(keys, o.Rate)
	if errs = append(errs, err); bytes > o.MaxBytes {
		errs = append(errs, fmt.Errorf("%d keys need %d bytes, and Options.MaxBytes is %d", keys, bytes, o.MaxBytes))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("redisfilter: %w: %w", store.ErrInvalid, err)
	}
	return &Filter{client: client, index: index, name: name, keys: keys, options: o, every: time.Minute}, nil
}

// Seen adds a key, and reports whether it may have been added before. It takes 0.1 seconds at most.
// While Redis does not answer, and before [Filter.Run] has made the first filter, it returns true
// and may not add the key.
func (f *Filter) Seen(k store.Key) bool {
	v := f.view.Load()
	if v == nil || time.Now().After(v.until) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), seenTime)
	defer cancel()
	seen, err := f.seen(ctx, v.state, k)
	return seen || err != nil
}

// Gauges tells metrics and tools how full the filter was at the latest look, about a minute ago.
func (f *Filter) Gauges() []store.Gauge {
	var s filter.ManagerStats
	if v := f.view.Load(); v != nil && v.Now != nil {
		s.Keys, s.Fill = uint64(v.Keys), v.Keys/float64(v.Now.Keys)
	}
	return s.Gauges()
}

// seen adds k to the filters of s.
func (f *Filter) seen(ctx context.Context, s state, k store.Key) (bool, error) {
	number := bloom.HashKey(k)
	var old *redis.IntSliceCmd
	_, err := f.client.Pipelined(ctx, func(p redis.Pipeliner) error {
		if s.Next != nil {
			f.add(ctx, p, s.Next, number)
		}
		if s.Now != nil {
			old = f.add(ctx, p, s.Now, number)
		}
		return nil
	})
	return old == nil || !slices.Contains(old.Val(), 0), err
}

// add sets the bits of a key, and gets those that were there.
func (f *Filter) add(ctx context.Context, p redis.Pipeliner, g *generation, number uint64) *redis.IntSliceCmd {
	part, at := g.find(number)
	args := make([]any, 0, 4*perKey)
	for _, bit := range at {
		args = append(args, "SET", "u1", bit, 1)
	}
	name := f.part(g, part)
	old := p.BitField(ctx, name, args...)
	p.Expire(ctx, name, keep) // if Redis had lost the part, BITFIELD has made it anew
	return old
}

// generation is one filter.
type generation struct {
	ID    string `json:"id"`
	Keys  uint64 `json:"keys"`  // that it is made for
	Bytes uint64 `json:"bytes"` // of each part
}

// find returns the part and the bits of a key. Each choice takes bits of the number that no other does,
// but for the last ones, which the product makes depend on all.
func (g *generation) find(number uint64) (part uint64, at [perKey]uint64) {
	place, _ := bits.Mul64(number<<6, g.Bytes*8/block)
	chosen := number * 0x9E3779B97F4A7C15
	for i := range at {
		at[i] = place*block + uint64(i)*block/perKey + chosen>>58
		chosen <<= 6
	}
	return number >> 58, at
}

// part is the name of one of the strings. All names of a part are in one slot of a cluster.
func (f *Filter) part(g *generation, part uint64) string {
	return fmt.Sprintf("dedup-filter:{%s:%d}:%s", f.name, part, g.ID)
}

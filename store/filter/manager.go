package filter

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sleep"
)

// Manager is a [Bloom] that looks after itself: it reads from the store which keys are done, and makes a
// new filter before the old one is full. Make one with [NewManager], call [Manager.Run], and pass it to
// layeredstore as Options.Filter. Its methods are safe for concurrent use.
//
// It learns which keys other processes have done within ManagerOptions.Every, if all records are kept for
// the same time. Otherwise it may learn some only with the next filter, and until then a duplicate of these
// costs a transaction instead of a read.
type Manager struct {
	index   store.Digester
	least   uint64 // keys that a filter is made for
	options ManagerOptions
	running atomic.Bool
	filters atomic.Pointer[filters]

	// Only Run uses these.
	after   string    // the newest filter has the records of the index up to here
	filled  uint64    // how many these are
	records uint64    // how many the index had when the next filter was made; 0 while there is none
	alarm   uint64    // a filter with so many keys is replaced
	told    time.Time // when the log had the progress last

	mu    sync.Mutex // guards stats
	stats ManagerStats
}

// filters are the one that answers and, while a new one is filled, that one. New keys are added to both.
type filters struct{ now, next *planned }

// planned is a filter for so many keys.
type planned struct {
	*bloom.Filter
	keys uint64
}

// Plan returns how many bytes a filter takes for a number of keys, 1 to 1e12, and a false positive rate, 0.000001
// to below 1. At a rate of 0.01 that is 1.3 bytes a key, at 0.001 2 bytes and at 0.0001 3 bytes. Its errors wrap
// [store.ErrInvalid].
func Plan(keys uint64, rate float64) (bytes uint64, err error) { return bloom.Plan(keys, rate) }

// NewManager returns an empty filter for so many keys: as many as the index has at a time. See [Plan] for its
// memory. If there are more, it grows. The error lists all mistakes in the arguments.
func NewManager(index store.Digester, keys uint64, o ManagerOptions) (*Manager, error) {
	o = o.withDefaults()
	k := &Manager{index: index, least: keys, options: o}
	first, err := k.make(keys)
	if index == nil {
		err = errors.Join(fmt.Errorf("filter: %w: the index is nil, want a store.Digester", store.ErrInvalid), err)
	}
	if err = errors.Join(err, o.validate()); err != nil {
		return nil, err
	}
	k.use(first)
	k.stats = ManagerStats{Planned: keys, Bytes: first.Size()}
	return k, nil
}

func (k *Manager) make(keys uint64) (*planned, error) {
	f, err := bloom.New(keys, k.options.Rate, k.options.MaxBytes)
	return &planned{f, keys}, err
}

// use has f answer from now on.
func (k *Manager) use(f *planned) {
	k.filters.Store(&filters{now: f})
	// A filter that could not become larger is replaced when a fifth of it may be out of date.
	k.alarm = max(f.keys*4/5, k.filled*6/5) + 1
	k.records = 0
}

// Seen adds a key, and reports whether it may have been added before. It never waits.
func (k *Manager) Seen(key store.Key) bool {
	f := k.filters.Load()
	number := bloom.HashKey(key)
	if f.next != nil {
		f.next.Add(number)
	}
	if !f.now.Absent(number) {
		return true
	}
	f.now.Add(number)
	return false
}

// Run fills the filter from the index and looks after it until ctx ends; then it returns nil. If the index
// cannot be read, Run tries again after ManagerOptions.Every. Run returns an error if it is running already.
func (k *Manager) Run(ctx context.Context) error {
	if !k.running.CompareAndSwap(false, true) {
		return errors.New("filter: the manager is running already: call Run only once")
	}
	defer k.running.Store(false)
	for {
		err := k.turn(ctx)
		if ctx.Err() != nil {
			return nil
		}
		k.note(ctx, err)
		if !sleep.For(ctx, k.options.Every) {
			return nil
		}
	}
}

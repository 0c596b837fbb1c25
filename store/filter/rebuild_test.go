package filter_test

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
)

// Callers add keys for as long as it takes to replace the filter several times. Each key is in the index
// a moment after it was added, as when its transaction commits. Only the long tier uses real time, and so measures
// how long a call takes.
func TestReplacingFilterKeepsKeysAndDoesNotBlock(t *testing.T) {
	t.Parallel()
	if tier.Current() == tier.Long {
		replaceWhileCallersAdd(t, 5000)
		return
	}
	synctest.Test(t, func(t *testing.T) { replaceWhileCallersAdd(t, 500) })
}

// replaceWhileCallersAdd starts with a filter sized for the given number of keys.
func replaceWhileCallersAdd(t *testing.T, keys int) {
	const (
		callers      = 4
		replacements = 5
		most         = 50 * time.Millisecond
	)
	const every = 50 * time.Millisecond // a caller may be held up for longer between adding a key and its commit
	x := &table{}
	m, err := filter.NewManager(x, uint64(keys), filter.ManagerOptions{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	m.Hurry(every)
	ctx, cancel := context.WithCancel(t.Context())
	var running, calling sync.WaitGroup
	running.Go(func() {
		if err := m.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	var slowest [replacements]atomic.Int64 // Seen, by how many replacements came before
	var round atomic.Int64
	added := make([]int, callers)
	for c := range callers {
		calling.Go(func() {
			for first := c << 24; ; added[c]++ {
				n := round.Load()
				if n == replacements {
					return
				}
				start := time.Now()
				m.Seen(key(first + added[c]))
				raise(&slowest[n], int64(time.Since(start)))
				x.complete(first+added[c], 1)
				if old := added[c] - keys/5; old >= 0 && !m.Seen(key(first+old)) {
					t.Errorf("key %d of %d is called new", old, added[c])
				}
				// A scan never reaches the end of a table that grows faster than it is read.
				time.Sleep(time.Millisecond)
			}
		})
	}
	for planned := m.Stats().Planned; round.Load() < replacements; time.Sleep(time.Millisecond) {
		if now := m.Stats().Planned; now != planned {
			planned = now
			round.Add(1)
		}
	}
	calling.Wait()
	time.Sleep(5 * every) // in which the keeper reads the latest keys
	cancel()
	running.Wait()
	for c, n := range added {
		if n := unseen(m, c<<24, n); n != 0 {
			t.Errorf("%d keys of caller %d are called new after %d replacements, want none", n, c, replacements)
		}
	}
	least := time.Hour // a busy machine slows some calls down, but not in every round
	for i := range slowest {
		least = min(least, time.Duration(slowest[i].Load()))
	}
	if tier.Current() == tier.Long {
		t.Logf("figure: %d keys each, the slowest call took %v in the best round", added[0], least)
	} else if least > most {
		t.Errorf("Seen took %v or more in every round, want less than %v", least, most)
	}
}

func TestSeenDoesNotWaitForTheScanOfARebuild(t *testing.T) {
	t.Parallel()
	x := &table{}
	kept(t, x, 1000, filter.ManagerOptions{}, func(t *testing.T, m *filter.Manager) {
		x.complete(0, 10_000)
		synctest.Sleep(time.Minute) // The rebuild starts, and its scan follows a minute later.
		x.set(nil, true)
		before := len(x.asked())
		synctest.Sleep(time.Minute)
		if len(x.asked()) == before {
			t.Fatal("got no scan, want one that hangs")
		}
		start := time.Now()
		if known := m.Seen(key(0)); !known || time.Since(start) > 0 {
			t.Errorf("got %t after %v, want a known key immediately", known, time.Since(start))
		}
	})
}

func raise(most *atomic.Int64, n int64) {
	for old := most.Load(); n > old && !most.CompareAndSwap(old, n); old = most.Load() {
	}
}

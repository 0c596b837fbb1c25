package bitmapfilter_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/gauge"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/bitmapfilter"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter/internal/usage"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func key(id string) store.Key { return store.Key{Application: "billing", Topic: "orders", ID: id} }

func number(n int) store.Key { return key(strconv.Itoa(n)) }

// snowflake returns the key of a generator that produces one ID per millisecond.
func snowflake(n int) store.Key { return key(strconv.FormatInt(1<<60+int64(n)<<22, 10)) }

// newFilter returns a filter, and a function that records a key as done for an hour in the filter's index.
func newFilter(t testing.TB, keys uint64, o filter.ManagerOptions) (*filter.Manager, func(store.Key)) {
	index, errIndex := memstore.New(memstore.Options{})
	m, err := bitmapfilter.New(index, keys, o)
	if err := errors.Join(errIndex, err); err != nil {
		t.Fatal(err)
	}
	return m, func(k store.Key) {
		if _, err := contract.Single(index).Complete(t.Context(), k, store.NewOwner(), time.Hour); err != nil {
			t.Fatal(err)
		}
	}
}

func run(t *testing.T, m *filter.Manager, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := m.Run(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestSimilarKeysAreDistinctAndFilledFromTheStore(t *testing.T) {
	long := strings.Repeat("7", 300)
	keys := []store.Key{
		{Application: "shipping", Topic: "orders", ID: "7"},
		{Application: "billing", Topic: "refunds", ID: "7"},
		{Application: "billing", Topic: "orders", Tag: "paid", ID: "7"},
		{Application: "billing", Topic: "orders", Tag: long, ID: "7"},
	}
	for id := range strings.FieldsSeq("0 -0 00 7 007 -7 --7 +7 7.0 ７ - ~7 order-7 17 000000007 0000000007 1000000007 " +
		"4294967303 9223372036854775807 -9223372036854775808 18446744073709551615 18446744073709551623 " + long) {
		keys = append(keys, key(id))
	}
	synctest.Test(t, func(t *testing.T) {
		first, _ := newFilter(t, 1000, filter.ManagerOptions{})
		restarted, complete := newFilter(t, 1000, filter.ManagerOptions{})
		for _, k := range keys {
			if got := [2]bool{first.Seen(k), first.Seen(k)}; got != [2]bool{false, true} {
				t.Errorf("%v: got %v, want it to be seen the second time only", k, got)
			}
			complete(k)
		}
		run(t, restarted, time.Second)
		for _, k := range keys {
			if !restarted.Seen(k) {
				t.Errorf("%v is in the store, but not in the filter", k)
			}
		}
	})
}

func FuzzNumbersHaveNoFalsePositives(f *testing.F) {
	f.Add("-1000000007", "1000000007")
	numeric := regexp.MustCompile("^-?[0-9]{1,254}$")
	f.Fuzz(func(t *testing.T, a, b string) {
		m, _ := newFilter(t, 1, filter.ManagerOptions{})
		m.Seen(key(a))
		if got := m.Seen(key(b)); numeric.MatchString(b) && got != (a == b) {
			t.Errorf("%q after %q: got %v", b, a, got)
		}
	})
}

// Roaring bitmaps are not safe for concurrent use, and some releases miscount ranges that have gaps.
func TestConcurrentCallersFindEachNumberNewOnce(t *testing.T) {
	const keys = 140_000
	m, _ := newFilter(t, 2*keys, filter.ManagerOptions{})
	var unknown atomic.Int64
	var callers sync.WaitGroup
	for _, stride := range []int{1, 1023, 2049} {
		callers.Go(func() {
			for n := range keys {
				if !m.Seen(number(1_000_000 + n*stride%keys)) {
					unknown.Add(1)
				}
			}
		})
	}
	callers.Wait()
	synctest.Test(t, func(t *testing.T) { run(t, m, time.Second) })
	if got := usageOf(m); unknown.Load() != keys || got.Keys != keys || got.Bytes > 18_000 {
		t.Errorf("got %d new keys and %+v, want %d in two bit arrays and an interval", unknown.Load(), got, keys)
	}
}

func heap() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // The first one does not free pools.
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// The tests of this package do not run in parallel, because this one measures the heap.
func TestMemoryIsLimitedAndReported(t *testing.T) {
	const (
		keys  = 200_000
		limit = 4 << 20
		noise = 100_000
	)
	random := rand.New(rand.NewPCG(1, 1))
	for name, c := range map[string]struct {
		key  func(int) store.Key
		most float64
	}{
		"rising":          {func(n int) store.Key { return number(30_000_000 + n) }, 18_000},
		"every other":     {func(n int) store.Key { return number(30_000_000 + 2*n) }, 0.3 * keys},
		"every hundredth": {func(n int) store.Key { return number(100 * n) }, 2.2 * keys},
		"snowflake":       {snowflake, limit + 1000},
		"random":          {func(int) store.Key { return key(strconv.FormatUint(random.Uint64(), 10)) }, limit + 1000},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, _ := newFilter(t, 2*keys, filter.ManagerOptions{MaxBytes: 2 * limit, Logger: slog.New(slog.DiscardHandler)})
			before := heap()
			for n := range keys {
				if k := c.key(n); m.Seen(k) {
					t.Fatalf("%s: %v is a false positive", name, k)
				}
			}
			used := heap() - before
			run(t, m, time.Second)
			got := float64(usageOf(m).Bytes)
			t.Logf("%s: %d keys take %.0f bytes; the estimate is %.0f", name, usageOf(m).Keys, used, got)
			if got > c.most || used > 1.4*got+noise {
				t.Errorf("%s: want an estimate near the truth, and %.0f at most", name, c.most)
			}
		})
	}
}

func TestAFullFilterSaysSoAndDropsExpiredKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		o := filter.ManagerOptions{MaxBytes: 10_000, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		m, complete := newFilter(t, 1_000_000, o)
		for n := range 200 {
			complete(snowflake(n))
		}
		run(t, m, 90*time.Second)
		if got := usageOf(m); got.Fill != 1 || !strings.Contains(log.String(), "use the Bloom filter") {
			t.Errorf("got %+v and the log %q, want a full filter and the remedy", got, &log)
		}
		run(t, m, 2*time.Hour)
		if got := usageOf(m); got.Keys != 0 || got.Fill != 0 {
			t.Errorf("got %+v after all keys have expired, want an empty filter", got)
		}
	})
}

func TestMemoryDoesNotGrowWhileTheStoreDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, complete := newFilter(t, 200, filter.ManagerOptions{Logger: slog.New(slog.DiscardHandler)})
		for n := range 2400 {
			complete(snowflake(n))
			if n%100 == 99 {
				run(t, m, time.Hour)
			}
		}
		if got := usageOf(m); got.Keys < 100 || got.Keys > 200 {
			t.Errorf("got %+v after a day with 100 keys an hour, want the keys of one or two hours", got)
		}
	})
}

// Every key is new. The allocation is that of its ID.
func BenchmarkSeen(b *testing.B) {
	m, _ := newFilter(b, 10_000_000, filter.ManagerOptions{})
	b.ReportAllocs()
	for n := 0; b.Loop(); n++ {
		m.Seen(number(n))
	}
}

func usageOf(g store.Gauger) usage.Usage {
	return usage.Usage{
		Keys: uint64(gauge.Value(g, "filter_keys")), Bytes: uint64(gauge.Value(g, "filter_bytes")),
		Fill: gauge.Value(g, "filter_fill_ratio"),
	}
}

package bloom_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

const (
	manyKeys = 100_000_000
	manyRate = 0.001
)

// full is a filter with the numbers mixed(0) to mixed(manyKeys-1). Filling it takes some seconds.
var full = sync.OnceValues(func() (*bloom.Filter, error) {
	f, err := bloom.New(manyKeys, manyRate, 0)
	if err != nil {
		return nil, err
	}
	var all sync.WaitGroup
	part := manyKeys / uint64(runtime.GOMAXPROCS(0))
	for first := uint64(0); first < manyKeys; first += part {
		all.Go(func() {
			group := make([]uint64, 0, 32)
			for i := first; i < min(first+part, manyKeys); i++ {
				if group = append(group, mixed(i)); len(group) == cap(group) {
					f.Add(group...)
					group = group[:0]
				}
			}
			f.Add(group...)
		})
	}
	all.Wait()
	return f, nil
})

// mixed is the output function of SplitMix64: different numbers that look like bits of a SHA-256.
func mixed(i uint64) uint64 {
	i = (i + 1) * 0x9E3779B97F4A7C15
	i = (i ^ i>>30) * 0xBF58476D1CE4E5B9
	i = (i ^ i>>27) * 0x94D049BB133111EB
	return i ^ i>>31
}

// measure has all processors ask for keys that were never added, group keys in each step.
func measure(b *testing.B, group uint64, ask func(f *bloom.Filter, first uint64) (found int)) {
	f, err := full()
	if err != nil {
		b.Fatal(err)
	}
	var callers atomic.Uint64
	var wrong atomic.Int64
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		found := 0
		for first := callers.Add(1) << 40; pb.Next(); first += group {
			found += ask(f, first)
		}
		wrong.Add(int64(found))
	})
	checks := float64(b.N) * float64(group)
	b.ReportMetric(checks/b.Elapsed().Seconds()/1e6, "Mchecks/s")
	b.ReportMetric(100*float64(wrong.Load())/checks, "%false")
	b.ReportMetric(float64(f.Size())/theory(manyKeys, manyRate), "×theory")
}

func BenchmarkAbsent(b *testing.B) {
	measure(b, 1, func(f *bloom.Filter, first uint64) int {
		if f.Absent(mixed(first)) {
			return 0
		}
		return 1
	})
}

// The SHA-256 of a key, which a caller pays before any of the above.
func BenchmarkHashKey(b *testing.B) {
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		k := key(1001)
		for pb.Next() {
			bloom.HashKey(k)
		}
	})
}

func BenchmarkCount(b *testing.B) {
	f, err := full()
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		f.Count()
	}
	b.ReportMetric(float64(f.Count())/manyKeys, "×keys")
}

func BenchmarkRate(b *testing.B) {
	f, err := full()
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		f.Rate()
	}
	b.ReportMetric(100*f.Rate(), "%false")
}

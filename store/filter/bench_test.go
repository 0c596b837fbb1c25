package filter_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
)

const (
	manyKeys = 100_000_000
	manyRate = 0.001
)

// full is a filter with the numbers mixed(0) to mixed(manyKeys-1). Filling it takes some seconds.
var full = sync.OnceValues(func() (*filter.Bloom, error) {
	f, err := filter.NewBloom(manyKeys, manyRate, filter.Options{})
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
func measure(b *testing.B, group uint64, ask func(f *filter.Bloom, first uint64) (found int)) {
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
	measure(b, 1, func(f *filter.Bloom, first uint64) int {
		if f.Absent(mixed(first)) {
			return 0
		}
		return 1
	})
}

func BenchmarkAppendAbsentOf32(b *testing.B) {
	measure(b, 32, func(f *filter.Bloom, first uint64) (found int) {
		var numbers [32]uint64
		var answers [32]bool
		for i := range numbers {
			numbers[i] = mixed(first + uint64(i))
		}
		for _, absent := range f.AppendAbsent(answers[:0], numbers[:]) {
			if !absent {
				found++
			}
		}
		return found
	})
}

// The SHA-256 of a key, which a caller pays before any of the above.
func BenchmarkNumber(b *testing.B) {
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		var f *filter.Bloom
		k := key(1001)
		for pb.Next() {
			f.Number(k)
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

// One key in ten is new. The SHA-256 is most of it.
func BenchmarkSeen(b *testing.B) {
	k, err := filter.NewManager(nothing{}, manyKeys/10, filter.ManagerOptions{})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	var callers atomic.Int64
	b.RunParallel(func(pb *testing.PB) {
		all := make([]store.Key, 10_000)
		for i, first := 0, int(callers.Add(1))<<32; i < len(all); i++ {
			all[i] = key(first + i)
		}
		for i := 0; pb.Next(); i++ {
			k.Seen(all[i/10%len(all)])
		}
	})
}

// nothing is an index without records.
type nothing struct{}

func (nothing) Digests(context.Context, store.DigestQuery) ([]store.Digest, string, error) {
	return nil, "", nil
}

package filter_test

import (
	"sync/atomic"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/filter"
)

// One key in ten is new. The SHA-256 is most of it.
func BenchmarkSeen(b *testing.B) {
	m, err := filter.NewManager(&table{}, 10_000_000, filter.ManagerOptions{})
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
			m.Seen(all[i/10%len(all)])
		}
	})
}

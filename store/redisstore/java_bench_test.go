package redisstore_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// BenchmarkJavaCompatible claims and completes keys. It takes turns with a
// native store on the same server, and reports its speed relative to that store.
func BenchmarkJavaCompatible(b *testing.B) {
	client := connect(b, testserver.Redis(b).Addr(), func(o *redis.Options) { o.PoolSize = 64 })
	stores := [2]opened{openCompat(b, client), open(b, client)}
	for name, callers := range map[string]int{"1 caller": 1, "64 callers": 64} {
		b.Run(name, func(b *testing.B) {
			var took [len(stores)]time.Duration
			const slice = 500
			for started := 0; started < b.N; started += slice {
				for i, s := range stores {
					start := time.Now()
					completeNew(b, s, min(slice, b.N-started), callers)
					took[i] += time.Since(start)
				}
			}
			b.ReportMetric(float64(took[0].Nanoseconds())/float64(b.N), "ns/op")
			b.ReportMetric(took[1].Seconds()/took[0].Seconds(), "of-native")
		})
	}
}

// completeNew does so with n new keys.
func completeNew(b testing.TB, s opened, n, callers int) {
	var all sync.WaitGroup
	var started atomic.Int64
	for range callers {
		all.Go(func() {
			for started.Add(1) <= int64(n) {
				k := newKey()
				token := store.NewOwner()
				if v, err := s.Claim(b.Context(), request(k, token)); err != nil || v.State != store.Claimed {
					b.Errorf("claim: got %v, %v", v, err)
				}
				if c, err := s.Complete(b.Context(), k, token, time.Hour); err != nil || c != store.Completed {
					b.Errorf("complete: got %v, %v", c, err)
				}
			}
		})
	}
	all.Wait()
}

package redisstore_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// BenchmarkAgainstSETNXAndSET compares a claim and its complete with the two
// commands that a consumer without this package sends, SETNX and SET, in turns
// of a few hundred, so that a busy moment of the machine hits all alike. Its
// time is that of the Store; x-plain is how many pairs the Store runs in the time of one SETNX and one SET.
func BenchmarkAgainstSETNXAndSET(b *testing.B) {
	const (
		callers = 64
		turn    = 1024
	)
	client := connect(b, testserver.Shared(b, "DEDUP_TEST_REDIS"), func(o *redis.Options) { o.PoolSize = callers })
	s := open(b, client)
	run := store.NewOwner().String()
	var n atomic.Int64
	key := func() store.Key {
		return store.Key{Application: "app", Topic: "orders", Tag: "paid", ID: run + strconv.FormatInt(n.Add(1), 10)}
	}
	var ratios []float64
	b.ReportAllocs()
	b.ResetTimer()
	for left := b.N; left > 0; left -= turn {
		start := time.Now()
		together(callers, min(left, turn), func() { claimThenComplete(b, s, key()) })
		mine := time.Since(start).Seconds()
		b.StopTimer()
		start = time.Now()
		together(callers, min(left, turn), func() { setNXAndSet(b, client, recordName(key())) })
		ratios = append(ratios, time.Since(start).Seconds()/mine)
		b.StartTimer()
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "x-plain")
}

func claimThenComplete(b *testing.B, s opened, k store.Key) {
	token := store.NewOwner()
	bounded(func(ctx context.Context) {
		if v, err := s.Claim(ctx, request(k, token)); err != nil || v.State != store.Claimed {
			b.Errorf("claim: got %v, %v", v, err)
		}
	})
	bounded(func(ctx context.Context) {
		if c, err := s.Complete(ctx, k, token, time.Minute); err != nil || c != store.Completed {
			b.Errorf("complete: got %v, %v", c, err)
		}
	})
}

func setNXAndSet(b *testing.B, client redis.Cmdable, name string) {
	bounded(func(ctx context.Context) {
		if ok, err := client.SetNX(ctx, name, "CONSUMING", time.Minute).Result(); err != nil || !ok {
			b.Errorf("SETNX: got %v, %v", ok, err)
		}
	})
	bounded(func(ctx context.Context) {
		if err := client.Set(ctx, name, "CONSUMED", time.Minute).Err(); err != nil {
			b.Errorf("SET: %v", err)
		}
	})
}

// bounded gives a call the deadline that every call of a consumer has.
func bounded(call func(context.Context)) {
	ctx, cancel := context.WithTimeout(context.Background(), ample)
	defer cancel()
	call(ctx)
}

// together makes n calls from many callers.
func together(callers, n int, call func()) {
	var all sync.WaitGroup
	var calls atomic.Int64
	for range callers {
		all.Go(func() {
			for calls.Add(1) <= int64(n) {
				call()
			}
		})
	}
	all.Wait()
}

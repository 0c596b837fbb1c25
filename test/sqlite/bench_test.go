package sqlite_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

const keepTime = 24 * time.Hour

func request(id string) store.Claim {
	return store.Claim{
		Key:              store.Key{Application: "billing", Topic: "orders", Tag: "paid", ID: id},
		Owner:            store.NewOwner(),
		Lease:            time.Hour,
		AttemptRetention: 3 * time.Hour,
	}
}

// Claims on new keys.
func BenchmarkClaim(b *testing.B) {
	for name, callers := range map[string]int{"1_caller": 1, "16_callers": 16, "64_callers": 64} {
		b.Run(name, func(b *testing.B) {
			s := open(b, filepath.Join(b.TempDir(), "dedup.db"), sqlitestore.Options{})
			inParallel(b, callers, func(i int) {
				if v, err := contract.Single(s).Claim(context.Background(), request(strconv.Itoa(i))); v.State != store.Claimed {
					b.Error(v.State, err)
				}
			})
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "claims/s")
		})
	}
	b.Run("batch_of_32", benchmarkBatch)
}

// 32 claims on new keys in one call.
func benchmarkBatch(b *testing.B) {
	s := open(b, filepath.Join(b.TempDir(), "dedup.db"), sqlitestore.Options{})
	requests := make([]store.Claim, 32)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		for j := range requests {
			requests[j] = request(strconv.Itoa(i*len(requests) + j))
		}
		s.Claim(context.Background(), requests)
		for _, a := range requests {
			if a.Result.State != store.Claimed {
				b.Fatal(a)
			}
		}
	}
	b.ReportMetric(float64(b.N*len(requests))/b.Elapsed().Seconds(), "claims/s")
}

// Claims of copies of what is done write nothing.
func BenchmarkClaimDone(b *testing.B) {
	s := open(b, filepath.Join(b.TempDir(), "dedup.db"), sqlitestore.Options{})
	r := request("done")
	if _, err := contract.Single(s).Complete(b.Context(), r.Key, r.Owner, keepTime); err != nil {
		b.Fatal(err)
	}
	claims := []store.Claim{r}
	b.ReportAllocs()
	for b.Loop() {
		if s.Claim(context.Background(), claims); claims[0].Result.State != store.Done {
			b.Fatal(claims[0].Result.State, claims[0].Err)
		}
	}
}

// A claim and its complete from 64 callers, and what one record adds to the file,
// with a key of 58 bytes.
func BenchmarkClaimAndComplete(b *testing.B) {
	path := filepath.Join(b.TempDir(), "dedup.db")
	s := open(b, path, sqlitestore.Options{})
	inParallel(b, 64, func(i int) {
		r := request("an order number of the usual kind " + strconv.Itoa(1_000_000+i))
		if _, err := contract.Single(s).Claim(context.Background(), r); err != nil {
			b.Error(err)
		}
		if _, err := contract.Single(s).Complete(context.Background(), r.Key, r.Owner, keepTime); err != nil {
			b.Error(err)
		}
	})
	b.StopTimer()
	if _, err := connect(b, path).Exec(`PRAGMA wal_checkpoint(TRUNCATE)`); err != nil {
		b.Fatal(err)
	}
	file, err := os.Stat(path)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(file.Size())/float64(b.N), "file-B/record")
}

// inParallel has so many callers share b.N calls of do.
func inParallel(b *testing.B, callers int, do func(i int)) {
	b.ReportAllocs()
	var next atomic.Int64
	var all sync.WaitGroup
	b.ResetTimer()
	for range callers {
		all.Go(func() {
			for i := next.Add(1); i <= int64(b.N); i = next.Add(1) {
				do(int(i))
			}
		})
	}
	all.Wait()
}

package bloom_test

import (
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

const keys = 20_000

func key(i int) store.Key {
	return store.Key{Application: "billing", Topic: "orders", Tag: "paid", ID: strconv.Itoa(i)}
}

// hashes are those of n keys from first on.
func hashes(first, n int) []uint64 {
	all := make([]uint64, n)
	for i := range all {
		all[i] = bloom.HashKey(key(first + i))
	}
	return all
}

func newFilter(t *testing.T) *bloom.Filter {
	f, err := bloom.New(keys, 0.001, 0)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestNoAddedKeyIsReportedAbsent(t *testing.T) {
	t.Parallel()
	const callers = 8
	f := newFilter(t)
	var all sync.WaitGroup
	for c := range callers {
		all.Go(func() {
			for group := range slices.Chunk(hashes(c*keys/callers, keys/callers), 1+c*10) {
				f.Add(group...)
				if slices.ContainsFunc(group, f.Absent) {
					t.Errorf("caller %d: a key that it has added is absent", c)
					return
				}
			}
		})
	}
	all.Wait()
	if slices.ContainsFunc(hashes(0, keys), f.Absent) {
		t.Error("a key is absent after all were added")
	}
}

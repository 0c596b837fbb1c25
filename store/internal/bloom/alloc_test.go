//go:build !race

package bloom_test

import (
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

// This test needs inlining, which the quick tier turns off.
func TestAddingAndAskingAllocateNothing(t *testing.T) {
	tier.Require(t, tier.Full)
	f := newFilter(t)
	all := hashes(0, 100)
	allocs := testing.AllocsPerRun(100, func() {
		f.Add(all...)
		f.Absent(bloom.HashKey(key(7)))
	})
	if allocs != 0 {
		t.Errorf("got %v allocations, want 0", allocs)
	}
}

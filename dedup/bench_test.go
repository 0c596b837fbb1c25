package dedup_test

import (
	"context"
	"log/slog"
	"strconv"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/dedup"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
)

func benchGuard(b testing.TB) *dedup.Guard {
	s, err := memstore.New(memstore.Options{})
	if err != nil {
		b.Fatal(err)
	}
	g, err := dedup.New(s, dedup.Options{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	return g
}

func TestADuplicateOfADoneKeyAllocatesNothing(t *testing.T) {
	if tier.Race {
		t.Skip("the race detector allocates by itself")
	}
	g := benchGuard(t)
	k := key("1")
	ctx := context.Background()
	deliver := func() {
		if _, err := g.Do(ctx, k, dedup.Policy{}, succeed); err != nil {
			t.Fatal(err)
		}
	}
	deliver()
	if got := testing.AllocsPerRun(1000, deliver); got != 0 {
		t.Errorf("allocations: got %v, want 0", got)
	}
}

func TestARunStaysInItsSizeClass(t *testing.T) {
	const (
		sizeClass    = 768
		mallocHeader = 8
	)
	if dedup.RunSize+mallocHeader > sizeClass {
		t.Errorf("a run has %d bytes, so each message allocates 128 more: put its small fields together", dedup.RunSize)
	}
}

func BenchmarkDuplicate(b *testing.B) {
	g := benchGuard(b)
	k := key("1")
	ctx := context.Background()
	g.Do(ctx, k, dedup.Policy{}, succeed)
	b.ReportAllocs()
	for b.Loop() {
		if outcome, _ := g.Do(ctx, k, dedup.Policy{}, succeed); outcome != dedup.Skipped {
			b.Fatal(outcome)
		}
	}
}

func BenchmarkRun(b *testing.B) {
	g := benchGuard(b)
	ctx := context.Background()
	p := dedup.Policy{Retention: 1e6} // a millisecond: the store stays small
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if outcome, err := g.Do(ctx, key(strconv.Itoa(i)), p, succeed); outcome != dedup.Ran {
			b.Fatal(outcome, err)
		}
	}
}

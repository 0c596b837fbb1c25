//go:build !race

package bloom_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/bloom"
)

// It has one goroutine, so the race detector would only make it slow.
func TestAFullBloomKeepsItsRate(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	const asked = 1_000_000
	for _, c := range []struct {
		keys uint64
		rate float64
	}{{1_000_000, 0.001}, {100_000, 0.01}, {100_000, 0.1}} {
		f, err := bloom.New(c.keys, c.rate, 0)
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(1, 2)) // numbers are bits of a SHA-256, which look like these
		for range c.keys {
			f.Add(random.Uint64())
		}
		wrong := 0.0
		for range asked {
			if !f.Absent(random.Uint64()) {
				wrong++
			}
		}
		// Chance moves the measured rate by four standard deviations at most.
		chance := 4 * math.Sqrt(c.rate/asked)
		if got := wrong / asked; got > c.rate+chance || math.Abs(got-f.Rate()) > chance {
			t.Errorf("%d keys: measured a rate of %v, Rate says %v, want %v", c.keys, got, f.Rate(), c.rate)
		}
		if got := f.Count(); math.Abs(float64(got)/float64(c.keys)-1) > 0.01 {
			t.Errorf("got a count of %d, want %d or 1 %% beside it", got, c.keys)
		}
	}
}

package retry_test

import (
	"math"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/retry"
)

func TestADelayDoublesUpToItsLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		try                int
		first, limit, want time.Duration
	}{
		"the first try":                  {0, 10, 500, 10},
		"the last try below the limit":   {5, 10, 321, 320},
		"the first try above the limit":  {6, 10, 500, 500},
		"a limit below the first delay":  {0, 10, 5, 5},
		"a delay that would overflow":    {34, time.Second, math.MaxInt64, math.MaxInt64},
		"more tries than there are bits": {math.MaxInt, 1, time.Hour, time.Hour},
		"a negative first delay":         {3, -1, 500, 0},
		"a negative limit":               {3, 10, -1, 0},
	} {
		if got := retry.Backoff(c.try, c.first, c.limit); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestJitterShortensADelayByUpToHalf(t *testing.T) {
	t.Parallel()
	for random, want := range map[float64]time.Duration{0: 500, 0.5: 750, 0.9999: 999} {
		if got := retry.JitterBelow(1000, random); got != want {
			t.Errorf("with %v: got %v, want %v", random, got, want)
		}
	}
}

package bloom

import (
	"fmt"
	"math"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// What Plan accepts. Below leastRate the memory grows out of proportion, as every key sets eight bits.
const (
	mostKeys  = 1e12
	leastRate = 1e-6
)

// Plan returns how many bytes [New] allocates for so many keys, 1 to 1e12, if a share of rate,
// 0.000001 to below 1, of the keys that were never added may be taken for added ones. At 0.01 that is
// 1.3 bytes a key, at 0.001 2 and at 0.0001 3. It allocates nothing. Its errors wrap
// [store.ErrInvalid].
func Plan(keys uint64, rate float64) (bytes uint64, err error) {
	switch {
	case keys < 1 || keys > mostKeys:
		return 0, fmt.Errorf("filter: %w: keys is %d, want 1 to %.0f: as many as the store keeps at a time",
			store.ErrInvalid, keys, mostKeys)
	case !(rate >= leastRate && rate < 1): // refuses NaN, too
		return 0, fmt.Errorf("filter: %w: rate is %v, want %f to below 1: 0.001 suits most",
			store.ErrInvalid, rate, leastRate)
	}
	return uint64(math.Ceil(float64(keys)/perBlock(rate))) * blockBytes, nil
}

// perBlock is how many keys a block may have on average for that rate.
func perBlock(rate float64) float64 {
	rate *= 0.98 // so that chance does not lift a large filter over it
	least, most := 1.0, 4096.0
	for most-least > 1e-9*most {
		if middle := (least + most) / 2; expected(middle) > rate {
			most = middle
		} else {
			least = middle
		}
	}
	return least
}

// expected is the rate of false answers when the blocks have load keys on average.
//
// After i keys a bit is still clear with probability (63/64)^i, and a key that was never added finds
// its bits set in all w words with (1-(63/64)^i)^w. As i has a Poisson distribution, the mean of each
// term of the expanded power, (63/64)^(i·j), is exp(-load·(1-(63/64)^j)).
func expected(load float64) float64 {
	sum, binomial := 0.0, 1.0
	for j := range blockWords + 1 {
		sum += binomial * math.Exp(-load*(1-math.Pow(63.0/64, float64(j))))
		binomial *= -float64(blockWords-j) / float64(j+1)
	}
	return sum
}

// Package filter remembers which keys have been seen, in about two bytes of memory a key. Use this when
// most keys are new and you want to save the read that asks the store about each.
//
// A filter answers "absent" or "perhaps". Absent is certain: the key was never added to this filter. For
// any other key ask the store, and never skip a message because of a filter. A filter does not know the
// keys of other processes until you add them, so the store must still refuse a second claim.
//
// Start with [NewManager] if you use transactions with layeredstore: a [Manager] learns from the store which
// keys are done, and makes a new filter when the old one is nearly full.
//
// The filters themselves are [NewBloom], which takes any key, and [NewBitset] for keys whose IDs are numbers
// without large gaps: it takes one bit an ID and makes no mistakes. Save a filter with WriteTo, and load
// either kind with [Load]. A filter cannot forget a key. When [Filter.Rate] has become too high, make a larger
// one, add new keys to both, fill it with the records that the store still has, and then drop the old one.
package filter

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Filter is what a [Bloom] and a [Bitset] have in common. All methods can be called at the same time, and
// none waits for another.
type Filter interface {
	// Number returns the number by which this kind of filter knows k. Pass no other numbers to the
	// methods below, except those of NumberOf to a Bloom.
	Number(k store.Key) uint64

	// Add remembers the keys with these numbers. From its return on, no key of them is called absent.
	// It is fastest with 32 or more at once.
	Add(numbers ...uint64)

	// Absent reports whether the key was never added. False means "perhaps added": ask the store.
	Absent(number uint64) bool

	// AppendAbsent appends the answer of Absent for each number to dst. With 32 numbers and a large
	// filter it takes about half the time of 32 calls, because it fetches their memory at once.
	AppendAbsent(dst []bool, numbers []uint64) []bool

	// Size returns the memory in bytes. It never changes.
	Size() uint64

	// Count returns how many keys were added; a Bloom estimates it, to about 1 %. It reads the whole
	// filter, which takes about 0.1 ms a megabyte.
	Count() uint64

	// Rate returns the share of keys, 0 to 1, that were never added and are not called absent, as of
	// now. It takes as long as Count.
	Rate() float64

	// WriterTo saves the filter for Load. Keys whose Add returned before WriteTo was called are in
	// the copy; keys added meanwhile may be. Write to a new file and rename it when it is complete.
	io.WriterTo
}

var (
	_ Filter = (*Bloom)(nil)
	_ Filter = (*Bitset)(nil)
)

// DefaultMaxBytes is the limit that zero [Options] mean: 256 MiB, enough for 130 million keys at a
// rate of 0.001.
const DefaultMaxBytes = 256 << 20

// mostBytes bounds Options.MaxBytes, so that allocating can run out of memory but not out of addresses.
const mostBytes = 1 << 40

// Options limit the memory of a filter. The zero value works.
type Options struct {
	// MaxBytes is the largest filter that is made or loaded, in bytes, up to 1 TiB; 0 means
	// DefaultMaxBytes. A larger one is refused before any memory is allocated.
	MaxBytes uint64
}

// allocate returns so many blocks, or refuses them.
func (o Options) allocate(blocks uint64) (memory, error) {
	if o.MaxBytes == 0 {
		o.MaxBytes = DefaultMaxBytes
	}
	if o.MaxBytes > mostBytes {
		return nil, fmt.Errorf("%w: Options.MaxBytes is %d, want 1 to %d, or 0 for %d",
			store.ErrInvalid, o.MaxBytes, uint64(mostBytes), DefaultMaxBytes)
	}
	if blocks > min(o.MaxBytes, math.MaxInt)/blockBytes {
		return nil, fmt.Errorf("%w: the filter takes %.0f bytes, Options.MaxBytes allows %d: raise it, or plan fewer keys",
			store.ErrInvalid, float64(blocks)*blockBytes, o.MaxBytes)
	}
	return make(memory, blocks), nil
}

// NumberOf returns the number that a [Bloom] has for the key with this digest. It equals [Bloom.Number] of
// the key, so a filter can be filled from a [store.Digester] or from the column key_hash of a table.
func NumberOf(digest store.Digest) uint64 { return binary.BigEndian.Uint64(digest[:]) }

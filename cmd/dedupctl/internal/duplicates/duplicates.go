// Package duplicates counts the messages that share a key, for "dedupctl analyze". Start with [NewCounter].
//
// The counts are exact, and the messages may come in any order. To bound its memory, a Counter spreads the hashes of
// the keys over temporary files, and then counts one file at a time.
package duplicates

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Message is what a Counter keeps of a message.
type Message struct {
	Queue       int // a number that the caller chooses
	Offset      int64
	Stored      int64 // in Unix milliseconds
	Fingerprint store.Fingerprint
}

// Pair is a duplicate and the first message with its key.
type Pair struct{ First, Duplicate Message }

// Delay returns how long after the first message the duplicate was stored.
func (p Pair) Delay() time.Duration {
	return time.UnixMilli(p.Duplicate.Stored).Sub(time.UnixMilli(p.First.Stored))
}

// Conflict reports whether both messages have a fingerprint, and the two differ.
func (p Pair) Conflict() bool {
	return p.First.Fingerprint != 0 && p.Duplicate.Fingerprint != 0 && p.First.Fingerprint != p.Duplicate.Fingerprint
}

// Counts is the result of a Counter.
type Counts struct {
	Keys       int64    `json:"keys"`
	Duplicates int64    `json:"duplicates"` // the messages after the first one of their key
	Conflicts  int64    `json:"conflicts"`  // the duplicates with another fingerprint than the first message
	Delays     []Bucket `json:"delays"`

	Latest          []Pair `json:"-"` // the few duplicates with the longest delays, the longest first
	LatestConflicts []Pair `json:"-"`
}

// Bucket counts the duplicates whose delay is above that of the previous bucket, and at most UpTo.
type Bucket struct {
	UpTo       int64 `json:"up_to_seconds,omitempty"` // 0 in the last bucket, which has no limit
	Duplicates int64 `json:"duplicates"`
}

const (
	keysPerFile = 100_000
	maxFiles    = 1000 // with more than 100 million keys, each file has more than keysPerFile
	entrySize   = 48   // bytes in a file: a hash and a Message
	examples    = 3
)

// hash has 128 bits, so that different keys do not collide in practice.
type hash [2]uint64

// Counter collects messages. It is not safe for concurrent use.
type Counter struct {
	seeds   [2]maphash.Seed
	files   []*os.File
	writers []*bufio.Writer
}

// NewCounter returns a Counter for about n messages. Close it to delete its files.
func NewCounter(n int64) (*Counter, error) {
	c := &Counter{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
	for range min(n/keysPerFile+1, maxFiles) {
		f, err := os.CreateTemp("", "dedupctl-analyze-")
		if err != nil {
			c.Close()
			return nil, err
		}
		_ = os.Remove(f.Name()) // a killed process then leaves nothing behind; Windows refuses this until Close
		c.files = append(c.files, f)
		c.writers = append(c.writers, bufio.NewWriterSize(f, 256*entrySize))
	}
	return c, nil
}

// Close deletes the files.
func (c *Counter) Close() {
	for _, f := range c.files {
		_ = f.Close()           // its content is not needed any more
		_ = os.Remove(f.Name()) // it is already gone, except on Windows
	}
}

// Add notes a message with its key. Add each message only once.
func (c *Counter) Add(k store.Key, m Message) error {
	h := hash{maphash.Comparable(c.seeds[0], k), maphash.Comparable(c.seeds[1], k)}
	w := c.writers[h[0]%uint64(len(c.writers))]
	entry := w.AvailableBuffer()
	for _, n := range []uint64{h[0], h[1], uint64(m.Queue), uint64(m.Offset), uint64(m.Stored), uint64(m.Fingerprint)} {
		entry = binary.LittleEndian.AppendUint64(entry, n)
	}
	_, err := w.Write(entry)
	return err
}

// Count returns the counts of the messages that were added.
func (c *Counter) Count(ctx context.Context) (counts Counts, _ error) {
	const hour = 3600
	for _, seconds := range []int64{1, 10, 60, 600, hour, 6 * hour, 24 * hour, 0} {
		counts.Delays = append(counts.Delays, Bucket{UpTo: seconds})
	}
	first := map[hash]Message{}
	findFirst := func(h hash, m Message) {
		if known, found := first[h]; !found || m.Stored < known.Stored {
			first[h] = m
		}
	}
	countOthers := func(h hash, m Message) {
		if first[h] != m {
			counts.add(Pair{first[h], m})
		}
	}
	for i, f := range c.files {
		clear(first)
		if err := errors.Join(ctx.Err(), c.writers[i].Flush()); err != nil {
			return counts, err
		}
		for _, pass := range []func(hash, Message){findFirst, countOthers} {
			if err := read(f, pass); err != nil {
				return counts, err
			}
		}
		counts.Keys += int64(len(first))
	}
	return counts, nil
}

// read passes all entries of a file to visit.
func read(f *os.File, visit func(hash, Message)) error {
	r := bufio.NewReaderSize(io.NewSectionReader(f, 0, math.MaxInt64), 64<<10)
	entry := make([]byte, entrySize)
	n := func(i int) uint64 { return binary.LittleEndian.Uint64(entry[8*i:]) }
	for {
		_, err := io.ReadFull(r, entry)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		visit(hash{n(0), n(1)}, Message{int(n(2)), int64(n(3)), int64(n(4)), store.Fingerprint(n(5))})
	}
}

func (c *Counts) add(p Pair) {
	c.Duplicates++
	delay := p.Delay().Seconds()
	i := slices.IndexFunc(c.Delays, func(b Bucket) bool { return delay <= float64(b.UpTo) || b.UpTo == 0 })
	c.Delays[i].Duplicates++
	c.Latest = keepLatest(c.Latest, p)
	if p.Conflict() {
		c.Conflicts++
		c.LatestConflicts = keepLatest(c.LatestConflicts, p)
	}
}

// keepLatest inserts p into a list that is sorted by falling delay, and cuts the list to a few examples.
func keepLatest(list []Pair, p Pair) []Pair {
	i := len(list)
	for i > 0 && list[i-1].Delay() < p.Delay() {
		i--
	}
	list = slices.Insert(list, i, p)
	return list[:min(len(list), examples)]
}

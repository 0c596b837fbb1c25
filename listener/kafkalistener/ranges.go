package kafkalistener

import (
	"bytes"
	"compress/zlib"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/unicode17"
)

// maxMetadata is the default of the broker's offset.metadata.max.bytes.
const maxMetadata = 4096

// offsetRange says that all records from first to last are finished, if they have its leader epoch. After a failover,
// the same offsets can belong to other records, which have another epoch.
type offsetRange struct {
	first, last int64
	epoch       int32
}

// finishedRanges are the finished records after a partition's committed offset, in ascending order. They are saved in
// the metadata of that offset, because the store may have forgotten those records when they are fetched again.
type finishedRanges []offsetRange

// add appends a range, and removes the offsets from its first one on, which a truncation has deleted. It ignores a
// range with an unknown epoch.
func (f *finishedRanges) add(r offsetRange) {
	for len(*f) > 0 && (*f)[len(*f)-1].first >= r.first {
		*f = (*f)[:len(*f)-1]
	}
	if n := len(*f); n > 0 {
		(*f)[n-1].last = min((*f)[n-1].last, r.first-1)
	}
	if r.epoch >= 0 {
		*f = append(*f, r)
	}
}

// take reports whether a fetched record is finished, and removes all offsets up to its own.
func (f *finishedRanges) take(offset int64, epoch int32) (finished bool) {
	for len(*f) > 0 && (*f)[0].first <= offset {
		r := &(*f)[0]
		finished = offset <= r.last && epoch == r.epoch
		r.first = offset + 1
		if r.first > r.last {
			*f = (*f)[1:]
		}
	}
	return finished
}

// rangesOwner identifies the consumer and the topic whose ranges a commit has. Tools copy metadata to other groups and
// clusters, where it must not count. It returns "" if the topic has no ID, as before Kafka 2.8.
func rangesOwner(group, application string, topicID [16]byte, partition int32) string {
	if topicID == [16]byte{} {
		return ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %x %d", unicode17.Quote(group, application), topicID, partition))
	return fmt.Sprintf("%x", sum[:12])
}

func metadataPrefix(owner string, committed int64) string {
	return fmt.Sprintf("dedup1 %s %d ", owner, committed)
}

// encode returns the metadata for a commit. After its prefix, each range has three varints: the distance from the
// previous range, the length minus one, and the epoch. They are compressed with zlib and encoded as base64.
func (f finishedRanges) encode(owner string, committed int64) string {
	var numbers []byte
	next := int64(0)
	for _, r := range f {
		for _, n := range []int64{r.first - next, r.last - r.first, int64(r.epoch)} {
			numbers = binary.AppendUvarint(numbers, uint64(n))
		}
		next = r.last + 1
	}
	return metadataPrefix(owner, committed) + compress(numbers)
}

func compress(data []byte) string {
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	_, _ = w.Write(data) // Writing to a buffer never fails.
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(packed.Bytes())
}

// encodeWithin is like encode, but leaves out the last ranges until the metadata has at most limit bytes. It returns ""
// if not even one range fits.
func (f finishedRanges) encodeWithin(limit int, owner string, committed int64) (metadata string, complete bool) {
	for n := len(f); n > 0; n = n * limit / len(metadata) * 9 / 10 {
		metadata = f[:n].encode(owner, committed)
		if len(metadata) <= limit {
			return metadata, n == len(f)
		}
	}
	return "", false
}

// decodeRanges returns the ranges in a commit's metadata. It returns nil unless encode wrote that metadata for the same
// owner and offset.
func decodeRanges(metadata, owner string, committed int64) (f finishedRanges) {
	text, ours := strings.CutPrefix(metadata, metadataPrefix(owner, committed))
	if !ours || owner == "" || len(metadata) > maxMetadata {
		return nil
	}
	packed, err := zlib.NewReader(base64.NewDecoder(base64.StdEncoding, strings.NewReader(text)))
	if err != nil {
		return nil
	}
	numbers, err := io.ReadAll(packed)
	if err != nil {
		return nil
	}
	for next := int64(0); len(numbers) > 0; next = f[len(f)-1].last + 1 {
		var fields [3]int64
		for i, limit := range []uint64{1 << 60, 1 << 60, math.MaxInt32} {
			n, size := binary.Uvarint(numbers)
			if size <= 0 || n > limit || next > 1<<60 {
				return nil
			}
			fields[i] = int64(n)
			numbers = numbers[size:]
		}
		first := next + fields[0]
		f = append(f, offsetRange{first: first, last: first + fields[1], epoch: int32(fields[2])})
	}
	return f
}

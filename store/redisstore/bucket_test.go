package redisstore

import (
	"encoding/binary"
	"testing"
	"time"
)

// HSETNX neither extends a bucket's expiry nor removes expired digests; only the script does.
func TestOnlyADigestThatItsBucketOutlivesIsWrittenWithoutTheScript(t *testing.T) {
	t.Parallel()
	// These times are in seconds.
	const (
		clock     = 1_800_000_000
		retention = 3600
		expiry    = clock + retention + 1 // rounded up
	)
	for name, c := range map[string]struct {
		swept, ends uint32
		wantScript  bool
	}{
		"the bucket expires with the digest":    {clock, expiry, false},
		"the bucket expires before the digest":  {clock, expiry - 1, true},
		"expired digests are due to be removed": {clock - retention/4, expiry, true},
	} {
		now := time.Now()
		f := &compactFormat{plainFormat: new(plainFormat), headers: new(headerCache)}
		complete := &call{name: "{key}", retention: 1000 * retention, marker: &marker{clock: 1000 * clock, asked: now}}
		_, bucket := bucketCall(f.prefix, complete, nil, f.layout)
		header := binary.BigEndian.AppendUint32(nil, c.swept)
		f.headers.put(bucket, string(binary.BigEndian.AppendUint32(header, c.ends)))
		if got := f.putDigestCall(t.Context(), complete, now).fast == nil; got != c.wantScript {
			t.Errorf("%s: got script %v, want %v", name, got, c.wantScript)
		}
	}
}

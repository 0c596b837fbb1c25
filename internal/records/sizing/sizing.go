// Package sizing estimates the memory and disk space that done records take in each store. "dedupctl size" and the
// memory check of "dedupctl doctor" use it. The tests in the folder calibration fill real stores, and
// fail if a constant no longer holds.
package sizing

import (
	"fmt"
	"math"
	"math/bits"
	"strings"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/base/settings"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

// Record describes a typical done record.
type Record struct {
	Key         store.Key // only the lengths matter
	Retention   time.Duration
	Fingerprint bool
}

// IDLength is the length that is assumed for a business key if none is known.
const IDLength = 20

// ExampleKey returns a key with names of usual lengths, and a business key of idLength bytes.
func ExampleKey(idLength int) store.Key {
	return store.Key{Application: "order-consumer", Topic: "TopicOrder", Tag: "paid", ID: strings.Repeat("0", idLength)}
}

// Part is something that a store keeps for each record, such as a row or a Redis key.
type Part struct {
	Bytes    float64
	Lifetime time.Duration
}

// Total returns the bytes that the parts take in the long run, at a rate of new records a second.
func Total(parts []Part, rate float64) (bytes float64) {
	for _, p := range parts {
		bytes += rate * p.Lifetime.Seconds() * p.Bytes
	}
	return bytes
}

// Redis returns the parts of a record in Redis.
func (r Record) Redis() []Part {
	return []Part{{redisKey(len(settings.RedisPrefix+"{}")+len(r.Key.String()), r.redisValue()), r.Retention}}
}

// JavaRedis returns the parts of a record that is shared with Java consumers: their key, and our second key.
func (r Record) JavaRedis() []Part {
	name := len("MSGDEDUP:") + len(r.Key.String())
	return []Part{
		{redisKey(name, len("CONSUMED")), r.Retention},
		{redisKey(name+len("{}:o"), r.redisValue()), min(r.Retention, 10*time.Minute)},
	}
}

// CompactRedis returns the parts of a compact record: its digest during the retention, the expired digest until a later
// write removes it, and the full record of the first 30 seconds. Buckets that are nearly empty take up to 3 MB more in
// all.
func (r Record) CompactRedis() []Part {
	digest := 24 + r.fingerprint(9)
	recent := r
	recent.Retention = min(r.Retention, 30*time.Second)
	return append([]Part{{digest, r.Retention}, {digest, r.Retention / 8}}, recent.Redis()...)
}

// CompactOverhead returns the bytes that a compact record takes beyond [Record.CompactRedis], if a bucket has load
// digests on average, and Redis does or does not keep the buckets as listpacks.
func CompactOverhead(load float64, listpacks bool) float64 {
	buckets := -math.Expm1(-load) / load // the expected number of non-empty buckets, divided by the records
	if !listpacks {
		return 45 + 300*buckets
	}
	return max(170*buckets-5, 0)
}

// Cached returns the record as the cache of a layered store keeps it. The cache has a retention of its own.
func (r Record) Cached(retention time.Duration) Record {
	r.Retention = min(r.Retention/2, retention)
	return r
}

// MySQL returns the parts of a record in InnoDB. Random keys leave more of each page empty than rising ones.
func (r Record) MySQL(risingKeys bool) []Part {
	k := r.Key.Bounded()
	row := 64 + float64(len(k.Tag)+len(k.ID)) + r.fingerprint(8)
	if risingKeys {
		return r.swept(row / 0.93)
	}
	return r.swept(row / 0.66)
}

// Postgres returns the parts of a record with a random key in PostgreSQL: the row, a second copy of the key in the
// primary key, and the space of claims that await VACUUM. The tests of package pgstore calibrate it.
func (r Record) Postgres() []Part { return r.swept(170 + 2.9*r.keyBytes()) }

// SQLite returns the parts of a record in SQLite, whose pages are about as full with keys in any order.
func (r Record) SQLite() []Part { return r.swept((55 + r.keyBytes() + r.fingerprint(8)) / 0.74) }

// swept returns the parts of a row: the row during the retention, and the expired row until the sweeper removes it.
// Package sweep lets up to a seventh of the rows expire before it removes them, and the file keeps that size.
func (r Record) swept(bytes float64) []Part {
	return []Part{{bytes, r.Retention}, {bytes, r.Retention / 7}}
}

// BinaryLog returns what a message without a batch adds to the binary log of MariaDB, kept for a day. MariaDB logs
// each statement beside its rows; a server that does not writes less.
func (r Record) BinaryLog() []Part {
	k := r.Key.Bounded()
	return []Part{{1390 + 7*float64(len(k.Tag)+len(k.ID)), 24 * time.Hour}}
}

// Memory returns the parts of a record in the heap of package memstore.
func (r Record) Memory() []Part { return []Part{{375 + r.keyBytes(), r.Retention}} }

func (r Record) keyBytes() float64 {
	k := r.Key.Bounded()
	return float64(len(k.Application) + len(k.Topic) + len(k.Tag) + len(k.ID))
}

// fingerprint returns bytes if the record has a fingerprint, else 0.
func (r Record) fingerprint(bytes float64) float64 {
	if r.Fingerprint {
		return bytes
	}
	return 0
}

// redisValue returns the length of a done record's value: its status, owner, retention and fingerprint.
func (r Record) redisValue() int { return 43 + int(r.fingerprint(17)) }

// redisKey returns the used_memory of a string with an expiry in Redis 7, from the lengths of its name and value.
func redisKey(name, value int) float64 {
	const tables = 88 // an entry and, on average, 1.5 slots in each of the hash tables for keys and expiries
	return tables + allocated(name+4) + allocated(value+20)
}

// allocated rounds n bytes up to a size class of Redis's allocator: a multiple of 16, and four classes for each
// power of two.
func allocated(n int) float64 {
	step := max(16, 1<<bits.Len(uint(n-1))/8)
	return float64((n + step - 1) / step * step)
}

// Format returns a number of bytes as text such as "1.5 GB". A kB has 1,000 bytes.
func Format(bytes float64) string {
	units := []string{"B", "kB", "MB", "GB", "TB", "PB"}
	for math.Round(bytes) >= 1000 && len(units) > 1 {
		bytes /= 1000
		units = units[1:]
	}
	if bytes < 9.95 {
		return fmt.Sprintf("%.1f %s", bytes, units[0])
	}
	return fmt.Sprintf("%.0f %s", bytes, units[0])
}

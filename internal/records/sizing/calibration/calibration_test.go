//go:build go1.26

// These tests compare the estimates of package sizing with real stores. They have a folder of their own, because
// otherwise SQLite would enter the go.sum of every module that depends on that package.
package calibration_test

import (
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/sizing"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/memstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/redisstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

const day = 24 * time.Hour

// tolerance is how far an estimate may be from the measurement. docs/stores.md states it.
const tolerance = 0.15

// records is the least number of records that a store is filled with.
func records() int { return tier.Pick(750, 750, 7500) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// forRecords runs a test with short keys, and with long keys and fingerprints.
func forRecords(t *testing.T, name string, test func(*testing.T, sizing.Record)) {
	for _, r := range []sizing.Record{
		{Key: sizing.ExampleKey(20), Retention: 24 * time.Hour},
		{Key: sizing.ExampleKey(200), Retention: day, Fingerprint: true},
	} {
		t.Run(fmt.Sprintf("%s, %d bytes", name, len(r.Key.ID)), func(t *testing.T) { test(t, r) })
	}
}

// keysLike returns n keys of the same length as k.
func keysLike(k store.Key, n int, rising bool) (keys []store.Key) {
	for i := range n {
		id := fmt.Sprintf("%0*d", len(k.ID), i)
		if !rising {
			sum := sha256.Sum256([]byte(id))
			id = (hex.EncodeToString(sum[:8]) + id)[:len(id)]
		}
		keys = append(keys, store.Key{Application: k.Application, Topic: k.Topic, Tag: k.Tag, ID: id})
	}
	return keys
}

// keysInSlots returns n keys of the same length as k, all in the first slots of a Redis cluster.
func keysInSlots(k store.Key, n, slots int) (keys []store.Key) {
	crc16 := func(crc uint16, text string) uint16 {
		for i := range len(text) {
			x := crc>>8 ^ uint16(text[i])
			x ^= x >> 4
			crc = crc<<8 ^ x<<12 ^ x<<5 ^ x
		}
		return crc
	}
	const first = 100_000_000
	k.ID = k.ID[len(strconv.Itoa(first)):]
	start := crc16(0, k.String())
	for i := first; len(keys) < n; i++ {
		if end := strconv.Itoa(i); int(crc16(start, end)%16384) < slots {
			keys = append(keys, store.Key{Application: k.Application, Topic: k.Topic, Tag: k.Tag, ID: k.ID + end})
		}
	}
	return keys
}

// fill claims and completes the keys in batches, as a consumer does.
func fill(t *testing.T, s store.Store, r sizing.Record, keys []store.Key, batch int) {
	t.Helper()
	var fingerprint store.Fingerprint
	if r.Fingerprint {
		fingerprint = 0xf123456789abcdef
	}
	for part := range slices.Chunk(keys, batch) {
		claims := make([]store.Claim, len(part))
		completes := make([]store.Settlement, len(part))
		for i, k := range part {
			claims[i] = store.Claim{Key: k, Owner: store.NewOwner(), Lease: 30 * time.Second, AttemptRetention: day}
			completes[i] = store.Settlement{
				Key: k, Owner: claims[i].Owner, End: store.Complete, Retention: r.Retention, Fingerprint: fingerprint,
			}
		}
		s.Claim(t.Context(), claims)
		s.Settle(t.Context(), completes)
		for i := range part {
			must(t, claims[i].Err)
			must(t, completes[i].Err)
		}
	}
}

// wantEstimate compares the bytes that n new records have taken with the sum of the parts.
func wantEstimate(t *testing.T, parts []sizing.Part, bytes float64, n int) {
	t.Helper()
	estimate := 0.0
	measured := bytes / float64(n)
	for _, p := range parts {
		estimate += p.Bytes
	}
	t.Logf("estimated %.0f bytes, measured %.1f", estimate, measured)
	if math.Abs(estimate-measured) > tolerance*measured {
		t.Errorf("the estimate is off by more than %.0f %%", 100*tolerance)
	}
}

func TestRedisRecordsTakeWhatIsEstimated(t *testing.T) {
	client := redis.NewClient(redisstore.ClientOptions(testserver.Redis(t).Addr()))
	defer client.Close()
	used := func(t *testing.T) float64 {
		info, err := client.InfoMap(t.Context(), "memory").Result()
		must(t, err)
		all, err := strconv.ParseFloat(info["Memory"]["used_memory"], 64)
		must(t, err)
		return all
	}
	// measure counts the memory that is freed with the records, because connections and scripts take some, too.
	measure := func(t *testing.T) float64 {
		full := used(t)
		must(t, client.Do(t.Context(), "FLUSHALL", "SYNC").Err())
		return full - used(t)
	}
	measure(t) // The first use of a command allocates its statistics.
	measure(t)
	forRecords(t, "plain", func(t *testing.T, r sizing.Record) {
		s, err := redisstore.New(client, redisstore.Options{})
		must(t, err)
		fill(t, s, r, keysLike(r.Key, records(), true), 100)
		wantEstimate(t, r.Redis(), measure(t), records())
	})
	forRecords(t, "compact", func(t *testing.T, r sizing.Record) {
		s, err := redisstore.New(client, redisstore.Options{Compact: 1})
		must(t, err)
		// Each slot has one bucket. Keys from a few slots fill their buckets as a million keys would fill all.
		keys := keysInSlots(r.Key, records(), records()/70)
		fill(t, s, r, keys, 100)
		var bytes int64
		for _, bucket := range client.Keys(t.Context(), "dedup:done:*").Val() {
			bytes += client.MemoryUsage(t.Context(), bucket).Val()
		}
		wantEstimate(t, r.CompactRedis()[:1], float64(bytes), len(keys))
		must(t, client.Do(t.Context(), "FLUSHALL", "SYNC").Err())
	})
	forRecords(t, "shared with Java", func(t *testing.T, r sizing.Record) {
		s, err := redisstore.NewJavaCompatible(client, redisstore.Options{})
		must(t, err)
		fill(t, s, r, keysLike(r.Key, records(), true), 100)
		wantEstimate(t, r.JavaRedis(), measure(t), records())
	})
}

func openMySQL(t *testing.T, dsn, table string) (*sql.DB, *mysqlstore.Store) {
	db, err := sql.Open("mysql", dsn)
	must(t, err)
	t.Cleanup(func() {
		_, err := db.Exec("DROP TABLE " + table)
		must(t, err)
		must(t, db.Close())
	})
	s, err := mysqlstore.New(db, mysqlstore.Options{Table: table})
	must(t, err)
	must(t, s.Migrate(t.Context()))
	return db, s
}

func TestRowsTakeWhatIsEstimated(t *testing.T) {
	for order, rising := range map[string]bool{"rising": true, "random": false} {
		forRecords(t, "MySQL, "+order, func(t *testing.T, r sizing.Record) {
			if !testserver.IsMySQL() {
				t.Skip("SKIPPED: MariaDB's statistics show one page for this table; run scripts/test.sh long matrix mysql-8.4")
			}
			table := "sizing_" + store.NewOwner().String()[:16]
			db, s := openMySQL(t, "root@tcp("+testserver.SharedSQL(t)+")/dedup", table)
			_, err := db.Exec("ALTER TABLE " + table + " STATS_AUTO_RECALC = 0") // only ANALYZE may write the statistics
			must(t, err)
			n := records() * (2 + 120/len(r.Key.ID)) // InnoDB's pages are large, so short rows need more
			fill(t, s, r, keysLike(r.Key, n, rising), 500)
			_, err = db.Exec("ANALYZE TABLE " + table)
			must(t, err)
			var bytes float64 // The file grows in steps of megabytes, so count the pages that hold rows.
			must(t, db.QueryRow("SELECT SUM(stat_value) * @@innodb_page_size FROM mysql.innodb_index_stats "+
				"WHERE table_name = ? AND stat_name = 'n_leaf_pages'", table).Scan(&bytes))
			wantEstimate(t, r.MySQL(rising)[:1], bytes, n)
		})
		forRecords(t, "SQLite, "+order, func(t *testing.T, r sizing.Record) {
			name := filepath.Join(t.TempDir(), "records.db")
			size := func(keys []store.Key) float64 {
				s, err := sqlitestore.Open(t.Context(), name, sqlitestore.Options{})
				must(t, err)
				fill(t, s, r, keys, 500)
				must(t, s.Close())
				info, err := os.Stat(name)
				must(t, err)
				return float64(info.Size())
			}
			empty := size(nil)
			wantEstimate(t, r.SQLite()[:1], size(keysLike(r.Key, records(), rising))-empty, records())
		})
	}
}

func TestTheBinaryLogGrowsAsEstimated(t *testing.T) {
	const messages = 20
	server := testserver.MariaDB(t, "--log-bin", "--server-id=1")
	position := func(t *testing.T) float64 {
		n, err := strconv.ParseFloat(strings.Fields(server.Exec("SHOW MASTER STATUS"))[1], 64)
		must(t, err)
		return n
	}
	forRecords(t, "single messages", func(t *testing.T, r sizing.Record) {
		_, s := openMySQL(t, server.DSN("dedup"), "dedup_record")
		keys := keysLike(r.Key, 1+messages, true)
		fill(t, s, r, keys[:1], 1)
		before := position(t)
		fill(t, s, r, keys[1:], 1)
		wantEstimate(t, r.BinaryLog(), position(t)-before, messages)
	})
}

func TestRecordsInMemoryTakeWhatIsEstimated(t *testing.T) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	forRecords(t, "memstore", func(t *testing.T, r sizing.Record) {
		s, err := memstore.New(memstore.Options{})
		must(t, err)
		before := heap()
		fill(t, s, r, keysLike(r.Key, 12*records(), true), 100)
		wantEstimate(t, r.Memory(), heap()-before, 12*records())
		runtime.KeepAlive(s)
	})
}

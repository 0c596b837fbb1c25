package duplicates_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/cmd/dedupctl/internal/duplicates"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestCountsDependOnNeitherOrderNorFiles(t *testing.T) {
	const keys = 50
	const day = 24 * 3600 * 1000
	copies := []duplicates.Message{
		{Stored: 0, Fingerprint: 1}, {Stored: 1000, Fingerprint: 1}, {Stored: 1001, Fingerprint: 2},
		{Stored: day}, {Stored: 2 * day, Fingerprint: 1},
	}
	t.Setenv("TMPDIR", t.TempDir())
	for _, expected := range []int64{0, 1_000_000} {
		c, err := duplicates.NewCounter(expected)
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range rand.Perm(keys * len(copies)) {
			m := copies[i/keys]
			m.Offset = int64(i)
			if err := c.Add(store.Key{Tag: strconv.Itoa(i % 2), ID: strconv.Itoa(i % keys / 2)}, m); err != nil {
				t.Fatal(err)
			}
		}
		got, err := c.Count(t.Context())
		c.Close()
		var delays []int64
		for _, b := range got.Delays {
			delays = append(delays, b.Duplicates)
		}
		want := []int64{keys, keys, 0, 0, 0, 0, keys, keys}
		if err != nil || got.Keys != keys || got.Duplicates != 4*keys || got.Conflicts != keys || !slices.Equal(delays, want) {
			t.Fatalf("got %+v, %v; want four duplicates and one conflict for each of %d keys", got, err, keys)
		}
		if len(got.Latest) != 3 || got.Latest[2].Delay() != 48*time.Hour || got.LatestConflicts[0].Duplicate.Stored != 1001 {
			t.Errorf("got the examples %v and %v, want the latest ones", got.Latest, got.LatestConflicts)
		}
		if left, err := os.ReadDir(os.TempDir()); len(left) > 0 || err != nil {
			t.Errorf("got the files %v, %v; want none", left, err)
		}
	}
}

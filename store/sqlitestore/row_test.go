package sqlitestore_test

import (
	"errors"
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/single"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlstore"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

// SQLite keeps any value in any column.
func TestARowOfWrongValuesIsCorruptAndIsRepairedByAComplete(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "dedup.db")
	s := open(t, path, sqlitestore.Options{})
	db := connect(t, path)
	for _, set := range []string{
		"status = 'consumed'", "status = x'00'", "status = 7", "status = ''", "owner = 'text'", "owner = x'00'",
		"attempts = -1", "attempts = 'many'", "attempts = 1.5", "attempts = 9223372036854775807", "runs = -1", "lease_ms = 0",
		"lease_ms = 9223372036854775807", "attempt_retention_ms = -1", "retention_ms = x'01'", "fencing_token = -1", "fencing_token = 'x'",
		"expire_time = 'never'", "expire_time = 1e300", "status = 'CONSUMED', retention_ms = 0", "fingerprint = 'x'",
	} {
		r := claim(t, s, set, store.Claimed)
		execute(t, db, `UPDATE dedup_record SET `+set+` WHERE id = ?`, []byte(set))
		for _, token := range []store.Owner{r.Owner, store.NewOwner()} {
			r.Owner = token
			if v, err := single.Of(s).Claim(t.Context(), r); v.State != store.Corrupt || err != nil {
				t.Errorf("%s: got %v, %v, want corrupt", set, v, err)
			}
			if err := single.Of(s).Release(t.Context(), r.Key, r.Owner, true); !errors.Is(err, store.ErrNotOwner) {
				t.Errorf("%s: release: got %v, want not owner", set, err)
			}
		}
		if got, err := s.Get(t.Context(), r.Key); got.Status != store.StatusCorrupt || err != nil {
			t.Errorf("%s: get: got %+v, %v, want corrupt", set, got, err)
		}
		if got, err := single.Of(s).Complete(t.Context(), r.Key, r.Owner, keepTime); got != store.Repaired || err != nil {
			t.Errorf("%s: complete: got %v, %v, want repaired", set, got, err)
		}
		claim(t, s, set, store.Done)
	}
}

func FuzzRow(f *testing.F) {
	f.Add("CONSUMING", []byte("0123456789abcdef"), int64(1), int64(0), int64(30000), int64(60000), int64(0), int64(0), int64(1<<40))
	f.Add("CONSUMED", make([]byte, 16), int64(1), int64(1), int64(0), int64(0), int64(1), int64(9), int64(math.MaxInt64))
	f.Fuzz(func(
		t *testing.T, status string, owner []byte, attempts, runs, lease, attemptRetention, retention, token, expires int64,
	) {
		const now = int64(1) << 40
		most := store.MaxDuration.Milliseconds()
		row := (&sqlstore.Row{status, owner, attempts, runs, lease, attemptRetention, retention, token, expires, int64(0)}).Record()
		if row.Status != "" && (row.Status != status || row.Owner.String() != hexOf(owner) || row.Attempts != attempts ||
			row.Expires != expires || row.FencingToken != token) {
			t.Errorf("got %+v from %q %x %d %d %d", row, status, owner, attempts, token, expires)
		}
		if row.Lease < 0 || row.Lease > most || row.AttemptRetention < 0 || row.AttemptRetention > most || row.Retention < 0 || row.Retention > most {
			t.Errorf("got %+v, want durations of the contract", row)
		}
		if v := row.View(now); v.Attempt < 0 || v.ExpiresIn > 2*store.MaxDuration || v.LeaseLeft > store.MaxDuration {
			t.Errorf("got %+v of %+v, want what a store can say", v, row)
		}
		before := row
		c := request("1")
		row.Claim(&c, now)
		if c.Result.State == store.Claimed && !before.Absent(now) && !strings.Contains("CONSUMING RELEASED DEAD", before.Status) {
			t.Errorf("%+v was granted: %v, %v", before, c.Result, c.Err)
		}
		if row.Status != "" && row.Expires-now > 2*most {
			t.Errorf("got %+v after a claim, want an expiry within a life", row)
		}
	})
}

func hexOf(owner []byte) string {
	var t store.Owner
	copy(t[:], owner)
	return t.String()
}

package sqlitestore_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlstore"
)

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
		c := store.Claim{Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour}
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

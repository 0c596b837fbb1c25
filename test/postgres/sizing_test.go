package postgres

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/records/sizing"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/testserver"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
)

func TestRowsTakeWhatIsEstimated(t *testing.T) {
	t.Parallel()
	const batches = 25
	const batch = 200
	// On the shared server, the snapshots of other tests would hold back VACUUM.
	db := PGX.OpenAt(t, testserver.Postgres(t, "autovacuum=off").Addr())
	for _, length := range []int{20, 200} {
		r := sizing.Record{Key: sizing.ExampleKey(length)}
		table := fmt.Sprint("keys_", length)
		s := unmigrated(t, db, table)
		wantReady(t, s)
		for b := range batches {
			claims := make([]store.Claim, batch)
			completes := make([]store.Settlement, batch)
			for i := range claims {
				k := r.Key
				k.ID = fmt.Sprintf("%x%s", sha256.Sum256(fmt.Append(nil, b, i)), k.ID)[:length]
				claims[i] = store.Claim{Key: k, Owner: store.NewOwner(), Lease: time.Minute, AttemptRetention: time.Hour}
				completes[i] = store.Settlement{Key: k, Owner: claims[i].Owner, End: store.Complete, Retention: time.Hour}
			}
			s.Claim(t.Context(), claims)
			s.Settle(t.Context(), completes)
			if err := errors.Join(claims[0].Err, completes[0].Err); err != nil {
				t.Fatal(err)
			}
			Exec(t, db, "VACUUM "+table)
		}
		got := Value[float64](t, db, "SELECT pg_total_relation_size($1)", table) / (batches * batch)
		want := r.Postgres()[0].Bytes
		t.Logf("keys of %d bytes: estimated %.0f bytes, measured %.0f", length, want, got)
		if math.Abs(got-want) > 0.15*got {
			t.Error("the estimate is off by more than 15 %")
		}
	}
}

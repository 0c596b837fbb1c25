package sqlite_test

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/contract"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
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
			if v, err := contract.Single(s).Claim(t.Context(), r); v.State != store.Corrupt || err != nil {
				t.Errorf("%s: got %v, %v, want corrupt", set, v, err)
			}
			if err := contract.Single(s).Release(t.Context(), r.Key, r.Owner, true); !errors.Is(err, store.ErrNotOwner) {
				t.Errorf("%s: release: got %v, want not owner", set, err)
			}
		}
		if got, err := s.Get(t.Context(), r.Key); got.Status != store.StatusCorrupt || err != nil {
			t.Errorf("%s: get: got %+v, %v, want corrupt", set, got, err)
		}
		if got, err := contract.Single(s).Complete(t.Context(), r.Key, r.Owner, keepTime); got != store.Repaired || err != nil {
			t.Errorf("%s: complete: got %v, %v, want repaired", set, got, err)
		}
		claim(t, s, set, store.Done)
	}
}

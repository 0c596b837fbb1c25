package reconcile_test

import (
	"path/filepath"
	"testing"

	_ "modernc.org/sqlite" // registers the driver "sqlite"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/internal/testkit/tier"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/sqlitestore"
)

func TestKeysOfKilledConsumersAreResolvedInSQLite(t *testing.T) {
	tier.Require(t, tier.Full)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "records.db")
	s, err := sqlitestore.Open(t.Context(), file, sqlitestore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	killed(t, s)
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

package mysqlstore_test

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/mysqlstore"
)

func TestAnIndexAloneAnswersForDigests(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, address string) {
		db := pool(t, address, "")
		s := migrated(t, db, mysqlstore.Options{})
		done := make([]store.Settlement, 1000)
		for i := range done {
			k := store.Key{Application: "app", Topic: "t", ID: fmt.Sprint(i)}
			done[i] = store.Settlement{Key: k, Owner: store.NewOwner(), End: store.Complete, Retention: time.Hour}
		}
		settleMany(within(t, ample), s, done)
		executes(t, db, "ANALYZE TABLE %s", s.Table())
		q := store.DigestQuery{Limit: 500}
		for range 2 {
			query := s.DigestsQuery(q)
			key, extra := plan(t, db, query)
			if key != "status_expire_time" || !strings.Contains(extra, "Using index") || strings.Contains(extra, "filesort") {
				t.Errorf("got key %s, %s for %s, want the index status_expire_time alone", key, extra, query)
			}
			digests, next, err := s.Digests(within(t, ample), q)
			if err != nil || len(digests) != q.Limit {
				t.Fatalf("got %d digests, %v, want %d", len(digests), err, q.Limit)
			}
			q.After = next
		}
	})
}

// plan is the index that a query of one table uses, and what it does beside.
func plan(t testing.TB, db *sql.DB, query string) (key, extra string) {
	t.Helper()
	rows, err := db.QueryContext(within(t, ample), "EXPLAIN FORMAT=TRADITIONAL "+query)
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil || !rows.Next() {
		t.Fatal(err, rows.Err())
	}
	values, targets := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range values {
		targets[i] = &values[i]
	}
	if err := rows.Scan(targets...); err != nil {
		t.Fatal(err)
	}
	return values[slices.Index(names, "key")].String, values[slices.Index(names, "Extra")].String
}

package sqlitestore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// sweepBatch is how many rows Sweep removes in one transaction. It is small, so that claims can run in between.
const sweepBatch = 500

// Sweep removes up to limit expired records, in transactions of a few hundred.
func (s *Store) Sweep(ctx context.Context, _ string, limit int) (store.SweepResult, error) {
	n, err := s.removeExpired(ctx, limit)
	result := store.SweepResult{Examined: n, Removed: n}
	if n == limit {
		result.Next = "more"
	}
	return result, err
}

func (s *Store) removeExpired(ctx context.Context, limit int) (int, error) {
	if limit < 1 {
		return 0, wrapInvalid("sweep", fmt.Errorf("%w: limit is %d, want 1 or more", store.ErrInvalid, limit))
	}
	removed := 0
	for removed < limit {
		n, most := new(int), min(sweepBatch, limit-removed)
		err := s.queue.do(ctx, &call{op: "sweep", alone: func(w *writer, now int64) (changed bool, err error) {
			*n, err = w.sweep(s.options.Table, now, most)
			return *n > 0, err
		}})
		if err != nil {
			return removed, err
		}
		removed += *n
		if *n < most {
			break
		}
	}
	return removed, nil
}

// statusesQuery lists the distinct values of the column status, with one index lookup for each value.
const statusesQuery = `
	WITH RECURSIVE words(word) AS (
		SELECT min(status) FROM dedup_record
		UNION ALL
		SELECT (SELECT min(status) FROM dedup_record WHERE status > word) FROM words WHERE word IS NOT NULL
	)
	SELECT word FROM words WHERE word IS NOT NULL`

// expiredQuery lists the expired rows of one status, the oldest first, from the expiry index.
const expiredQuery = `
	SELECT key_hash, expire_time FROM dedup_record
	WHERE status = ? AND expire_time <= ? ORDER BY expire_time LIMIT ?`

type expiredRow struct {
	hash []byte
	time int64
}

// sweep deletes up to limit expired rows of any status, the oldest first.
func (w *writer) sweep(table string, now int64, limit int) (int, error) {
	ctx := context.Background()
	var status any
	var statuses []any
	err := sqlrows.ForEach(ctx, w.conn, withTable(statusesQuery, table), []any{&status},
		func() { statuses = append(statuses, status) })
	if err != nil {
		return 0, err
	}
	var row expiredRow
	var all []expiredRow
	for _, status := range statuses {
		err := sqlrows.ForEach(ctx, w.conn, withTable(expiredQuery, table), []any{&row.hash, &row.time},
			func() { all = append(all, row) }, status, now, limit)
		if err != nil {
			return 0, err
		}
	}
	slices.SortFunc(all, func(a, b expiredRow) int { return cmp.Compare(a.time, b.time) })
	all = all[:min(limit, len(all))]
	for _, e := range all {
		if _, err := w.deleteRow.Exec(e.hash); err != nil {
			return 0, err
		}
	}
	return len(all), nil
}

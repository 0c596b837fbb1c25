package mysqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// maxDeleteRows is the most keys in one DELETE. Even with the longest keys, the statement stays below the 4 MB that
// MySQL 5.6 accepts. It must also be below 1,000, because MariaDB turns an IN list of that size into a subquery.
const maxDeleteRows = 500

// Sweep reads the next limit rows in the order of the key, without locks, and deletes the expired ones, up to 500 in
// one statement. If a transaction has locked one of them for longer than innodb_lock_wait_timeout, Sweep leaves the
// expired rows that it has not yet deleted for the next pass.
func (s *Store) Sweep(ctx context.Context, after string, limit int) (store.SweepResult, error) {
	if limit < 1 {
		return store.SweepResult{},
			fmt.Errorf("mysqlstore: sweep: %w: limit is %d, want 1 or more", store.ErrInvalid, limit)
	}
	at, _ := sqlrows.ParseCursor(after, len(s.layout.keyColumns)) // An unknown position means the start.
	result, err := s.sweep(ctx, at, limit)
	if err != nil {
		return store.SweepResult{Examined: result.Examined, Removed: result.Removed}, s.storeError("sweep", err)
	}
	return result, nil
}

func (s *Store) sweep(ctx context.Context, after []string, limit int) (result store.SweepResult, err error) {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return result, s.noConn(err)
	}
	defer conn.Close()
	var expired []*call
	err = onPrimary(ctx, conn, func() (err error) {
		result, expired, err = s.findExpired(ctx, conn, after, limit)
		return err
	})
	if err != nil {
		return result, err
	}
	fragments := s.statements.sweep
	for keys := range slices.Chunk(expired, maxDeleteRows) {
		q := newStatement(fragments[0])
		s.addKeys(q, keys)
		deleted, err := execute(ctx, conn, q.String()+fragments[1]+strconv.Itoa(len(keys)))
		if isLockTimeout(err) {
			break
		}
		if err != nil {
			return result, err
		}
		n, _ := deleted.RowsAffected() // The driver always knows the number.
		result.Removed += int(n)
	}
	return result, nil
}

// findExpired examines up to limit rows after a key, and returns the keys of the expired ones in their order.
func (s *Store) findExpired(
	ctx context.Context, conn *sql.Conn, after []string, limit int,
) (result store.SweepResult, expired []*call, err error) {
	r, err := s.nextRange(ctx, conn, after, limit, "TRUE")
	if err != nil {
		return result, nil, err
	}
	var key rowKey
	fragments := s.statements.findExpired
	targets := sqlrows.Targets(key[:len(s.layout.keyColumns)])
	query := fragments[0] + s.rangeCondition(r) + fragments[1] + strconv.Itoa(limit) + fragments[2]
	err = sqlrows.ForEach(ctx, conn, query, targets, func() { expired = append(expired, &call{columns: key}) })
	if err != nil {
		return result, nil, err
	}
	if r.last != nil {
		return store.SweepResult{Examined: limit, Next: sqlrows.FormatCursor(r.last...)}, expired, nil
	}
	err = conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+s.table()+" WHERE "+s.rangeCondition(r)).Scan(&result.Examined)
	result.Examined = max(result.Examined, len(expired)) // Under READ COMMITTED the two queries may see different rows.
	return result, expired, err
}

package mysqlstore

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/rocketmq-dedup/rocketmq-dedup-go/store"
	"github.com/rocketmq-dedup/rocketmq-dedup-go/store/internal/sqlrows"
)

// rowReader reads the rows of given keys from the primary.
type rowReader struct {
	pool  *pool
	table *table
}

// lookUp sets the result of each query.
func (rr *rowReader) lookUp(ctx context.Context, queries []store.DoneQuery) {
	calls := make([]call, len(queries))
	indexes := make([]int, 0, len(queries))
	for i := range queries {
		q := &queries[i]
		q.ExpiresIn = 0
		q.Fingerprint = 0
		q.Err = q.Validate()
		if q.Err != nil {
			q.Err = fmt.Errorf("mysqlstore: look up: %w", q.Err)
			continue
		}
		rr.table.initCall(&calls[i], "", q.Key, store.Owner{})
		indexes = append(indexes, i)
	}
	for some := range slices.Chunk(indexes, maxRows) {
		asked := make([]*call, len(some))
		for n, i := range some {
			asked[n] = &calls[i]
		}
		release, err := rr.pool.limiter.Load().AcquireConn(ctx)
		if err == nil {
			// A read-only server returns no rows, because the records may have been deleted since it was the primary.
			err = rr.readUnlocked(ctx, asked, " AND NOT (@@read_only OR @@innodb_read_only)")
			release()
		}
		if err != nil {
			err = rr.pool.storeError("look up", err)
		}
		for _, i := range some {
			r, now := calls[i].row.record(rr.table.format)
			queries[i].Err = err
			if left := r.DoneFor(now); err == nil && left > 0 {
				queries[i].ExpiresIn = left
				queries[i].Fingerprint = r.Fingerprint
			}
		}
	}
}

// read fetches the row of each call from the primary. It holds no lock when it returns.
//
// One row is read with FOR UPDATE, which proxies send to the primary, in one round trip. Several rows are read in a
// transaction instead: a locking read that waits for one row would meanwhile lock the gaps of its missing keys.
func (rr *rowReader) read(ctx context.Context, calls []*call) error {
	if len(calls) > 1 {
		return rr.readUnlocked(ctx, calls, "")
	}
	c := calls[0]
	fragments := rr.table.statements.read
	q := newStatement(fragments[0])
	rr.table.addKey(q, rr.table.keyValues(c))
	q.add(fragments[1] + " FOR UPDATE")
	return rr.pool.send(ctx, q, func(ctx context.Context, conn *sql.Conn, text string) error {
		return rr.scanRows(ctx, conn, text, calls)
	})
}

// readUnlocked fetches the row of each call from the primary, without waiting for locks. The suffix is appended
// to the query's condition.
func (rr *rowReader) readUnlocked(ctx context.Context, calls []*call, suffix string) error {
	text := rr.readStatement(calls) + suffix
	return rr.pool.withPrimary(ctx, func(conn *sql.Conn) error {
		return rr.scanRows(ctx, conn, text, calls)
	})
}

// readIn fetches the row of each call in a transaction that has read nothing yet, and so sees the latest rows.
func (rr *rowReader) readIn(ctx context.Context, tx *sql.Tx, calls []*call) error {
	return rr.scanRows(ctx, tx, rr.readStatement(calls), calls)
}

func (rr *rowReader) readStatement(calls []*call) string {
	q := newStatement(rr.table.statements.read[0])
	rr.table.addKeys(q, calls)
	return q.String() + rr.table.statements.read[1]
}

func (rr *rowReader) scanRows(ctx context.Context, from sqlrows.Querier, query string, calls []*call) error {
	rows, err := from.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close() // rows.Err reports the errors that matter.
	byKey := make(map[rowKey]row, len(calls))
	var key rowKey
	var r row
	for targets := sqlrows.Targets(key[:len(rr.table.layout.keyColumns)], r.targets()...); rows.Next(); {
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		byKey[key] = r
	}
	for _, c := range calls {
		c.row = byKey[c.columns]
	}
	return rows.Err()
}
